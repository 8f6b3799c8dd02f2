package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	dfs "dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/ondisk"
)

// syncedIndex is a small file beside the log with the index of the last log entry that was synced.
//
// It is needed because raft-wal cuts off the end of its log at the first record that it cannot
// read. That is right after a power cut, which may leave a half-written record. But a damaged
// record looks the same, and then entries are lost that this node has acknowledged to the leader.
// A log that ends before the synced index has lost such entries, and the node must not serve.
//
// The file never holds a higher index than was synced. It is written after the entries were synced,
// but is not itself synced then: after a power cut it may hold an older index. Before the end of
// the log is cut off on purpose, the index is lowered and the file is synced.
type syncedIndex struct{ file *os.File }

const syncedIndexSize = 12 // bytes: the index and a checksum

// openSyncedIndex opens the file and returns the index in it. If there is no file, it creates one
// with the index 0.
func openSyncedIndex(path string) (*syncedIndex, uint64, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := durable.WriteFile(path, encodeSyncedIndex(0), 0o600); err != nil {
			return nil, 0, err
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, 0, err
	}
	var b [syncedIndexSize]byte
	if _, err := f.ReadAt(b[:], 0); err != nil {
		return nil, 0, errors.Join(fmt.Errorf("read %s: %w", path, dfs.Unreadable(err)), f.Close())
	}
	if crc32.Checksum(b[:8], ondisk.Castagnoli()) != binary.BigEndian.Uint32(b[8:]) {
		return nil, 0, errors.Join(fmt.Errorf("read %s: %w", path, dfs.ErrCorrupt), f.Close())
	}
	return &syncedIndex{f}, binary.BigEndian.Uint64(b[:8]), nil
}

func encodeSyncedIndex(index uint64) []byte {
	b := binary.BigEndian.AppendUint64(nil, index)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, ondisk.Castagnoli()))
}

func (s *syncedIndex) write(index uint64) error {
	if _, err := s.file.WriteAt(encodeSyncedIndex(index), 0); err != nil {
		return fmt.Errorf("write the log's synced index: %w", err)
	}
	return nil
}

func (s *syncedIndex) writeSync(index uint64) error {
	if err := s.write(index); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("sync the log's synced index: %w", err)
	}
	return nil
}

func (s *syncedIndex) close() error { return errors.Join(s.file.Sync(), s.file.Close()) }
