package storage

import (
	"errors"
	"io"

	"dfs/raftmeta/state"
)

// TrimDump copies a dump without what a restore does not read; see state.NamedFiles. It reads the
// dump twice, and verifies it. It returns the feature level of the state.
func TrimDump(to io.Writer, from io.ReadSeeker) (level uint64, err error) {
	files, at := state.NewNamedFiles(), Position{}
	if err := readDump(from, func(p Position) { at = p }, files.Count); err != nil {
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
	err := readDump(d.dump, func(Position) {}, func(key, value []byte) error {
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
