package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"dfs/fs"
	"dfs/raftmeta/storage/internal/ondisk"
)

// logMeta is the small database beside the log's segments (wal-meta.db), which has the list of the
// segments and Raft's stable values. It adds to raft-wal's database, which is a BoltDB, the detection
// of damage.
//
// BoltDB has a checksum only for its two newest roots. If the newest one is damaged, BoltDB silently
// continues with the one before, and if a key is damaged, the key seems not to exist. In both cases
// this node could vote a second time in the same term. So the file "seal" has the number of the last
// BoltDB transaction and a checksum of the content after it, free pages included:
//
//	BoltDB's transaction   content
//	older than the seal    any         refused: the newest transaction is lost
//	that of the seal       different   refused: damaged
//	newer                  any         accepted: the process ended before it wrote the seal, or an
//	                                   older version of dfs, which does not know the seal, was used
//
// The seal is written after the transaction was synced, and is not synced itself. So after a power cut it
// may be too old, like the file "mark", but never too new.
type logMeta struct {
	metadb.BoltMetaDB
	seal *syncedIndex
	bolt *os.File // wal-meta.db

	mu     sync.Mutex
	state  types.PersistentState
	values map[string][]byte // stable values; read from here, because the file may become damaged
}

// stableKeys are the keys of all stable values: those of hashicorp/raft, and the identity of this
// directory (package raftmeta). The list must not change: another version of dfs would take the database
// for damaged.
var stableKeys = []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand", "Directory"}

var _ types.MetaStore = (*logMeta)(nil)

// Load implements types.MetaStore. ErrCorrupt: the database is damaged.
func (m *logMeta) Load(dir string) (state types.PersistentState, err error) {
	var sealed uint64
	if m.seal, sealed, err = openSyncedIndex(filepath.Join(dir, "seal")); err != nil {
		return state, err
	}
	if err := checkPages(filepath.Join(dir, metadb.FileName)); err != nil {
		return state, err
	}
	err = catchDamage(func() (err error) {
		if m.state, err = m.BoltMetaDB.Load(dir); err != nil {
			return err
		}
		m.values = map[string][]byte{}
		for _, key := range stableKeys {
			if m.values[key], err = m.BoltMetaDB.GetStable([]byte(key)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		m.bolt, err = os.Open(filepath.Join(dir, metadb.FileName))
	}
	if err != nil {
		return state, err
	}
	now, err := m.fingerprint()
	if err != nil {
		return state, err
	}
	if now != sealed && now>>32 <= sealed>>32 {
		return state, fmt.Errorf("%s is damaged, and this node may have forgotten its votes: %w", m.bolt.Name(), fs.ErrCorrupt)
	}
	return m.state, m.rewrite()
}

// rewrite writes to both parts of the database, because BoltDB notices some kinds of damage only when it
// writes, and Raft panics if it cannot store its term.
func (m *logMeta) rewrite() error {
	if err := m.CommitState(m.state); err != nil || len(m.values["CurrentTerm"]) == 0 {
		return err
	}
	return m.SetStable([]byte("CurrentTerm"), m.values["CurrentTerm"])
}

// CommitState implements types.MetaStore.
func (m *logMeta) CommitState(state types.PersistentState) error {
	return m.change(func() error {
		if err := m.BoltMetaDB.CommitState(state); err != nil {
			return err
		}
		m.state = state
		return nil
	})
}

// GetStable implements types.MetaStore.
func (m *logMeta) GetStable(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.values[string(key)], nil
}

// SetStable implements types.MetaStore.
func (m *logMeta) SetStable(key, value []byte) error {
	return m.change(func() error {
		if _, ok := m.values[string(key)]; !ok {
			return fmt.Errorf("the log has no stable value %q: %w", key, fs.ErrInvalid)
		}
		if err := m.BoltMetaDB.SetStable(key, value); err != nil {
			return err
		}
		m.values[string(key)] = bytes.Clone(value)
		return nil
	})
}

// change writes to the database, and then the seal. After an error the log refuses all writes.
func (m *logMeta) change(write func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := catchDamage(write); err != nil {
		return err
	}
	now, err := m.fingerprint()
	if err != nil {
		return err
	}
	return m.seal.write(now)
}

// Close implements types.MetaStore.
func (m *logMeta) Close() error {
	return errors.Join(m.BoltMetaDB.Close(), m.bolt.Close(), m.seal.close())
}

// fingerprint returns the number of BoltDB's last transaction in the upper half, and in the lower
// half the checksum of the content.
func (m *logMeta) fingerprint() (uint64, error) {
	sum := crc32.New(ondisk.Castagnoli())
	for _, s := range m.state.Segments {
		fmt.Fprintln(sum, s.ID, s.BaseIndex, s.MinIndex, s.MaxIndex, s.Codec, s.IndexStart, s.SizeLimit, s.SealTime.IsZero())
	}
	fmt.Fprintln(sum, m.state.NextSegmentID)
	for _, key := range stableKeys {
		if value := m.values[key]; len(value) > 0 {
			fmt.Fprintf(sum, "%q %q\n", key, value)
		}
	}
	tx, freePages, err := newestRoot(m.bolt)
	_, _ = sum.Write(freePages) // never fails
	return tx<<32 | uint64(sum.Sum32()), err
}

// newestRoot returns the number of a BoltDB's last transaction, and the list of free pages after it. If
// that list is damaged, BoltDB overwrites pages that it needs. It writes its root to the first two pages
// in turn, and uses the newest one that matches its checksum. The size of a page is that of the machine that
// created the file, and may differ from this kernel's.
func newestRoot(bolt *os.File) (tx uint64, freePages []byte, err error) {
	const pageHeader, sizeAt, freeAt, txAt, sumAt = 16, 8, 32, 48, 56
	free, size := uint64(0), int64(os.Getpagesize())
	for page := range int64(2) {
		var root [sumAt + 8]byte
		if _, err := bolt.ReadAt(root[:], page*size+pageHeader); err != nil {
			return 0, nil, fmt.Errorf("read %s: %w", bolt.Name(), err)
		}
		sum := fnv.New64a()
		_, _ = sum.Write(root[:sumAt]) // never fails
		if sum.Sum64() != binary.NativeEndian.Uint64(root[sumAt:]) {
			continue
		}
		size = int64(binary.NativeEndian.Uint32(root[sizeAt:]))
		if now := binary.NativeEndian.Uint64(root[txAt:]); now > tx {
			tx, free = now, binary.NativeEndian.Uint64(root[freeAt:])
		}
	}
	freePages = make([]byte, size)
	if _, err := bolt.ReadAt(freePages, int64(free)*size); err != nil {
		return 0, nil, fmt.Errorf("read %s: %w", bolt.Name(), err)
	}
	return tx, freePages, nil
}

// checkPages checks that no page of a BoltDB claims to be longer than the file. BoltDB would free all of
// these pages, up to four billion, one by one.
func checkPages(name string) error {
	const idAt, overflowAt, pageHeader = 0, 12, 16
	bolt, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer bolt.Close() // errors do not matter after reading
	size := os.Getpagesize()
	if _, freePages, err := newestRoot(bolt); err == nil {
		size = len(freePages)
	}
	content, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	pages := len(content) / size
	for n := range pages {
		header := content[n*size : n*size+pageHeader]
		overflow := binary.NativeEndian.Uint32(header[overflowAt:])
		// Only the first page of several has its own number here.
		if binary.NativeEndian.Uint64(header[idAt:]) == uint64(n) && int64(overflow) >= int64(pages-n) {
			return fmt.Errorf("%s is damaged: page %d has a wrong length: %w", name, n, fs.ErrCorrupt)
		}
	}
	return nil
}

// catchDamage calls use, which uses a BoltDB. BoltDB panics if its file is damaged, or accesses
// memory that does not exist.
func catchDamage(use func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the log's database is damaged: %v: %w", p, fs.ErrCorrupt)
		}
	}()
	return use()
}
