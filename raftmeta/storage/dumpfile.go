package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"

	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/snapshot"
	"dfs/raftmeta/storage/internal/statedb"
)

// These functions read dumps outside of a node: backups consist of them.

// WriteDump writes all keys and values of r, which is the state at a position. Nodes use
// ReadView.Dump, which also verifies that the state is complete.
func WriteDump(to io.Writer, r state.Reader, at Position) error { return snapshot.WriteDump(to, r, at) }

// VerifyDump reads a whole dump, and returns its position in the log. ErrCorrupt: it is damaged or
// incomplete.
func VerifyDump(from io.Reader) (at Position, err error) {
	err = snapshot.ReadDump(from, func(p Position) { at = p }, func(_, _ []byte) error { return nil })
	return at, err
}

// ReadDump calls set for each record of a dump, in the order of the keys. The records are verified
// only when it has returned nil. ErrCorrupt: the dump is damaged or incomplete.
func ReadDump(from io.Reader, set func(key, value []byte) error) error {
	return snapshot.ReadDump(from, func(Position) {}, set)
}

// errEnough ends the reading of a dump.
var errEnough = errors.New("no more is needed")

// DumpedBlobs returns the live blobs in a dump, by id. It stops after the last one, so it does not
// verify the rest of the dump. After an error there are no more blobs.
func DumpedBlobs(from io.Reader) iter.Seq2[state.BlobRecord, error] {
	first, end := state.BlobKeys()
	return func(yield func(state.BlobRecord, error) bool) {
		err := snapshot.ReadDump(from, func(Position) {}, func(key, value []byte) error {
			if bytes.Compare(key, first) < 0 {
				return nil
			}
			if bytes.Compare(key, end) >= 0 {
				return errEnough
			}
			b, err := state.DecodeBlob(value)
			if err == nil && b.LiveBytes > 0 && !yield(b, nil) {
				err = errEnough
			}
			return err
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(state.BlobRecord{}, err)
		}
	}
}

// OpenDump loads a dump into a new database in dir, which must be empty, so that it can be read
// like the state of a node. The caller closes the StateDB and removes dir.
func OpenDump(dir string, from io.Reader, log *slog.Logger) (*StateDB, error) {
	disk, err := space.Open(dir, log)
	if err != nil {
		return nil, err
	}
	c := &Config{Disk: disk, MemtableBytes: disk.Unit(), Logger: log, Fail: func(error) {}} // readers get the error
	s, _, err := statedb.Open(dir, c, VerifyAtOpen)
	if err != nil {
		return nil, err
	}
	loaded, err := s.Load(from)
	if err == nil {
		err = loaded.Install()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("load the dump: %w", err), s.Close())
	}
	return s, nil
}

// TrimDump copies a dump without what a restore does not read; see state.NamedFiles. It reads the
// dump twice, and verifies it. It returns the feature level of the state.
func TrimDump(to io.Writer, from io.ReadSeeker) (level uint64, err error) {
	files, at := state.NewNamedFiles(), Position{}
	if err := snapshot.ReadDump(from, func(p Position) { at = p }, files.Count); err != nil {
		return 0, err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	return files.Level(), WriteDump(to, trimmedDump{from, files}, at)
}

// trimmedDump is the source of WriteDump, which scans all keys once.
type trimmedDump struct {
	dump  io.Reader
	files *state.NamedFiles
}

func (trimmedDump) Get([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

func (d trimmedDump) Scan(_, _ []byte, fn func(key, value []byte) bool) error {
	err := snapshot.ReadDump(d.dump, func(Position) {}, func(key, value []byte) error {
		value, err := d.files.Filter(key, value)
		if err == nil && value != nil && !fn(key, value) {
			err = errEnough
		}
		return err
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
