package rules

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
)

const (
	queuedLock = "route lock that has waited"
	deadlock   = "route deadlock"
)

// cells is how many bytes of a file the calls lock. The last one stands for all that follow it.
const cells = 8

// locker is a file that one of four owners has open. Two of them are on each mount that may do everything.
type locker struct {
	on     *mount
	owner  uint64
	file   *node
	handle *vfs.Handle
	held   map[fs.LockKind]*[cells]fs.LockType
}

const ownersMax = 4

func (l *locker) set(lock fs.Lock, t fs.LockType) {
	for cell := lock.Start; cell <= min(lock.End, cells-1); cell++ {
		l.held[lock.Kind][cell] = t
	}
}

// ranges returns the locks as fcntl(2) shows them: neighbours of one type are one.
func (l *locker) ranges() (list []fs.Lock) {
	for _, kind := range []fs.LockKind{fs.LockRange, fs.LockFlock} {
		for cell, t := range l.held[kind] {
			if t == 0 {
				continue
			}
			if cell == 0 || l.held[kind][cell-1] != t {
				list = append(list, fs.Lock{Ino: l.file.ino, Kind: kind, Owner: l.owner, Type: t, Start: uint64(cell)})
			}
			list[len(list)-1].End = lockEnd(cell)
		}
	}
	return list
}

func lockEnd(cell int) uint64 {
	if cell >= cells-1 {
		return fs.LockEnd
	}
	return uint64(cell)
}

// conflicts returns the locks that are in the way of a request, with their holders.
func (r *Run) conflicts(want fs.Lock) map[fs.Lock]*locker {
	found := map[fs.Lock]*locker{}
	for _, l := range r.lockers {
		for _, held := range l.ranges() {
			if held.Ino == want.Ino && held.Kind == want.Kind && held.Owner != want.Owner && held.Start <= want.End &&
				want.Start <= held.End && max(held.Type, want.Type) == fs.LockWrite {
				found[held] = l
			}
		}
	}
	return found
}

// closeLockers closes a file for all owners, or all files if n is nil.
func (r *Run) closeLockers(n *node) {
	for _, l := range slices.Clone(r.lockers) {
		if n == nil || l.file == n {
			r.closeLocker(l)
		}
	}
}

func (r *Run) closeLocker(l *locker) {
	r.must("close", l.handle.Flush(r.life))
	r.cluster.Notef(l.on.name, "owner %d closes %d", l.owner, l.file.ino)
	l.handle.Release()
	r.lockers = slices.DeleteFunc(r.lockers, func(o *locker) bool { return o == l })
}

// pickLocker keeps to two files. It returns nil if there is none.
func (s *step) pickLocker(owners int) *locker {
	var files []*node
	for _, l := range s.lockers {
		files = append(slices.DeleteFunc(files, func(n *node) bool { return n == l.file }), l.file)
	}
	owner := s.dice.IntN(owners)
	s = s.on(owner / 2)
	if len(files) < 2 {
		files = append(files, s.pickNode(isFile))
	}
	n := pick(s, files...)
	if i := slices.IndexFunc(s.lockers, func(l *locker) bool { return l.file == n && l.owner == uint64(owner+1) }); i >= 0 {
		return s.lockers[i]
	}
	if n == nil {
		return nil
	}
	s.walkTo(n)
	l := &locker{s.mount, uint64(owner + 1), n, s.open(n, syscall.O_RDONLY),
		map[fs.LockKind]*[cells]fs.LockType{fs.LockRange: {}, fs.LockFlock: {}}}
	s.lockers = append(s.lockers, l)
	return l
}

func (s *step) pickLock(l *locker) fs.Lock {
	lock := fs.Lock{Ino: l.file.ino, Kind: fs.LockFlock, Owner: l.owner, Type: pick(s, fs.LockRead, fs.LockWrite), End: fs.LockEnd}
	if start := s.dice.IntN(cells + 1); start < cells {
		lock.Kind, lock.Start, lock.End = fs.LockRange, uint64(start), lockEnd(start+pick(s, 0, 0, 0, 1, 2, 4))
	}
	return lock
}

// locks makes a series of calls. If only the owners of one mount have a file open, that mount decides them.
func (s *step) locks() {
	s = s.asAdmin()
	owners := pick(s, 2, ownersMax)
	for range 5 + s.dice.IntN(20) {
		l := s.pickLocker(owners)
		if l == nil {
			return
		}
		switch lock, way := s.pickLock(l), s.dice.IntN(20); {
		case way < 4:
			s.unlock(l, lock)
		case way < 8:
			s.testLock(l, lock)
		case way < 10:
			s.waitForLock(l, lock)
		case way == 10:
			s.closeLocker(l)
		default:
			s.tryLock(l, lock)
		}
	}
	if pick(s, true, false, false, false, false, false) {
		s.failover()
	}
	if pick(s, true, false) {
		s.listLocks()
	}
}

func (s *step) judgeLock(verb string, lock fs.Lock, got, want fs.LockState, err error) {
	if s.judge(err, "%s %+v", verb, lock); got != want {
		s.cfg.Failf("locks: #%d, %s %+v, has the state %d, want %d; the conflicts are %v", s.Calls, verb, lock, got, want, s.conflicts(lock))
	}
}

// request notes that flock(2) drops the old lock before it converts it.
func (l *locker) request(lock fs.Lock) {
	if lock.Kind == fs.LockFlock && l.held[lock.Kind][0] != lock.Type {
		l.set(lock, 0)
	}
}

func (s *step) tryLock(l *locker, lock fs.Lock) {
	want := fs.LockBusy
	if l.request(lock); len(s.conflicts(lock)) == 0 {
		want = fs.LockGranted
		l.set(lock, lock.Type)
	}
	got, err := l.handle.Lock(s.life, lock, false)
	s.judgeLock("lock", lock, got, want, err)
}

func (s *step) unlock(l *locker, lock fs.Lock) {
	l.set(lock, 0)
	got, err := l.handle.Unlock(s.life, lock)
	s.judgeLock("unlock", lock, got, fs.LockGranted, err)
}

func (s *step) testLock(l *locker, lock fs.Lock) {
	got, isLocal, busy, err := l.handle.TestLock(s.life, lock)
	s.judge(err, "test %+v", lock)
	conflicts := s.conflicts(lock)
	if holder := conflicts[got]; busy != (len(conflicts) > 0) || busy && (holder == nil || isLocal != (holder.on == l.on)) {
		s.cfg.Failf("locks: #%d has returned %+v, on this mount: %t; the conflicts are %v", s.Calls, got, isLocal, conflicts)
	}
}

// queueMax is enough for a request to reach the leader's queue, or for its grant to come back.
const queueMax = 2 * time.Second

// waitForLock makes a request that must wait until the last conflict is gone, or until its caller gives up.
func (s *step) waitForLock(l *locker, lock fs.Lock) {
	s.awaitLinks()
	l.request(lock)
	ctx, interrupt := context.WithCancel(s.life)
	defer interrupt()
	var state fs.LockState
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		state, err = l.handle.Lock(ctx, lock, true)
	}()
	for conflicts := s.conflicts(lock); len(conflicts) > 0; conflicts = s.conflicts(lock) {
		if time.Sleep(queueMax); state != 0 || err != nil {
			s.judgeLock("wait for", lock, state, fs.LockQueued, err)
		}
		s.cluster.Reached[queuedLock]++
		held := slices.MinFunc(slices.Collect(maps.Keys(conflicts)), compareLocks)
		holder := conflicts[held]
		s.closeCycle(l, holder, held)
		switch s.dice.IntN(8) {
		case 0:
			interrupt()
			if <-done; err == nil {
				s.judgeLock("stop waiting for", lock, state, fs.LockBusy, nil)
			}
			s.must("keep the locks after a signal", l.handle.LockLost())
			return
		case 1:
			s.closeLocker(holder)
		case 2:
			s.failover()
		default:
			if held.Type = fs.LockRead; lock.Type == fs.LockRead && held.Kind == fs.LockRange && pick(s, true, false) {
				s.tryLock(holder, held)
			} else {
				s.unlock(holder, held)
			}
		}
	}
	defer time.AfterFunc(queueMax, interrupt).Stop()
	if <-done; ctx.Err() != nil {
		s.cfg.Failf("locks: the request for %+v has gone on waiting without a conflict", lock)
	}
	l.set(lock, lock.Type)
	s.judgeLock("wait for", lock, state, fs.LockGranted, err)
}

// closeCycle has the holder of a range wait for a range of the owner that waits for it.
func (s *step) closeCycle(waiter, holder *locker, held fs.Lock) {
	own := waiter.ranges()
	if held.Kind != fs.LockRange || len(own) == 0 || own[0].Kind != fs.LockRange {
		return
	}
	lock := own[0]
	lock.Owner, lock.Type = holder.owner, fs.LockWrite
	ctx, cancel := context.WithTimeout(s.life, queueMax)
	defer cancel()
	got, err := holder.handle.Lock(ctx, lock, true)
	s.judgeLock("wait for", lock, got, fs.LockDeadlock, err)
	s.cluster.Reached[deadlock]++
}

func compareLocks(a, b fs.Lock) int {
	return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Start, b.Start))
}

// listLocks is dfs lock ls. It first lets the mounts release the locks of closed files.
func (s *step) listLocks() {
	s.awaitLinks()
	time.Sleep(queueMax)
	var got, want []fs.Lock
	for _, l := range must.Get(s.cluster.Leader().Locks(s.life, 0, fs.LocksListedMax)).Locks {
		got = append(got, l.Lock)
	}
	for _, l := range s.lockers {
		want = append(want, l.ranges()...)
	}
	slices.SortFunc(got, compareLocks)
	slices.SortFunc(want, compareLocks)
	if !slices.Equal(got, want) {
		s.cfg.Failf("locks: the leader has %+v, want %+v", got, want)
	}
}
