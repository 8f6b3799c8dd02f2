package mounts

import (
	"context"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// cells has a lock's type for each byte of the file. The last byte stands for all that follow it.
type cells [4]fs.LockType

func (c cells) with(l fs.Lock) cells {
	for i := l.Start; i <= min(l.End, uint64(len(c)-1)); i++ {
		c[i] = l.Type
	}
	return c
}

func (c cells) conflicts(other cells) bool {
	for i := range c {
		if min(c[i], other[i]) > 0 && max(c[i], other[i]) == fs.LockWrite {
			return true
		}
	}
	return false
}

// owner is a program that makes one call at a time.
type owner struct {
	id     uint64
	mount  *mount
	handle *handle // nil: the file is closed
	held   cells
	call   *lockCall // nil: none runs
	ended  []*lockCall
}

type lockCall struct {
	fs.Lock   // Type 0 unlocks
	before    cells
	waits     bool
	interrupt context.CancelFunc
	until     time.Time // when it can no longer be in the way of others
}

// holdsSurely returns the locks that the owner has whatever becomes of its call.
func (o *owner) holdsSurely() cells {
	sure := o.held
	if o.call != nil {
		for i, after := range o.held.with(o.call.Lock) {
			sure[i] = min(sure[i], after)
		}
	}
	return sure
}

// mayHaveBlocked reports whether the owner may have had a conflicting lock since some time.
func (o *owner) mayHaveBlocked(want cells, since time.Time) bool {
	blocks := func(c *lockCall) bool { return c.before.conflicts(want) || cells{}.with(c.Lock).conflicts(want) }
	return o.held.conflicts(want) || o.call != nil && blocks(o.call) ||
		slices.ContainsFunc(o.ended, func(c *lockCall) bool { return !c.until.Before(since) && blocks(c) })
}

type locks struct {
	*site
	ino    fs.Ino
	kind   fs.LockKind
	owners []*owner
}

// Locks has several owners lock one file at the same time, with queues, signals, upgrades and elections.
func Locks(r *workout.Run) {
	l := &locks{site: newSite(r, 1+r.IntN(3), vfs.Config{}), kind: workout.Pick(r, fs.LockRange, fs.LockRange, fs.LockFlock)}
	l.ino = l.create("locked")
	for id := range 3 + r.Uint64N(3) {
		l.owners = append(l.owners, &owner{id: id + 1, mount: l.pickMount()})
	}
	r.Add("read lock", 15, func() { l.start(fs.LockRead, l.lock) })
	r.Add("write lock", 15, func() { l.start(fs.LockWrite, l.lock) })
	r.Add("unlock", 15, func() { l.start(0, l.unlock) })
	r.Add("settle", 8, l.settle)
	r.MayAdd("close", 4, func() { l.start(0, l.close) })
	r.MayAdd("signal", 2, func() { workout.Pick(r, l.owners...).signal() })
	r.MayAdd("list", 1, l.compareWithLeader)
	r.MayAdd("upgrade", 1, func() { l.endCalls(); l.pickMount().upgrade() })
	if r.OneIn(3) {
		r.Add("failover", 1, l.failover)
	}
	r.Repeat(func() { r.Pause(5 * time.Millisecond) })
	l.compareWithLeader()
	l.unmount()
}

// start begins a call of an idle owner.
func (l *locks) start(t fs.LockType, run func(context.Context, *owner)) {
	idle := slices.DeleteFunc(slices.Clone(l.owners), func(o *owner) bool { return o.call != nil })
	if len(idle) == 0 {
		l.settle()
		return
	}
	o := workout.Pick(l.Run, idle...)
	if o.handle == nil {
		o.handle = o.mount.open(l.ino, syscall.O_RDWR)
	}
	ctx, interrupt := context.WithCancel(l.Ctx)
	c := &lockCall{Lock: fs.Lock{Kind: l.kind, Owner: o.id, Type: t, End: fs.LockEnd}, before: o.held, waits: t != 0 && l.OneIn(2),
		interrupt: interrupt}
	if last := uint64(len(o.held) - 1); l.kind == fs.LockRange && !l.OneIn(3) {
		c.Start = l.Uint64N(last + 1)
		if end := c.Start + l.Uint64N(2); end < last {
			c.End = end
		}
	}
	o.call = c
	l.Notef("%s: %+v, waits: %t", o.mount.link.Name, c.Lock, c.waits)
	go func() {
		run(ctx, o)
		if c.until = time.Now(); ctx.Err() != nil || o.handle == nil {
			c.until = c.until.Add(releaseMax)
		}
		interrupt()
		l.Notef("owner %d holds %v", o.id, o.held)
		o.call, o.ended = nil, append(o.ended, c)
	}()
}

// releaseMax is enough for a release in the background, also across an election.
const releaseMax = sessionTimeout

func (l *locks) anyOther(o *owner, is func(*owner) bool) bool {
	return slices.ContainsFunc(l.owners, func(other *owner) bool { return other != o && is(other) })
}

func (l *locks) lock(ctx context.Context, o *owner) {
	c, want, began := o.call, cells{}.with(o.call.Lock), time.Now()
	if l.kind == fs.LockFlock && o.held != want { // flock(2) drops the old lock first
		o.held = cells{}
	}
	state, err := o.handle.Lock(ctx, c.Lock, c.waits)
	switch {
	case err != nil && ctx.Err() != nil:
		if l.Must("lost lock", o.handle.LockLost()); l.kind == fs.LockFlock { // the signal may have come before the drop
			c.Type, c.waits = 0, false
			l.unlock(l.Ctx, o)
			c.Type = want[0]
		}
	case state == fs.LockGranted:
		if l.anyOther(o, func(other *owner) bool { return other.holdsSurely().conflicts(want) }) {
			l.Failf("locks: %+v is granted beside a conflicting lock", c.Lock)
		}
		o.held = o.held.with(c.Lock)
	case state == fs.LockBusy && !c.waits, state == fs.LockDeadlock && c.waits && l.kind == fs.LockRange:
		if !l.anyOther(o, func(other *owner) bool { return other.mayHaveBlocked(want, began) }) {
			l.Failf("locks: %+v is refused without a conflict", c.Lock)
		}
	default:
		l.Failf("locks: %+v ends with the state %d: %v", c.Lock, state, err)
	}
}

func (l *locks) unlock(ctx context.Context, o *owner) {
	lock := o.call.Lock
	o.held, lock.Type = o.held.with(lock), fs.LockRead
	_, err := o.handle.Unlock(ctx, lock)
	l.Must("locks", err)
}

func (l *locks) close(ctx context.Context, o *owner) {
	o.held = cells{}
	l.Must("close", o.handle.Flush(ctx))
	o.handle.Release()
	o.handle = nil
}

func (o *owner) signal() {
	if o.call != nil && o.call.waits {
		o.call.interrupt()
	}
}

// isBlocked reports whether an owner waits for one that is idle, directly or through others. A cycle
// does not count, because one of its calls must fail.
func (l *locks) isBlocked(o *owner, depth int) bool {
	return o.call.waits && depth < len(l.owners) && l.anyOther(o, func(other *owner) bool {
		return other.held.conflicts(cells{}.with(o.call.Lock)) && (other.call == nil || l.isBlocked(other, depth+1))
	})
}

func (l *locks) settle() {
	l.await("a call goes on without a conflict, or in a deadlock", func() bool {
		return !l.anyOther(nil, func(o *owner) bool { return o.call != nil && !l.isBlocked(o, 0) })
	})
}

func (l *locks) endCalls() {
	l.settle()
	for _, o := range l.owners {
		o.signal()
	}
	l.await("a call ignores a signal", func() bool { return !l.anyOther(nil, func(o *owner) bool { return o.call != nil }) })
}

func (l *locks) compareWithLeader() {
	l.endCalls()
	l.await("the leader lists other locks than the owners hold", func() bool {
		listed := map[uint64]cells{}
		for _, held := range must.Get(l.cluster.Leader().Locks(l.Ctx, 0, fs.LocksListedMax)).Locks {
			listed[held.Lock.Owner] = listed[held.Lock.Owner].with(held.Lock)
		}
		return !l.anyOther(nil, func(o *owner) bool { return listed[o.id] != o.held })
	})
}

func (l *locks) await(failure string, isDone func() bool) {
	for pause := time.Millisecond; !isDone(); pause *= 2 {
		if pause > releaseMax {
			l.Failf("locks: %s", failure)
		}
		time.Sleep(pause)
	}
}
