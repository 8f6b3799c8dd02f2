package vfs

import (
	"container/list"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// cacheEntry is a lease that the mount has. The records that it covers are in leases.cache, and are
// removed with it. leases.mu guards it.
type cacheEntry struct {
	ino      fs.Ino
	elem     *list.Element
	since    uint64        // when the lease came; see leases.changes
	cleared  uint64        // answers to calls from before this value of leases.changes may be outdated
	changed  uint64        // when this mount last changed the inode
	inKernel bool          // the kernel may have cached something
	opened   fs.Time       // the file's ctime at the last open under this lease; 0 before the first
	lookups  lookups       // of a directory: which names the leader was asked for
	located  time.Duration // no extent among the records is older, by leases.clock; see locateAgain
	stale    bool          // the records may be wrong, so the lease is being released
}

// namesMax is how many entries of one directory are cached.
const namesMax = 1 << 16

// view reads the cached records. It returns state.ErrUnknown if one is missing. mu is held.
func (l *leases) view() state.View { return state.NewView(l.cache) }

// markChanged notes that this mount has changed an inode. Answers to earlier calls do not contain
// the change. mu is held.
func (l *leases) markChanged(ino fs.Ino) {
	l.changes++
	if k := l.entries[ino]; k != nil {
		k.changed = l.changes
	} else {
		l.calls.noteChange(ino, l.changes)
	}
}

// changesNow returns the present time for isCurrent.
func (l *leases) changesNow() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changes
}

// isCurrent reports whether the answer to a call that was sent at a time may be added to the
// records of an inode: the mount has had the lease since then, or got it with this answer, and has
// not changed the inode meanwhile. mu is held.
func (l *leases) isCurrent(ino fs.Ino, at uint64) bool {
	k := l.entries[ino]
	return l.isNameCurrent(k, at) && k.changed <= at
}

// isNameCurrent is isCurrent for names. Names that this mount has changed are in the cache as long
// as the directory's record is, so they do not matter. k may be nil. mu is held.
func (l *leases) isNameCurrent(k *cacheEntry, at uint64) bool {
	return k != nil && !k.stale && k.cleared <= at && (k.since <= at || l.granted[k.ino])
}

// learnRecords adds the records from the answer to a call that was sent at a time. mu is held.
func (l *leases) learnRecords(records []fs.Record, at uint64) error {
	return l.cache.Learn(records, func(ino fs.Ino, name bool) bool {
		if name {
			return l.isNameCurrent(l.entries[ino], at)
		}
		return l.isCurrent(ino, at) && l.journal.pending[ino] == nil
	})
}

// learnAbsent notes that a name does not exist, according to the answer to a call that was sent at
// a time. mu is held.
func (l *leases) learnAbsent(dir fs.Ino, name string, at uint64) {
	if _, exists := l.cache.Attr(dir); exists && l.isNameCurrent(l.entries[dir], at) {
		l.cache.LearnAbsent(dir, name)
	}
}

// learn takes in attributes from the result of a change that the leader has decided. Uncommitted
// changes by this mount remain. mu is held.
func (l *leases) learn(a fs.Attr) {
	old, ok := l.cache.Attr(a.Ino)
	if !ok {
		l.markChanged(a.Ino) // the record may be on its way
		return
	}
	if a.Version < old.Version {
		return
	}
	if l.journal.pending[a.Ino] != nil {
		if a.Type == fs.TypeRegular { // its data has been flushed, so the journal changes only its names
			a.Nlink, a.Ctime = old.Nlink, max(a.Ctime, old.Ctime)
		} else {
			old.Version = a.Version
			a = old
		}
	}
	l.cache.LearnAttr(&a)
	l.markChanged(a.Ino)
}

// attr returns the cached attributes of an inode, and how long the front end may use them.
func (l *leases) attr(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.attrLocked(ino)
}

func (l *leases) attrLocked(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	k := l.usable(ino)
	if k == nil {
		return fs.Attr{}, 0, false
	}
	if a, ok = l.cache.Attr(ino); !ok {
		return fs.Attr{}, 0, false
	}
	return a, l.validity(k), true
}

// newest returns the cached attributes instead of those from an answer, if there are any: this
// mount may have changed some that the leader does not know yet. mu is held.
func (l *leases) newest(a fs.Attr) fs.Attr {
	if have, ok := l.cache.Attr(a.Ino); ok && l.usable(a.Ino) != nil {
		return have
	}
	return a
}

// latest returns the cached attributes instead of a if this mount may have changed the inode since a was
// read. The Version does not tell, because it counts committed changes only.
func (l *leases) latest(a fs.Attr) fs.Attr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if have := l.newest(a); have.Version >= a.Version {
		return have
	}
	return a
}

// name returns the inode that a name means, 0 if the name does not exist. !ok: that is not known
// here.
func (l *leases) name(dir fs.Ino, name string) (ino fs.Ino, a fs.Attr, v Validity, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.usable(dir)
	if d == nil {
		return 0, fs.Attr{}, Validity{}, false
	}
	if ino, ok = l.cache.Name(dir, name); !ok {
		return 0, fs.Attr{}, Validity{}, false
	}
	if ino == 0 {
		return 0, fs.Attr{}, Validity{Entry: l.validity(d)}, true
	}
	a, valid, ok := l.attrLocked(ino)
	if !ok {
		return ino, fs.Attr{}, Validity{}, false
	}
	return ino, a, Validity{l.validity(d), valid}, true
}

// NameValid returns how long a front end may assume that a name means an inode. It must be called
// within the request that has looked up the name.
func (f *FS) NameValid(dir fs.Ino, name string, ino fs.Ino) time.Duration {
	known, _, valid, ok := f.leases.name(dir, name)
	if known != ino || !ok {
		return 0
	}
	return valid.Entry
}

// readRecords reads the cached records of one inode. It returns state.ErrUnknown if a record is
// missing, or if there is no lease that may be used.
func readRecords[T any](l *leases, ino fs.Ino, read func(state.View) (T, error)) (T, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable(ino) == nil {
		var none T
		return none, state.ErrUnknown
	}
	return read(l.view())
}

// applied takes in a decided transaction, from the operation number first on: the mount has not
// applied these operations to its records before. alone has the exclusive leases at the time when
// the transaction was sent. mu is held.
func (l *leases) applied(tx *fs.Tx, ops []fs.Op, first int, result *fs.TxResult, alone map[fs.Ino]*cacheEntry) {
	for i := first; i < len(ops); i++ {
		r := &result.Results[i]
		switch op := ops[i].(type) {
		case *fs.Access:
			l.accessed(r.Attr)
			continue
		case *fs.Check, *fs.Remap: // the records may still name the old blobs; see read
			continue
		case *fs.Write, *fs.Allocate, *fs.Clone:
			l.followData(op, tx, result.Index, alone)
		case *fs.Setattr:
			if op.Set&fs.SetSize != 0 {
				l.followData(op, tx, result.Index, alone)
			} else if op.Set&fs.SetMode != 0 {
				l.follow(op, r) // changes the ACL, too; and learn skips a directory with pending operations
			}
		default:
			l.follow(op, r)
		}
		l.learn(r.Attr)
		l.learn(r.Parent)
		l.learn(r.Replaced)
	}
}

// exclusive returns the entries of those files whose data is changed by ops, and that the mount
// holds exclusively.
func (l *leases) exclusive(ops []fs.Op) map[fs.Ino]*cacheEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := map[fs.Ino]*cacheEntry{}
	for _, op := range ops {
		if ino := fs.Changed(op); ino != 0 && l.holder.Held(ino).Mode == fs.LeaseExclusive {
			held[ino] = l.entries[ino]
		}
	}
	return held
}

// followData applies a decided change of a file's data to the records. It can do so only if the
// mount has held the file exclusively since the transaction was sent. Pages of a mapping may be
// flushed without that, and then others may have changed the file, too. Otherwise followData
// forgets the layout. mu is held.
func (l *leases) followData(op fs.Op, tx *fs.Tx, index uint64, alone map[fs.Ino]*cacheEntry) {
	ino := fs.Changed(op)
	k := alone[ino]
	if k == nil || l.entries[ino] != k || l.holder.Held(ino).Mode != fs.LeaseExclusive || l.cache.Follow([]fs.Op{op}, tx.Blobs, index) != nil {
		l.cache.ForgetLayout(ino)
	} else if c, ok := op.(*fs.Clone); ok && l.entries[c.Src] != nil {
		// The extents are copies of the source's, and may be as old.
		k.located = min(k.located, l.entries[c.Src].located)
	}
	l.markChanged(ino)
}

// follow applies a decided operation to the records. If that is not possible it forgets the records
// that the operation has changed. mu is held.
func (l *leases) follow(op fs.Op, r *fs.Result) {
	late := false // the records contain this change of the directory already, or a later one
	for _, n := range entriesOf(op) {
		d, ok := l.cache.Attr(n.dir)
		late = late || ok && n.dir == r.Parent.Ino && r.Parent.Version <= d.Version
	}
	if c, ok := op.(*fs.Create); ok && !late { // so the name was free
		l.cache.LearnAbsent(c.Parent, c.Name)
	}
	if !late {
		if _, err := l.cache.Apply([]fs.Op{op}); err == nil {
			for _, ino := range append(l.inosOf([]fs.Op{op}), r.Attr.Ino) {
				if l.markChanged(ino); l.entries[ino] == nil { // there are records only under a lease
					l.cache.Forget(ino)
				}
			}
			return
		}
	}
	l.forgetChanged(op)
}

// forgetChanged forgets the records that an operation may have changed. mu is held.
func (l *leases) forgetChanged(op fs.Op) {
	for _, ino := range l.inosOf([]fs.Op{op}) {
		l.cache.Forget(ino)
		if l.markChanged(ino); l.entries[ino] != nil {
			l.entries[ino].cleared = l.changes
		}
	}
}

// accessed takes in the result of an fs.Access. The mount may have another lease by now than when
// it sent the operation, so accessed learns only the atime, and only if the Version is the same.
func (l *leases) accessed(a fs.Attr) {
	if old, ok := l.cache.Attr(a.Ino); ok && old.Version == a.Version {
		old.Atime = a.Atime
		l.cache.LearnAttr(&old)
		l.markChanged(a.Ino) // earlier answers contain the old atime
	}
}

// forgetUnresolved is called when it is not known whether operations were decided. It releases the
// leases on the inodes that they may have changed.
func (f *FS) forgetUnresolved(ops []fs.Op) {
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	inos := l.inosOf(ops)
	for _, ino := range inos {
		l.markChanged(ino)
		if k := l.entries[ino]; k != nil {
			k.stale = true
		}
		l.cache.Forget(ino)
	}
	f.releaseLeases(inos)
}
