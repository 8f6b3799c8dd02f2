package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/reservation"
	"dfs/fs/vfs/session"
	"dfs/raftmeta/state"
)

// applyTries bounds how often an operation fetches missing leases and records before the leader
// decides it.
const applyTries = 16

// renameHold is how long a rename may delay the revocation of its leases. Without a limit, two
// mounts could deadlock, each waiting for the other's lease. The limit also applies to a call that
// switches the trash on or closes a directory, because the leader then waits for other mounts to flush.
const renameHold = 500 * time.Millisecond

// Do runs operations atomically, and returns their results, or the refusal as an error. If
// possible, the mount applies them to its cached records and adds them to the journal, which
// retains ops. Otherwise the leader decides them in one transaction, which is aborted if ctx ends
// first.
func (w *Writer) Do(ctx context.Context, ops ...fs.Op) ([]fs.Result, error) {
	return w.DoAfter(ctx, nil, ops...)
}

// DoAfter is Do for operations that may only be committed after some data; see PrepareName.
func (w *Writer) DoAfter(ctx context.Context, needs Data, ops ...fs.Op) ([]fs.Result, error) {
	ctx, err := w.BeginChange(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(ops, freesSpace) {
		ctx = Urgent(ctx)
	}
	if results, done, err := w.apply(ctx, needs, ops); done || err != nil {
		return results, err
	}
	for _, op := range ops {
		if err := w.client.ReportPinOfRemoved(ctx, op); err != nil {
			return nil, err
		}
	}
	if err := w.flushOlderData(ctx, ops); err != nil {
		return nil, err
	}
	done, held, err := w.client.AcquireFor(ctx, ops)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(ops, mayWaitForOthers) {
		defer done()
		return w.doAcquired(ctx, needs, ops)
	}
	limit := time.AfterFunc(renameHold, done)
	results, err := w.doAcquired(ctx, needs, ops)
	inTime := limit.Stop()
	if inTime {
		defer done()
	}
	if (!held || !inTime) && slices.ContainsFunc(ops, isRename) {
		// The kernel keeps a moved dentry for the time-out that it had in the old directory.
		// Without a lease on the new directory, no revocation would invalidate it.
		w.cache.Kernel().DropNames()
	}
	return results, err
}

// mayWaitForOthers reports whether the leader may revoke leases for an operation that AcquireFor does not get.
func mayWaitForOthers(op fs.Op) bool {
	return isRename(op) || fs.MaySwitchTrashOn(op) || state.ChangesRightsOf(op) != 0
}

func isRename(op fs.Op) bool {
	_, is := op.(*fs.Rename)
	return is
}

// DoAcquired is Do for callers that have acquired the leases of the inodes.
func (w *Writer) DoAcquired(ctx context.Context, ops ...fs.Op) ([]fs.Result, error) {
	return w.doAcquired(ctx, nil, ops)
}

// DoFlushed is Do for an operation that must come after all earlier writes to an inode.
func (w *Writer) DoFlushed(ctx context.Context, ino fs.Ino, op fs.Op) (fs.Result, error) {
	return w.withInode(ctx, ino, func(ctx context.Context, n *Inode) (fs.Result, error) { return n.doDrained(ctx, op) })
}

// withInode acquires an inode, and calls change with its operation lock held.
func (w *Writer) withInode(ctx context.Context, ino fs.Ino,
	change func(context.Context, *Inode) (fs.Result, error)) (fs.Result, error) {
	ctx, err := w.BeginChange(ctx)
	if err != nil {
		return fs.Result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, w.cfg.OpTimeout)
	defer cancel()
	done, _, err := w.client.Acquire(ctx, ino)
	if err != nil {
		return fs.Result{}, err
	}
	defer done()
	n := w.Use(ino)
	defer n.Release()
	if err := n.Lock(ctx); err != nil {
		return fs.Result{}, err
	}
	defer n.Unlock()
	return change(ctx, n)
}

// doDrained flushes the file, and then runs an operation; the operation lock is held.
func (n *Inode) doDrained(ctx context.Context, op fs.Op) (fs.Result, error) {
	if _, err := n.Drain(ctx); err != nil { // lost data is reported by fsync
		return fs.Result{}, err
	}
	return Last(n.w.DoAcquired(ctx, op))
}

// Last returns the result of the last operation. Its arguments are what Do returns.
func Last(results []fs.Result, err error) (fs.Result, error) {
	if err != nil {
		return fs.Result{}, err
	}
	return results[len(results)-1], nil
}

// Apply is Do without the leader: done is false if the leader must decide the operations.
func (w *Writer) Apply(ctx context.Context, ops ...fs.Op) (results []fs.Result, done bool, err error) {
	return w.apply(ctx, nil, ops)
}

func (w *Writer) apply(ctx context.Context, needs Data, ops []fs.Op) (results []fs.Result, done bool, err error) {
	if err := w.permitRoot(ctx, ops); err != nil {
		return nil, false, err
	}
	if !w.mayJournal(ops...) {
		return nil, false, nil
	}
	for range applyTries {
		if err := w.awaitJournal(ctx); err != nil {
			return nil, false, err
		}
		if err := w.checkMoved(ctx, ops); err != nil {
			return nil, false, err
		}
		results, obstacle, err := w.applyAfterData(ctx, ops, needs)
		if obstacle == nil {
			w.startClosed()
			return results, true, err
		}
		if !w.resolveObstacle(ctx, obstacle) {
			break
		}
	}
	return nil, false, nil
}

// tryApply applies operations to the cache and adds them to the open journal flush. needs is data
// that must be durable before the operations. The caller must call startClosed later.
func (w *Writer) tryApply(ctx context.Context, ops []fs.Op, needs Data) ([]fs.Result, *cache.Obstacle, error) {
	var reserved *reservation.Table
	if w.client.Nodes.Limited() {
		reserved = w.space.table
	}
	origin, author, q := session.OriginOf(ctx), losses.JobOf(ctx), &w.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	s := w.client.Session() // under mu, so that EndSession closes every flush of that session
	if err := origin.MayChange(); err != nil {
		return nil, nil, err
	}
	if s == nil {
		return nil, &cache.Obstacle{}, nil
	}
	results, obstacle, err := w.cache.Apply(ops, reserved, func() *journal.Batch {
		fl := w.openFlush(s)
		fl.needs = append(fl.needs, needs...)
		w.losses.AddAuthors(&fl.authors, author)
		for _, op := range ops {
			fl.madeBy[op] = maker{author, session.ActorOf(ctx)}
		}
		return fl.batch
	})
	if q.open != nil && q.open.batch.IsFull() {
		q.closeLocked()
	}
	return results, obstacle, err
}

func takesSpace(op fs.Op) bool {
	e := op.Effects()
	return e.Adds == fs.AddsRecords || e.MovesUsage
}

// resolveObstacle fetches the missing lease, record, name or reservation. It returns false if the
// leader must decide the operation. That includes errors: the transaction will then return them.
func (w *Writer) resolveObstacle(ctx context.Context, o *cache.Obstacle) bool {
	switch {
	case o.Lease != 0:
		if w.cache.Contention().IsDirect(o.Lease) {
			return false
		}
		done, held, err := w.client.Acquire(ctx, o.Lease)
		if err == nil {
			done()
		}
		return held && err == nil
	case o.Decision != 0:
		return w.cache.AwaitDecision(ctx, o.Decision)
	case o.Record != 0:
		_, _, err := w.client.FetchAttr(ctx, o.Record)
		return err == nil
	case o.Name.Dir != 0:
		_, _, err := w.client.FetchName(ctx, o.Name.Dir, o.Name.Name)
		return err == nil || errors.Is(err, fs.ErrNotExist)
	case o.Space != nil:
		return w.space.reserveForJournal(ctx, o.Space)
	}
	return false
}

// doAcquired runs operations whose leases the mount has acquired. It applies them locally if it
// can, and otherwise sends them to the leader. It must not acquire more leases: the mount that
// holds them may be waiting for ours.
func (w *Writer) doAcquired(ctx context.Context, needs Data, ops []fs.Op) (results []fs.Result, err error) {
	if w.client.ReadOnly() {
		return nil, fs.ErrReadOnly
	}
	if err := w.checkMoved(ctx, ops); err != nil {
		return nil, err
	}
	for try := 0; try < applyTries && w.mayJournal(ops...); try++ {
		results, obstacle, err := w.applyAfterData(ctx, ops, needs)
		if obstacle == nil {
			w.startClosed()
			return results, err
		}
		if obstacle.Space == nil || !w.space.reserveNow(ctx, obstacle.Space) {
			break
		}
		w.space.table.PutBack(obstacle.Space)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	for _, p := range needs {
		w.start(ctx, p.flush)
	}
	if lost, err := w.awaitWithProgress(ctx, needs); cmp.Or(err, lost) != nil {
		return nil, cmp.Or(err, lost)
	}
	if !w.tasks.Run(func() { results, err = w.transact(ctx, ops) }) {
		return nil, fs.ErrClosed
	}
	return results, err
}

// transact commits operations at the leader, within OpTimeout.
func (w *Writer) transact(ctx context.Context, ops []fs.Op) ([]fs.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.OpTimeout)
	defer cancel()
	defer context.AfterFunc(w.life, cancel)()
	if _, reads := ops[0].(*fs.UpdateAtime); !reads { // the operations may depend on the journal
		defer w.cache.BeginDecision(ops)()
		defer w.space.table.Decided(ops)
		if err := w.commitWholeJournal(ctx); err != nil {
			return nil, err
		}
	}
	if err := w.checkMoved(ctx, ops); err != nil {
		return nil, err
	}
	return w.client.Transact(ctx, ops)
}

const (
	// stepsTimeouts is for how many time-outs of the session Steps keeps a revoked lease. After twelve,
	// the leader ends the session.
	stepsTimeouts = 8
	// abandonedStepMax is how long each step may still take after the caller has given up. So Ctrl-C
	// leaves no half of a change, but still ends a program during an outage.
	abandonedStepMax = 5 * time.Second
)

// Steps is a change of a file that may take many transactions. It keeps the exclusive lease and the
// operation lock between them, so that other mounts neither see a part of it nor write in between. On
// this mount, the file keeps its old size meanwhile, and reads wait. The caller must call End.
type Steps struct {
	n         *Inode
	release   func()        // nil: neither the lease nor the lock is held
	keeps     time.Duration // a revoked lease
	until     time.Time
	isDivided bool // one transaction was not enough
}

// partialChange is the time in which Steps has done only a part of a change.
type partialChange struct {
	before fs.Attr
	over   chan struct{}
}

// Steps begins a change in steps.
func (n *Inode) Steps() *Steps { return &Steps{n: n} }

// Do runs one step within OpTimeout. In a very long change, others may have changed the file since the
// last. The first step must try the whole change. Each error but ErrTooManyExtents ends the change.
func (s *Steps) Do(ctx context.Context, step func(context.Context) error) error {
	if s.isDivided {
		var cancel func()
		ctx, cancel = outlive(ctx, abandonedStepMax)
		defer cancel()
	}
	err := s.do(ctx, step)
	if errors.Is(err, fs.ErrTooManyExtents) {
		s.isDivided = true
	} else if err != nil && s.isDivided {
		s.End()
		s.n.w.cache.DropPages(s.n.ino) // the kernel assumes that a failed call has changed nothing
	}
	return fs.StaleIfGone(err)
}

// outlive returns a context that ends some time after its parent.
func outlive(parent context.Context, by time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(by, cancel) })
	return ctx, func() { stop(); cancel() }
}

func (s *Steps) do(ctx context.Context, step func(context.Context) error) error {
	n, w := s.n, s.n.w
	if s.release != nil && w.cache.IsAlone(n.ino) {
		s.until = time.Now().Add(s.keeps)
	} else if s.release == nil || time.Now().After(s.until) {
		s.End()
		if err := w.waitWithProgress(ctx, s.acquire); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, w.cfg.OpTimeout)
	defer cancel()
	defer w.ticks.Add(1)
	if s.isDivided && n.partial.Load().ifRunning() == nil {
		before, err := n.Refresh(ctx)
		if err != nil {
			return err
		}
		n.partial.Store(&partialChange{before, make(chan struct{})})
	}
	return step(ctx)
}

func (s *Steps) acquire(ctx context.Context) error {
	holder, release, err := s.n.acquire(ctx)
	if err != nil {
		return err
	}
	// Calls that wait for the lease must not give up either, even if they miss a turn between two attempts.
	s.keeps = min(stepsTimeouts*holder.Timeout(), s.n.w.cfg.OpTimeout/2*(client.WaitsMax-1))
	s.until = time.Now().Add(s.keeps)
	if err := s.n.Lock(ctx); err != nil {
		release()
		return err
	}
	s.release = release
	return nil
}

// End lets others use the file again.
func (s *Steps) End() {
	if s.release == nil {
		return
	}
	if c := s.n.partial.Load().ifRunning(); c != nil {
		close(c.over)
	}
	s.n.Unlock()
	s.release()
	s.release = nil
}

// ifRunning returns nil if c is nil or over, and otherwise c.
func (c *partialChange) ifRunning() *partialChange {
	if c == nil {
		return nil
	}
	select {
	case <-c.over:
		return nil
	default:
		return c
	}
}

// Show is Observe for attributes that a program gets. It leaves out a change in steps that is running.
// It must not wait for that change, because the kernel locks the directory during a lookup.
func (n *Inode) Show(a fs.Attr) fs.Attr {
	earlier := n.partial.Load().ifRunning()
	a = n.Observe(a)
	if c := cmp.Or(earlier, n.partial.Load().ifRunning()); c != nil {
		a.Size, a.Used, a.Mtime, a.Version = c.before.Size, c.before.Used, c.before.Mtime, c.before.Version
	}
	return a
}

// OutsideSteps calls read until no change in steps has run during the call. It reports whether it has
// met such a change.
func (n *Inode) OutsideSteps(ctx context.Context, read func() error) (met bool, err error) {
	for ; ; met = true {
		last := n.partial.Load()
		if last.ifRunning() != nil {
			select {
			case <-last.over:
				continue
			case <-ctx.Done():
				return true, fmt.Errorf("inode %d is busy: %w", n.ino, fs.Unavailable(ctx.Err()))
			}
		}
		if err := read(); n.partial.Load() == last {
			return met, err
		}
	}
}
