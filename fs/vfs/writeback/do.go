package writeback

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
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
	ctx, err := w.client.BeginChange(ctx)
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
	ctx, err := w.client.BeginChange(ctx)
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
	origin, job, q := session.OriginOf(ctx), session.JobOf(ctx), &w.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	s := w.client.Session() // under mu, so that EndSession closes every flush of that session
	if err := origin.MayChange(); err != nil {
		return nil, nil, err
	}
	if s == nil {
		return nil, &cache.Obstacle{}, nil
	}
	changes, before := withoutNameChecks(ops), w.attrBefore(ops[len(ops)-1])
	var fl *flush
	results, obstacle, err := w.cache.Apply(ops, reserved, func() *journal.Batch {
		fl = w.openFlush(s)
		fl.needs = append(fl.needs, needs...)
		if job != 0 && !slices.Contains(fl.jobs, job) {
			fl.jobs = append(fl.jobs, job)
		}
		fl.batch.Join(changes)
		return fl.batch
	})
	if fl != nil && len(changes) > 0 {
		by := session.ActorOf(ctx)
		entry := w.redo.AddOps(requestOf(ctx), changes, results, by, &before)
		for _, op := range changes {
			fl.madeBy[op] = maker{by, entry}
		}
	}
	if q.open != nil && (q.open.batch.IsFull(&s.Session) || w.isBatch(len(q.open.batch.Ops))) {
		q.closeLocked()
	}
	return results, obstacle, err
}

// attrBefore returns the attributes that an operation is about to change, if the redo log needs them.
func (w *Writer) attrBefore(op fs.Op) (a fs.Attr) {
	// partial: the results of the others say enough
	switch op.(type) {
	case *fs.Setattr, *fs.Allocate, *fs.Setxattr, *fs.Removexattr:
		a, _ = w.cache.Cached(op.Effects().Changes[0])
	}
	return a
}

// withoutNameChecks returns the operations that go into the journal; see cache.Cache.Apply.
func withoutNameChecks(ops []fs.Op) []fs.Op {
	for i, op := range ops {
		if _, is := op.(*fs.CheckName); !is {
			return ops[i:]
		}
	}
	return nil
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
	results, err := w.client.Transact(ctx, ops)
	w.redo.Decided(ops, results)
	w.forgetTreesOfMoved(ops, results)
	return results, err
}
