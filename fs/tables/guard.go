package tables

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"dfs/fs"
)

// Guard tells after each read of an open database whether Badger has skipped a damaged block. It
// verifies the blocks, and the parts of indexes, that the read has needed. Damage does not heal, so
// if they are intact now, they were intact then.
//
// A compaction drops what follows a damaged block, and writes intact tables. So the Guard keeps an
// iterator open, which prevents the deletion of tables, and verifies those that a compaction has
// replaced before it responds again.
//
// The database must be in managed mode, without compression. If it is encrypted, its cache must
// hold all indexes of tables. Any goroutine may call the methods.
type Guard struct {
	db     *badger.DB
	damage atomic.Pointer[error] // the first that was found

	mu     sync.RWMutex // held shared while tables are read
	shape  []levelShape // of the database when levels was made; nil: not made yet
	levels [][]*guarded // by their first key
	unpin  func()       // lets Badger delete the tables in levels; may be nil
}

// levelShape changes whenever the tables of a level do. It is much cheaper to get than their list.
type levelShape struct {
	tables int
	bytes  int64
}

// guarded is one table. It is opened at its first use.
type guarded struct {
	id          uint64
	path        string
	first, last []byte // keys, with timestamps
	encryption  []byte // the key of the database; empty: it is not encrypted

	opening sync.Mutex
	blocks  atomic.Pointer[blocks]
}

// NewGuard returns a Guard, which must be closed before db.
func NewGuard(db *badger.DB) *Guard { return &Guard{db: db} }

// Key must be called after a key was looked up at a timestamp. ErrCorrupt: the result may be wrong,
// and so may all later ones. After another error the result is not verified.
func (g *Guard) Key(key []byte, ts uint64) error {
	from, to := y.KeyWithTs(key, ts), y.KeyWithTs(key, 0)
	return g.check(from, to, func(b *blocks) error {
		if absent, err := b.filter.excludes(b.index.BloomFilterBytes(), key); absent || err != nil {
			return err
		}
		return b.verify(from, to, 2) // the newest version may be the first entry of the next block
	})
}

// Range is Key for an iterator that has gone from a key at one timestamp to a key at another.
func (g *Guard) Range(fromKey []byte, fromTs uint64, toKey []byte, toTs uint64) error {
	from, to := y.KeyWithTs(fromKey, fromTs), y.KeyWithTs(toKey, toTs)
	return g.check(from, to, func(b *blocks) error { return b.verify(from, to, math.MaxInt) })
}

// check calls verify for each table that has keys between from and to.
func (g *Guard) check(from, to []byte, verify func(*blocks) error) error {
	err := g.update()
	if err == nil {
		err = g.visit(from, to, verify)
	}
	if errors.Is(err, fs.ErrCorrupt) {
		damage := err
		g.damage.CompareAndSwap(nil, &damage)
	}
	return err
}

func (g *Guard) visit(from, to []byte, verify func(*blocks) error) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if damage := g.damage.Load(); damage != nil {
		return *damage
	}
	for level, list := range g.levels {
		if level > 0 { // its tables do not overlap
			list = list[firstToReach(list, from):]
		}
		for _, t := range list {
			if y.CompareKeys(t.first, to) > 0 {
				break
			}
			if y.CompareKeys(t.last, from) < 0 {
				continue
			}
			if err := t.use(verify); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *guarded) use(fn func(*blocks) error) (err error) {
	b := t.blocks.Load()
	if b == nil {
		if b, err = t.open(); err != nil {
			return err
		}
	}
	return catchPanics(t.path, func() error { return fn(b) })
}

func (t *guarded) open() (*blocks, error) {
	t.opening.Lock()
	defer t.opening.Unlock()
	if b := t.blocks.Load(); b != nil {
		return b, nil
	}
	b, err := openBlocks(t.path, t.first, t.encryption)
	t.blocks.Store(b)
	return b, err
}

func (t *guarded) close() error {
	if b := t.blocks.Swap(nil); b != nil {
		return b.close()
	}
	return nil
}

// update makes levels show the tables that the database has now.
func (g *Guard) update() error {
	now := g.db.Levels()
	same := func(s levelShape, l badger.LevelInfo) bool { return s == levelShape{l.NumTables, l.Size} }
	g.mu.RLock()
	current := slices.EqualFunc(g.shape, now, same)
	g.mu.RUnlock()
	if current {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if now = g.db.Levels(); slices.EqualFunc(g.shape, now, same) {
		return nil
	}
	infos, unpin := g.pin()
	levels, replaced := g.arrange(infos, len(now))
	for _, t := range replaced {
		if err := t.use(func(b *blocks) error { return b.verify(t.first, t.last, math.MaxInt) }); err != nil {
			unpin()
			return err
		}
	}
	err := g.release(replaced)
	g.levels, g.unpin, g.shape = levels, unpin, nil
	for _, l := range now {
		g.shape = append(g.shape, levelShape{l.NumTables, l.Size})
	}
	return err
}

// pin returns the tables of the database. Their files stay until unpin is called.
func (g *Guard) pin() (infos []badger.TableInfo, unpin func()) {
	for before := g.db.Tables(); ; before = infos {
		txn := g.db.NewTransactionAt(0, false)
		it := txn.NewIterator(badger.IteratorOptions{})
		unpin = func() {
			it.Close()
			txn.Discard()
		}
		infos = g.db.Tables()
		if slices.EqualFunc(before, infos, func(a, b badger.TableInfo) bool { return a.ID == b.ID }) {
			return infos, unpin
		}
		unpin() // a compaction has just ended
	}
}

// arrange returns the next value of levels, and the tables that it no longer has.
func (g *Guard) arrange(infos []badger.TableInfo, depth int) (levels [][]*guarded, replaced []*guarded) {
	dir, encryption := g.db.Opts().Dir, g.db.Opts().EncryptionKey
	known := map[uint64]*guarded{}
	for _, t := range slices.Concat(g.levels...) {
		known[t.id] = t
	}
	levels = make([][]*guarded, depth)
	for _, info := range infos {
		t := known[info.ID]
		delete(known, info.ID)
		if t == nil {
			t = &guarded{id: info.ID, path: table.NewFilename(info.ID, dir), first: slices.Clone(info.Left),
				last: slices.Clone(info.Right), encryption: encryption}
		}
		levels[info.Level] = append(levels[info.Level], t)
	}
	for _, level := range levels {
		slices.SortFunc(level, func(a, b *guarded) int {
			return cmp.Or(y.CompareKeys(a.first, b.first), cmp.Compare(a.id, b.id))
		})
	}
	for _, t := range known {
		replaced = append(replaced, t)
	}
	return levels, replaced
}

// release closes tables, and ends the pin. The caller holds mu.
func (g *Guard) release(list []*guarded) (err error) {
	for _, t := range list {
		err = errors.Join(err, t.close())
	}
	if g.unpin != nil {
		g.unpin()
	}
	return err
}

// Close releases the tables. The Guard must not be used any more.
func (g *Guard) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.release(slices.Concat(g.levels...))
	g.levels, g.unpin = nil, nil
	return err
}
