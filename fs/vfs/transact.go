package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/session"
)

// abortWait is how long a caller whose operation has timed out or was interrupted still waits to
// learn whether the operation was aborted.
const abortWait = 2 * time.Second

// do runs operations and returns their results, or the refusal as an error. The mount applies them
// to its own records if it can (journal.go). Otherwise the leader decides them in one transaction.
// If ctx ends before that, the transaction is aborted. If it were still sent without a caller, it
// could come after what is done next, and truncate or remove what that has made durable.
func (f *FS) do(ctx context.Context, ops ...fs.Op) ([]fs.Result, error) {
	return f.doAfter(ctx, nil, ops)
}

// doAfter is do for operations that may only be committed after the data in needs; see publish.
func (f *FS) doAfter(ctx context.Context, needs []*flight, ops []fs.Op) ([]fs.Result, error) {
	if f.ReadOnly() {
		return nil, fs.ErrReadOnly
	}
	if f.tasks.isStopped() {
		return nil, fs.ErrClosed
	}
	if results, done, err := f.applyHere(ctx, ops, needs); done || err != nil {
		return results, err
	}
	for _, op := range ops {
		if err := f.reportPins(ctx, op); err != nil {
			return nil, err
		}
	}
	done, held, err := f.acquire(ctx, changedInos(ops), f.leases.inosNamed(ops))
	if err != nil {
		return nil, err
	}
	defer done()
	if !held {
		defer f.dropMoved(ops)
	}
	return f.doAcquiredAfter(ctx, needs, ops)
}

// dropMoved has the front end forget the names that are moved, if the mount has no leases on both
// directories. The kernel caches a moved name as long as it could in the old directory, and no
// event tells of changes in the new one.
func (f *FS) dropMoved(ops []fs.Op) {
	f.leases.mu.Lock()
	kernel := f.leases.kernel
	f.leases.mu.Unlock()
	moves := slices.ContainsFunc(ops, func(op fs.Op) bool { _, is := op.(*fs.Rename); return is })
	if kernel != nil && moves {
		kernel.DropNames()
	}
}

// doAcquired is do for callers that have acquired leases on the inodes.
func (f *FS) doAcquired(ctx context.Context, ops ...fs.Op) ([]fs.Result, error) {
	return f.doAcquiredAfter(ctx, nil, ops)
}

func (f *FS) doAcquiredAfter(ctx context.Context, needs []*flight, ops []fs.Op) ([]fs.Result, error) {
	if f.ReadOnly() {
		return nil, fs.ErrReadOnly
	}
	r, may := f.sessions.Get(), f.mayApply(ops)
	for try := 0; r != nil && may && try < journalTries; try++ {
		results, o, err := f.leases.applyHere(r, ops, needs, f.cfg.Now(), f.nodes.limited())
		if o == nil {
			f.startClosed()
			return results, err
		}
		if o.space == nil || !f.reserveNow(ctx, o.space) {
			break
		}
		f.putBack(o.space)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	for _, fl := range needs {
		f.start(ctx, fl.job)
	}
	if lost, err := f.awaitFlowing(ctx, needs); cmp.Or(err, lost) != nil {
		return nil, cmp.Or(err, lost)
	}
	var results []fs.Result
	var err error
	if !f.tasks.run(func() { results, err = f.transact(ctx, ops) }) {
		return nil, fs.ErrClosed
	}
	return results, err
}

// do1 is do for one operation.
func (f *FS) do1(ctx context.Context, op fs.Op) (fs.Result, error) {
	return first(f.do(ctx, op))
}

// do1Acquired is doAcquired for one operation.
func (f *FS) do1Acquired(ctx context.Context, op fs.Op) (fs.Result, error) {
	return first(f.doAcquired(ctx, op))
}

func first(results []fs.Result, err error) (fs.Result, error) {
	if err != nil {
		return fs.Result{}, err
	}
	return results[0], nil
}

// transact has the leader decide operations within OpTimeout. If a fenced session is the reason for
// a refusal, and the operations certainly did not happen, they are sent once more under the next
// session.
func (f *FS) transact(ctx context.Context, ops []fs.Op) ([]fs.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	defer context.AfterFunc(f.life, cancel)()
	if _, reads := ops[0].(*fs.Access); !reads { // the leader must know what this mount knows
		if err := f.commitWholeJournal(ctx); err != nil {
			return nil, err
		}
	}
	for try := 0; ; try++ {
		r, err := f.sessions.Wait(ctx)
		if err != nil {
			return nil, err
		}
		if f.Root() != fs.RootIno && !r.Allocated(ops) {
			return nil, fmt.Errorf("the inode number is of a session that is over: %w", fs.ErrFenced)
		}
		d := f.transactUnder(ctx, r, r.Begin(), ops, nil)
		if errors.Is(d.err, fs.ErrFenced) {
			f.fenced(r)
			if !d.inDoubt && try == 0 {
				continue
			}
		}
		if d.err != nil {
			return nil, d.err
		}
		if d.result.Err != fs.CodeOK {
			return nil, fs.FromCode(d.result.Err)
		}
		return d.result.Results, nil
	}
}

// transactUnder has the leader decide operations under one session, in a transaction that has begun
// and has staged its blobs. If it returns without an outcome, the transaction is among the unresolved
// ones.
func (f *FS) transactUnder(ctx context.Context, r *session.Session, id fs.TxID, ops []fs.Op, blobs []fs.BlobInfo) decision {
	c := fs.LeaseCall{Changed: f.leases.stripped(ops)}
	for _, op := range ops {
		if _, ok := op.(*fs.Create); ok {
			c.Want = fs.LeaseExclusive
		}
	}
	d := f.decide(ctx, r, r.Tx(id, ops, blobs), c, 0, "op.decide", func(error) {})
	if d.result == nil && fs.MayRetry(d.err) && d.inDoubt {
		d = f.abort(r, id, ops, d)
	}
	if d.result == nil && fs.MayRetry(d.err) && d.inDoubt {
		f.unresolved.add(unresolvedTx{r, id})
		f.forgetUnresolved(ops)
		return decision{err: fmt.Errorf("the outcome is unknown: %w", d.err), inDoubt: true}
	}
	r.End(id)
	return d
}

// abort aborts a transaction whose time is over. If it was committed before that, abort returns the
// result.
func (f *FS) abort(r *session.Session, id fs.TxID, ops []fs.Op, d decision) decision {
	ctx, cancel := context.WithTimeout(f.life, abortWait)
	defer cancel()
	result, err := f.meta.Abort(ctx, r.Epoch, id)
	switch {
	case errors.Is(err, fs.ErrFenced):
		return decision{err: err, inDoubt: true}
	case err != nil:
		return d
	case result.Err == fs.CodeAborted:
		return decision{err: fmt.Errorf("gave up and aborted: %w", d.err)}
	}
	if result.Err == fs.CodeOK {
		withRemovals(ops, result)
		result.Results = result.Results[:len(ops)]
		f.forgetUnresolved(ops) // no answer to a Commit has said what they changed, and under which leases
	}
	return decided(result, true)
}

// callBackoff is how long the mount waits between two attempts of a call to the cluster.
var callBackoff = retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}
