package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	iofs "io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/keyring"
	"dfs/raftmeta/hclogger"
	"dfs/raftmeta/space"
	"dfs/raftmeta/storage/internal/ondisk"
)

// snapshotsKept is 1, because an older snapshot would be useless: the log entries that follow it
// are deleted when a newer snapshot was written.
const snapshotsKept = 1

// Store is Raft's store of snapshot files. It refuses to write a snapshot to a disk that is
// nearly full. The files have a checksum, which Open verifies.
//
// Beside each file, Raft stores its description (meta.json) without a checksum. Raft starts with the
// members and the log index in it, so Store adds one, which List verifies.
type Store struct {
	*raft.FileSnapshotStore
	dir  string // with a directory for each snapshot
	disk *space.Disk
	keys *keyring.Keys // encrypt new snapshots; nil: they are not encrypted

	damaged atomic.Bool // see Damaged
}

// DirName is the subdirectory with the snapshots. hashicorp/raft chooses this name.
const DirName = "snapshots"

// OpenStore opens the snapshots below c.Dir.
func OpenStore(c *ondisk.Config) (*Store, error) {
	files, err := openFiles(c.Dir, c.Logger)
	if err != nil {
		return nil, fmt.Errorf("open the snapshots: %w", err)
	}
	return &Store{FileSnapshotStore: files, dir: filepath.Join(c.Dir, DirName), disk: c.Disk, keys: c.Keys}, nil
}

func openFiles(dir string, logger *slog.Logger) (*raft.FileSnapshotStore, error) {
	return raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, hclogger.New(logger, "snapshots"))
}

// Open implements raft.SnapshotStore. It reads the whole file to verify its checksum. Raft gets the
// content as it was before the encryption.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, file, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		if !errors.Is(err, iofs.ErrNotExist) {
			s.damaged.Store(true)
		}
		return nil, nil, err
	}
	content, sealed, err := newOpener(file, s.keys, id)
	if err != nil {
		s.damaged.Store(true)
		return nil, nil, errors.Join(err, file.Close())
	}
	if sealed {
		m.Size = plainSize(m.Size)
	}
	return m, content, nil
}

// Encrypt replaces the snapshot by an encrypted one, if it was written before encryption was
// switched on. After an error, a new one must replace it, which Damaged reports.
func (s *Store) Encrypt() error {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return err
	}
	if sealed, err := isSealed(filepath.Join(s.dir, list[0].ID, "state.bin")); sealed || err != nil {
		return err
	}
	m, from, err := s.Open(list[0].ID)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // it was only read
	s.damaged.Store(true)
	to, err := s.Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, &raft.InmemTransport{})
	if err != nil {
		return err
	}
	if _, err := io.Copy(to, from); err != nil {
		return errors.Join(err, to.Cancel())
	}
	return to.Close()
}

// Damaged reports whether Open has found a damaged snapshot. A new one should replace it: without a
// snapshot, other nodes cannot catch up, and this node cannot rebuild its state.
func (s *Store) Damaged() bool { return s.damaged.Load() }

// Verify opens all snapshots, for Damaged.
func (s *Store) Verify() error {
	list, err := s.List()
	for _, m := range list {
		if _, file, openErr := s.Open(m.ID); openErr == nil {
			err = errors.Join(err, file.Close())
		}
	}
	return err
}

// List implements raft.SnapshotStore. ErrCorrupt: the description of a snapshot is damaged. Snapshots
// from older versions of dfs have no checksum.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	list, listErr := s.FileSnapshotStore.List()
	dirs, err := os.ReadDir(s.dir) // not by the ids in list: they may be damaged, and Raft omits what it cannot read
	for _, dir := range dirs {
		if dir.IsDir() {
			err = errors.Join(err, s.verifyDescription(dir.Name()))
		}
	}
	return list, errors.Join(listErr, err)
}

func (s *Store) verifyDescription(id string) error {
	var want []byte
	sum, err := s.checksum(id)
	if err == nil {
		want, err = os.ReadFile(s.checksumFile(id))
	}
	switch {
	case errors.Is(err, iofs.ErrNotExist): // it has no checksum, or was deleted meanwhile
		return nil
	case err == nil && string(want) != string(sum):
		return fmt.Errorf("the description of snapshot %s is damaged: %w", id, fs.ErrCorrupt)
	}
	return err
}

// checksum returns the checksum of a snapshot's description.
func (s *Store) checksum(id string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(s.dir, id, "meta.json"))
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(text, ondisk.Castagnoli())), err
}

func (s *Store) checksumFile(id string) string { return filepath.Join(s.dir, id, "meta.crc") }

// protect stores the checksum of a snapshot's description.
func (s *Store) protect(id string) error {
	sum, err := s.checksum(id)
	if err == nil {
		err = durable.WriteFile(s.checksumFile(id), sum, 0o600)
	}
	if err != nil {
		return fmt.Errorf("store the checksum of snapshot %s: %w", id, err)
	}
	return nil
}

// Create implements raft.SnapshotStore. It returns ErrNoSpace if the disk is nearly full.
//
// The size of a snapshot is not known in advance. An estimate that is too high must not prevent the
// snapshot, because the log can only be shortened after it. So the space is checked at each write.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if err := s.disk.AdmitOptional(0); err != nil {
		return nil, err
	}
	file, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	if s.keys == nil {
		return &sink{file, s, nil}, nil
	}
	return &sink{file, s, newSealer(file, s.keys, file.ID())}, nil
}

type sink struct {
	raft.SnapshotSink
	store *Store
	seal  *sealer // nil: the snapshot is not encrypted
}

func (s *sink) Close() error {
	if seal := s.seal; seal != nil {
		s.seal = nil // Close may be called again
		if err := seal.close(); err != nil {
			return errors.Join(err, s.Cancel())
		}
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	// This fails if the clock is behind: of two snapshots at the same log entry, Raft has then deleted
	// the new one.
	if err := s.store.protect(s.ID()); err != nil {
		return err
	}
	s.store.damaged.Store(false)
	return nil
}

func (s *sink) Write(p []byte) (int, error) {
	if err := s.store.disk.AdmitOptional(len(p)); err != nil {
		return 0, err
	}
	if s.seal != nil {
		return s.seal.Write(p)
	}
	return s.SnapshotSink.Write(p)
}

// RemoveUnfinished removes snapshots that were being written when the process ended. Raft never
// removes them.
func RemoveUnfinished(dir string) error {
	left, err := filepath.Glob(filepath.Join(dir, DirName, "*.tmp"))
	if err != nil {
		return err
	}
	for _, path := range left {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("remove an unfinished snapshot: %w", err)
		}
	}
	return nil
}

// RemoveOld removes all snapshots but the newest one.
func RemoveOld(dir string, logger *slog.Logger) error {
	store, err := openFiles(dir, logger)
	if err == nil {
		err = store.ReapSnapshots()
	}
	if err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	return nil
}
