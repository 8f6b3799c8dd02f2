package vfs

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lease"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/state"
)

// Kernel is a front end's cache of answers of this package. It is told to drop them before a lease
// is released. Its methods do not wait for an answer to any request of the front end, except for
// DropAttr and DropPages, which return within a bounded time.
type Kernel interface {
	// DropNames drops what all names mean.
	DropNames()
	// DropAttr drops the attributes of an inode.
	DropAttr(ino fs.Ino)
	// DropPages writes back what programs have stored in mappings of a file (Handle.WritePages),
	// and drops the file's attributes and pages. It does not wait for long, and returns false if
	// some pages may be left.
	DropPages(ino fs.Ino) bool
}

// Validity says for how long a front end may use an answer without asking again; 0: not at all.
type Validity struct {
	Entry time.Duration // what the name means, or that there is none
	Attr  time.Duration
}

// leases has the leases of the mount, the records that they cover, and the journal of the
// operations that this mount has applied to these records. mu is held for short times only. Under
// it, no other lock is taken except that of FS.tasks.
type leases struct {
	clock  func() time.Duration // does not stop while the machine sleeps
	max    int                  // bound of the number of entries
	bytes  int64                // bound of the size of cache, about
	large  int                  // how many known names make a directory large; see forgetNames
	misses int                  // after how many lookups of missing names the mount asks for all; see lookAhead

	mu        sync.Mutex
	holder    *lease.Holder
	entries   map[fs.Ino]*cacheEntry // one for each lease
	cache     *state.Partial         // the records of the inodes in entries, and no others
	journal   journal
	reserved  reservations
	tidyAt    int64      // the size of cache from which on records are forgotten; see surplus
	changes   uint64     // grows with each new lease and each change by this mount; orders them and the calls
	lru       *list.List // of *cacheEntry, the least recently used in front
	kernel    Kernel
	over      bool          // the leases have expired, and the kernel was told
	valid     time.Time     // until then the kernel may use answers, by the monotonic clock, as the kernel's own does
	answering chan struct{} // has a token when the kernel gets the first answer after valid
	releases  []fs.LeaseRelease
	due       chan struct{}            // has a token when releases are waiting to be sent
	sent      map[uint64]time.Duration // when each unanswered keepalive was sent
	releasing map[fs.Ino]*release      // leases that are being released
	drops     uint64                   // number of rounds in which the kernel was told to drop pages
	granted   map[fs.Ino]bool          // within endCall: the leases that came with the answer
	changed   broadcast.Change         // announced when anything here has changed
	calls     callsInFlight
}

func newLeases(clock func() time.Duration, max int, bytes int64) *leases {
	return &leases{clock: clock, max: max, bytes: bytes, large: 1 << 10, misses: lookupsMissing, tidyAt: bytes, holder: lease.NewHolder(), entries: make(map[fs.Ino]*cacheEntry), cache: state.NewPartial(),
		journal: newJournal(), reserved: newReservations(), lru: list.New(), calls: newCallsInFlight(),
		answering: make(chan struct{}, 1), due: make(chan struct{}, 1), sent: make(map[uint64]time.Duration), releasing: make(map[fs.Ino]*release)}
}

// SetKernel sets the cache that must be told of revocations. It is called before the front end uses
// anything else.
func (f *FS) SetKernel(k Kernel) {
	f.leases.mu.Lock()
	defer f.leases.mu.Unlock()
	f.leases.kernel = k
}

// untilWanted returns a context that also ends when another mount wants the inode's lease, with
// errYield as its cause. The caller must call stop.
func (l *leases) untilWanted(ctx context.Context, ino fs.Ino) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			l.mu.Lock()
			_, leaving := l.holder.Leaving(ino)
			changed := l.changed.Next()
			l.mu.Unlock()
			if leaving {
				cancel(errYield)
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

// remaining returns for how long the records of an inode may be used without asking the leader. mu
// is held.
func (l *leases) remaining(ino fs.Ino) time.Duration {
	return l.holder.Readable(ino, l.clock())
}

// usable returns the entry of an inode if its records may be used now, and nil otherwise. mu is
// held.
func (l *leases) usable(ino fs.Ino) *cacheEntry {
	k := l.entries[ino]
	if k == nil || k.stale || l.remaining(ino) == 0 {
		return nil
	}
	l.lru.MoveToBack(k.elem)
	return k
}

// validity returns how long the front end may use an answer about an inode: not at all while the
// lease is being released. mu is held.
func (l *leases) validity(k *cacheEntry) time.Duration {
	if _, leaving := l.holder.Leaving(k.ino); leaving {
		return 0
	}
	k.inKernel = true
	left, now := l.remaining(k.ino), time.Now()
	if now.After(l.valid) {
		select {
		case l.answering <- struct{}{}:
		default: // watchExpiry will notice
		}
	}
	if until := now.Add(left); until.After(l.valid) {
		l.valid = until
	}
	return left
}

// holds reports whether the mount has a lease of at least mode m that may be used now.
func (l *leases) holds(ino fs.Ino, m fs.LeaseMode) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.remaining(ino) > 0 && l.holder.Held(ino).Mode >= m
}

// isUnreleased reports whether the mount has a lease, even if it has been revoked. Until it is
// released, no other mount changes the inode.
func (l *leases) isUnreleased(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.holder.Held(ino).Mode > fs.LeaseNone && l.clock() < l.holder.Until()
}

// allExclusive reports whether the mount holds all of some inodes exclusively, even if the leases
// may not be used now.
func (l *leases) allExclusive(inos []fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ino := range inos {
		if l.holder.Held(ino).Mode != fs.LeaseExclusive {
			return false
		}
	}
	return true
}

// beginCall is called before a call is sent whose answer may bring leases. The caller calls endCall
// afterwards.
func (l *leases) beginCall() (m lease.Mark, at uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls.begin(l.changes)
	return l.holder.Leave(), l.changes
}

// endCall takes in the leases and records from the answer to a call that was sent at a time. keep,
// which may be nil, takes in the rest of the answer, while mu is held.
func (l *leases) endCall(m lease.Mark, at uint64, c *fs.LeaseCall, keep func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.granted = make(map[fs.Ino]bool, len(c.Got))
	for _, g := range c.Got {
		if !l.holder.Granted(m, c.Term, g) {
			continue
		}
		l.granted[g.Ino] = true
		l.addLease(g.Ino)
	}
	err := l.learnRecords(c.Records, at)
	keep()
	l.granted = nil
	l.holder.Back()
	l.calls.end(at)
	return err
}

// addLease adds an entry for a new lease. mu is held.
func (l *leases) addLease(ino fs.Ino) {
	if l.entries[ino] == nil {
		l.changes++
		k := &cacheEntry{ino: ino, since: l.changes, cleared: l.calls.changed[ino], located: l.clock()}
		k.elem = l.lru.PushBack(k)
		l.entries[ino] = k
	}
}

// surplus returns the least recently used inodes if there are too many leases, or if their records
// take too much memory. Those that are being released already do not count. mu is held.
func (l *leases) surplus() []fs.Ino {
	count := 0
	if len(l.entries)-len(l.releasing) > l.max {
		count = l.max/16 + 1
	}
	if l.cache.Bytes() > l.tidyAt {
		l.forgetNames()
		if l.cache.Bytes() > l.bytes {
			count = max(count, len(l.entries)/4) // never those that a call has just asked for
		}
		l.tidyAt = max(l.bytes, l.cache.Bytes()+l.bytes/4) // it takes a moment until leases are released
	}
	var list []fs.Ino
	for e := l.lru.Front(); e != nil && len(list) < count; e = e.Next() {
		if ino := e.Value.(*cacheEntry).ino; l.releasing[ino] == nil {
			list = append(list, ino)
		}
	}
	return list
}

// forgetNames forgets the names in large directories, whose own leases may be in use all the time.
// It keeps those names that the leader does not know yet. mu is held.
func (l *leases) forgetNames() {
	pending := map[fs.Ino][]string{}
	for _, j := range l.journal.jobs {
		for _, n := range j.entries {
			pending[n.dir] = append(pending[n.dir], n.name)
		}
	}
	for _, dir := range l.cache.LargeDirs(l.large) {
		l.cache.ForgetNames(dir, pending[dir])
		if k := l.entries[dir]; k != nil {
			l.changes++
			k.cleared = l.changes // earlier answers may contain names that have been removed since
		}
	}
}

// forget removes the records of an inode whose lease is gone. mu is held.
func (l *leases) forget(ino fs.Ino) {
	if k := l.entries[ino]; k != nil {
		l.calls.noteChange(ino, max(k.changed, k.cleared))
		l.lru.Remove(k.elem)
		delete(l.entries, ino)
		l.cache.Forget(ino)
	}
}

// sending notes that a keepalive is being sent.
func (l *leases) sending(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[seq] = l.clock()
}

// answered notes that a keepalive, and so all earlier ones, were answered. That prolongs all
// leases.
func (l *leases) answered(seq uint64, timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.sent[seq]; ok {
		l.holder.Renew(at, timeout)
	}
	for s := range l.sent {
		if s <= seq {
			delete(l.sent, s)
		}
	}
}

// extended notes that the leader gives more time to release revoked leases.
func (l *leases) extended() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holder.Extended()
}

// reclaim returns the leases for a leader that may not know them.
func (l *leases) reclaim() []fs.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.sent)
	l.releases = nil // they are not in the list, and their numbers would mean something else to another leader
	return l.holder.Reclaim()
}

// attached notes the leader to which the session's stream is connected. Only its leases count from
// now on.
func (l *leases) attached(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holder.Attached(term)
}

// loseLeases forgets all leases and records, because the session has ended.
func (f *FS) loseLeases() {
	f.offloads.clear()
	l := f.leases
	open := f.openAmong(l.inos())
	l.mu.Lock()
	var told []kernelEntry
	for _, k := range l.entries {
		if is, asked := open[k.ino]; k.inKernel || is || !asked { // not asked: the lease is newer than the list
			told = append(told, l.kernelEntry(k))
		}
	}
	l.holder.Lose()
	clear(l.entries)
	l.closeJob()
	l.cache = state.NewPartial()
	clear(l.sent)
	l.lru.Init()
	l.releases = nil
	kernel := l.kernel
	l.drops++
	pass := l.drops
	l.changed.Announce()
	l.mu.Unlock()
	f.droppedPages(told, dropFrom(kernel, told, true), pass)
}

// inos returns the inodes on which the mount has leases.
func (l *leases) inos() []fs.Ino {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.entries))
}

// dropsAtOnceMax is for how many files the kernel drops pages at the same time. Each may take a
// moment, and the release of all leases waits for the last one.
const dropsAtOnceMax = 64

// kernelEntry is an inode of which the kernel may have cached something.
type kernelEntry struct {
	ino  fs.Ino
	attr fs.Attr // Ino is 0 if the attributes are not known
}

// kernelEntry returns what the kernel must be told about an inode. mu is held.
func (l *leases) kernelEntry(k *cacheEntry) kernelEntry {
	a, _ := l.cache.Attr(k.ino)
	return kernelEntry{k.ino, a}
}

// dropFrom has the kernel drop what it has cached of some inodes. Names are dropped with their
// directory. It returns the files of which the kernel may still have pages.
func dropFrom(kernel Kernel, told []kernelEntry, pages bool) (kept map[fs.Ino]bool) {
	if kernel == nil || len(told) == 0 {
		return nil
	}
	if slices.ContainsFunc(told, func(k kernelEntry) bool { return k.attr.Ino == 0 || k.attr.IsDir() && k.attr.Nlink > 0 }) {
		kernel.DropNames()
	}
	kept = make(map[fs.Ino]bool)
	var mu sync.Mutex // guards kept
	var dropping sync.WaitGroup
	defer dropping.Wait()
	room := make(chan struct{}, dropsAtOnceMax)
	for _, k := range told {
		if !pages || k.attr.Ino != 0 && k.attr.Type != fs.TypeRegular {
			kernel.DropAttr(k.ino)
			continue
		}
		room <- struct{}{}
		dropping.Go(func() {
			if !kernel.DropPages(k.ino) {
				mu.Lock()
				kept[k.ino] = true
				mu.Unlock()
			}
			<-room
		})
	}
	return kept
}

// leasedCall makes a call to the leader that asks for leases. keep, which may be nil, takes in the
// answer, while leases.mu is held. If the session has ended, the call is repeated under the next
// one.
func leasedCall[T any](ctx context.Context, f *FS, want fs.LeaseMode, call func(context.Context) (T, error), keep func(T, error)) (T, error) {
	return leasedCallFor(ctx, f, fs.LeaseCall{Want: want}, call, keep)
}

// leasedCallFor is leasedCall with all options of a LeaseCall.
func leasedCallFor[T any](ctx context.Context, f *FS, c fs.LeaseCall, call func(context.Context) (T, error), keep func(T, error)) (T, error) {
	return bounded(ctx, f, func(ctx context.Context) (T, error) {
		return inSession(ctx, f, func(r *session.Session) (T, error) {
			v, _, err := callUnder(ctx, f, r, c, call, keep)
			return v, err
		})
	})
}

// inSession makes a call under the current session. If that has ended, it repeats the call under
// the next one.
func inSession[T any](ctx context.Context, f *FS, call func(*session.Session) (T, error)) (T, error) {
	for {
		r, err := f.sessions.Wait(ctx)
		if err != nil {
			var zero T
			return zero, err
		}
		v, err := call(r)
		if fs.CodeOf(err) != fs.CodeFenced {
			return v, err
		}
		f.fenced(r)
	}
}

// callUnder makes one call under one session. It also returns the leader's term, 0 if the leader
// does not support leases.
func callUnder[T any](ctx context.Context, f *FS, r *session.Session, c fs.LeaseCall, call func(context.Context) (T, error), keep func(T, error)) (T, uint64, error) {
	c.Session, c.Epoch = r.ID, r.Epoch
	mark, at := f.leases.beginCall()
	v, err := call(fs.WithLeases(fs.WithSession(ctx, &r.Session), &c))
	if err != nil {
		c.Got, c.Records = nil, nil
	}
	bad := f.leases.endCall(mark, at, &c, func() {
		if keep != nil {
			keep(v, err)
		}
	})
	if bad != nil { // the others were learned, and the mount will ask for these again
		f.log.Warn("the leader has sent records that cannot be read", "err", bad)
	}
	if len(c.Got) > 0 {
		f.releaseSurplus()
	}
	return v, c.Term, err
}
