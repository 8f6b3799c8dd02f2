package statedb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/fs/tables"
)

// dbPrefix begins the name of each database's directory.
const dbPrefix = "db-"

// database is one Badger database. StateDB.mu guards the fields from applied on.
type database struct {
	db      *badger.DB
	check   *readCheck
	name    string
	opened  atomic.Bool // openDB has completed; see markDamaged
	damaged atomic.Bool
	size    int64         // bytes of keys and values; only valid until the database is live
	needed  atomic.Uint64 // see current.Needed
	// unverified says that the tables were only verified in part when the database was opened.
	unverified bool
	members    atomic.Pointer[Members] // at the applied position; nil: unknown
	log        memtableLog             // only for the goroutine that writes
	fitted     time.Time               // see fitIndexCache; only for the goroutine that writes
	recent     *recentValues
	deleted    deletedRanges

	applied Checkpoint     // after the last write; new readers read at its index
	readers map[uint64]int // the number of open read views at each index
	refs    int            // the number of open read views, and one more while the database is live
	unused  chan struct{}  // closed when refs becomes 0
}

// openDB opens a database, or creates an empty one. It first verifies the checksums of the tables,
// for about as long as verify says, because Badger ignores tables that it cannot read.
func (s *StateDB) openDB(name string, verify time.Duration) (*database, error) {
	d := &database{name: name, recent: newRecentValues(s.memtableBytes / 8),
		log: memtableLog{dir: filepath.Join(s.dir, name)}, readers: map[uint64]int{}, refs: 1, unused: make(chan struct{})}
	all, err := tables.CheckFor(filepath.Join(s.dir, name), s.key, verify)
	if err != nil {
		return nil, fmt.Errorf("open the state %s: %w", name, err)
	}
	d.unverified = !all
	keepInPlace(s.dir) // a new database inherits that
	keepInPlace(d.log.dir)
	if d.db, err = badger.OpenManaged(s.badgerOptions(d)); err != nil {
		return nil, fmt.Errorf("open the state %s: %w", name, err)
	}
	d.fitIndexCache()
	d.check = &readCheck{tables.NewGuard(d.db), func(err error) { s.markDamaged(d, err) }}
	d.applied, d.size, err = d.readApplied()
	d.needed.Store(d.applied.Index + 1)
	if d.opened.Store(true); err == nil && d.damaged.Load() {
		err = fs.ErrCorrupt // Badger has logged the reason
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the state %s: %w", name, err), d.close())
	}
	return d, nil
}

func (d *database) close() error {
	return errors.Join(d.check.close(), d.db.Close())
}

// readApplied returns what appliedEntry has stored, and sets members. The size is 0 if an older
// version of dfs has written the database.
func (d *database) readApplied() (at Checkpoint, size int64, err error) {
	txn := d.db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	b, err := getValue(d.check, txn, []byte(keyApplied))
	if err != nil || b == nil {
		return Checkpoint{}, 0, err
	}
	members, err := readMembers(d.check, txn)
	if err != nil {
		return Checkpoint{}, 0, err
	}
	d.members.Store(members)
	if len(b) == checkpointSize+8 {
		b, size = b[:checkpointSize], int64(binary.BigEndian.Uint64(b[checkpointSize:]))
	}
	at, err = ParseCheckpoint(b)
	return at, size, err
}

// createDB creates an empty database. Its name has a higher number than all others.
func (s *StateDB) createDB() (*database, error) {
	s.creating.Lock()
	defer s.creating.Unlock()
	names, err := s.databaseNames()
	if err != nil {
		return nil, err
	}
	next := uint64(1)
	for _, name := range names {
		if n, err := strconv.ParseUint(name[len(dbPrefix):], 10, 64); err == nil {
			next = max(next, n+1)
		}
	}
	return s.openDB(dbPrefix+strconv.FormatUint(next, 10), 0)
}

func (s *StateDB) databaseNames() ([]string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), dbPrefix) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

func (s *StateDB) removeOthers(keep string) error {
	names, err := s.databaseNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == keep {
			continue
		}
		if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
			return fmt.Errorf("remove an old state: %w", err)
		}
	}
	return nil
}

// discard closes a database that is not live, and removes its files.
func (s *StateDB) discard(d *database) error {
	return errors.Join(d.close(), os.RemoveAll(filepath.Join(s.dir, d.name)))
}
