package cache

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/internal/ledger"
	"dfs/fs/lease"
	"dfs/fs/vfs/cache/internal/contention"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/state"
)

// table has the leases and the records that they cover. The other parts of a Cache build on it, and
// share its lock.
type table struct {
	cfg        Config
	contention contention.Tracker

	// mu is held for short times only. Unexported methods of all parts expect it to be held, unless
	// they say otherwise.
	mu       sync.Mutex
	holder   *lease.Holder
	entries  map[fs.Ino]*entry         // one for each lease
	lru      *list.List                // of *entry, the least recently used first
	records  *state.Partial            // of the inodes in entries, and of no others
	pending  map[fs.Ino]*journal.Batch // the last uncommitted batch that changes an inode
	now      Stamp
	calls    callsInFlight
	deciding decisions
	changed  broadcast.Change // announced when a change has ended, and at each step of a release

	// unconfirmed has the releases that the leader may still be waiting for, by their keepalives.
	unconfirmed []unconfirmedRelease

	arrivals *list.List // of *entry, in the order in which the leases came
	upgrades upgrades
	walk     walk
}

// entry is a lease that the mount has. The records that it covers are removed with it.
type entry struct {
	ino      fs.Ino
	elem     *list.Element
	record   *ledger.Lease // it stays until the kernel has dropped what it has cached
	since    Stamp         // when the lease came
	cleared  Stamp         // replies to earlier calls may be outdated
	changed  Stamp         // when this mount last changed the inode
	inKernel bool          // the kernel may have cached something
	opened   fs.Time       // the file's ctime at the last open under this lease; 0 before the first
	lookups  lookups       // of a directory: which names the leader was asked for
	located  time.Duration // no extent among the records is older, by Boottime
	stale    bool          // the records may be wrong, so the lease is being released
	former   *formerDirectory

	releases       int  // how many releases have begun; all but the last have only lowered the mode
	isOpenOnlyHere bool // see IsOpenOnlyHere

	keepers   int           // calls of KeepLeases that have not ended
	keptUntil time.Duration // by Boottime; see keptFor

	arrival     *list.Element // in table.arrivals
	upgraded    bool          // the lease is exclusive by a guess, and no program has changed the inode since
	listedAhead bool          // the directory was listed by a guess, and no program has listed it since
}

// Now returns the stamp of the present moment.
func (t *table) Now() Stamp {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}

// usable returns the entry of an inode if its records may be used now, and nil otherwise.
func (t *table) usable(ino fs.Ino) *entry {
	e := t.entries[ino]
	if e == nil || e.stale || t.remaining(ino) == 0 || t.mayBeOvertaken(ino) {
		return nil
	}
	t.lru.MoveToBack(e.elem)
	return e
}

// remaining returns for how long the records of an inode may be used without asking the leader.
func (t *table) remaining(ino fs.Ino) time.Duration {
	now := t.cfg.Boottime()
	return min(t.holder.Readable(ino, now), max(t.until()-now, 0))
}

// until returns the time before which leases may be used.
func (t *table) until() time.Duration {
	until := t.holder.Until()
	for _, r := range t.unconfirmed {
		until = min(until, r.until)
	}
	return until
}

func (t *table) addEntry(ino fs.Ino) {
	if t.entries[ino] == nil {
		t.now++
		e := &entry{ino: ino, since: t.now, cleared: t.calls.changed[ino], located: t.cfg.Boottime()}
		e.elem, e.arrival = t.lru.PushBack(e), t.arrivals.PushBack(e)
		e.record = t.cfg.Ledger.Leases.Reserve()
		t.cfg.Ledger.Leases.Publish(e.record, uint64(ino))
		t.entries[ino] = e
	}
}

// removeEntry removes the entry and the records of an inode whose lease is gone.
func (t *table) removeEntry(e *entry) {
	t.calls.noteChange(e.ino, max(e.changed, e.cleared))
	t.lru.Remove(e.elem)
	t.arrivals.Remove(e.arrival)
	delete(t.entries, e.ino)
	t.records.Forget(e.ino)
}

// markChanged notes that this mount has changed an inode. Replies to earlier calls do not contain
// the change.
func (t *table) markChanged(ino fs.Ino) {
	t.now++
	if e := t.entries[ino]; e != nil {
		e.changed = t.now
	} else {
		t.calls.noteChange(ino, t.now)
	}
}

// Pending returns the last uncommitted batch that changes an inode, or nil. Apply may change the
// batch at the same time.
func (t *table) Pending(ino fs.Ino) *journal.Batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending[ino]
}

// IsCommitted reports whether the journal has no operations on an inode. at is the present moment.
func (t *table) IsCommitted(ino fs.Ino) (at Stamp, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now, t.pending[ino] == nil
}

// Valid reports whether leases may be used at all now: the session is certainly alive.
func (t *table) Valid() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.valid()
}

func (t *table) valid() bool { return t.cfg.Boottime() < t.until() }

// Holds reports whether the mount has a lease of at least some mode that may be used now.
func (t *table) Holds(ino fs.Ino, mode fs.LeaseMode) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.remaining(ino) > 0 && t.holder.Held(ino).Mode >= mode
}

// IsUnreleased reports whether the mount has a valid lease, even if it has been revoked. Until it
// is released, no other mount changes the inode.
func (t *table) IsUnreleased(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.holder.Held(ino).Mode > fs.LeaseNone && t.valid()
}

// AllExclusive reports whether the mount holds all of some inodes exclusively, even if the leases
// may not be used now.
func (t *table) AllExclusive(inos ...fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ino := range inos {
		if !t.isExclusive(ino) {
			return false
		}
	}
	return true
}

// IsAlone reports whether the mount has an exclusive lease on an inode and has not been asked to
// release it.
func (t *table) IsAlone(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.isLeaving(ino) && t.isExclusive(ino)
}

// IsBecomingShared reports whether the mount has to give up an exclusive lease, and keeps a shared one.
func (t *table) IsBecomingShared(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	keep, leaving := t.holder.Leaving(ino)
	return leaving && keep == fs.LeaseShared
}

func (t *table) isExclusive(ino fs.Ino) bool { return t.holder.Held(ino).Mode == fs.LeaseExclusive }

// isLeaving reports whether a lease has to be released.
func (t *table) isLeaving(ino fs.Ino) bool {
	_, leaving := t.holder.Leaving(ino)
	return leaving
}

// Change keeps exclusive leases from being released while their inodes are changed. It is nil if
// the change could not begin.
type Change []lease.Use

// BeginChange keeps the exclusive leases on all of inos, and on those of also that are held, until
// EndChange. Otherwise it returns an inode that prevents that: its lease is missing or, if retry is
// not nil, is being released. retry is closed when it is worth trying again.
func (t *table) BeginChange(inos, also []fs.Ino) (_ Change, obstacle fs.Ino, retry <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.cfg.Boottime()
	for _, list := range [...][]fs.Ino{inos, also} {
		for _, ino := range list {
			if t.isLeaving(ino) {
				return nil, ino, t.changed.Next()
			}
		}
	}
	for _, ino := range inos {
		if !t.isExclusive(ino) || now >= t.until() {
			return nil, ino, nil
		}
	}
	change := make(Change, 0, len(inos)+len(also))
	for _, list := range [...][]fs.Ino{inos, also} {
		for _, ino := range list {
			if use, ok := t.holder.Begin(ino, fs.LeaseExclusive, now); ok {
				change = append(change, use)
				t.noteChanging(ino)
			}
		}
	}
	return change, 0, nil
}

// EndChange lets the leases of a change be released. change may be nil.
func (t *table) EndChange(change Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, use := range change {
		use.Done()
	}
	t.changed.Announce()
}

// ErrWanted says that a lease has to be released, usually because another mount wants the inode.
// The write then starts again. An append also uses this error to restart if the file has shrunk.
var ErrWanted = errors.New("the file's lease is wanted")

// UntilWanted returns a context that also ends when the lease on an inode has to be released, with
// ErrWanted as its cause. The caller must call stop.
func (t *table) UntilWanted(ctx context.Context, ino fs.Ino) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			t.mu.Lock()
			leaving, changed := t.isLeaving(ino), t.changed.Next()
			t.mu.Unlock()
			if leaving {
				cancel(ErrWanted)
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
