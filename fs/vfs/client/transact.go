package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/metacall"
	"dfs/fs/vfs/internal/oplock"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

// This file commits transactions for a caller that may give up. Such a transaction is aborted. If
// it were still sent without a caller, it could come after what is done next, and truncate or
// remove what that has made durable.

// abortWait is how long a caller that has timed out or was interrupted still waits to learn whether
// its transaction was aborted.
const abortWait = 2 * time.Second

// Transact has the leader decide operations, and returns their results, or the refusal as an error.
// The caller has committed the journal. The operations are sent only under the session under which
// the request began.
func (c *Client) Transact(ctx context.Context, ops []fs.Op) ([]fs.Result, error) {
	s, err := c.AwaitSession(ctx)
	if err = cmp.Or(session.OriginOf(ctx).MayChange(), err); err != nil {
		return nil, err
	}
	if c.Root() != fs.RootIno && !s.Allocated(ops) {
		return nil, fmt.Errorf("the inode number is of a session that is over: %w", fs.ErrFenced)
	}
	if slices.ContainsFunc(journal.InosOf(ops...), c.cache.Contention().IsDirect) {
		c.cache.Contention().DirectChanges.Add(1)
	}
	commit := func() Outcome {
		tx := s.Tx(s.Begin(), ops, nil)
		tx.Actors.Add(0, session.ActorOf(ctx))
		return c.CommitOrAbort(ctx, s, tx)
	}
	o := commit()
	if o.Err == nil && o.Result.Err == fs.CodeQuota {
		// Before it replied, the leader made all mounts commit their deletions, so the operations may
		// fit now. If the second attempt certainly had no effect, the caller gets the quota error.
		if again := commit(); again.Err == nil || again.InDoubt {
			o = again
		}
	}
	switch {
	case o.Err != nil:
		return nil, o.Err
	case o.Result.Err != fs.CodeOK:
		return nil, fs.FromCode(o.Result.Err)
	default:
		return o.Result.Results, nil
	}
}

// CommitOrAbort is Commit that aborts the transaction if ctx ends first. It calls Session.End when
// the outcome is known, which may be after it has returned.
func (c *Client) CommitOrAbort(ctx context.Context, s *session.Session, tx *fs.Tx) Outcome {
	leases := c.leasesFor(tx.Ops)
	if leases.Direct {
		end, err := c.cache.BeginDirect(ctx)
		if err != nil {
			s.End(tx.ID)
			return Outcome{Err: fmt.Errorf("commit %s: %w", tx.ID, err)}
		}
		defer end()
	}
	decided := func(*fs.TxResult) {}
	if c.hooks.Sending != nil {
		decided = c.hooks.Sending(ctx, tx)
	}
	o := c.CommitWith(ctx, &Tx{Tx: tx, Session: s, Failpoint: "op.decide"}, leases)
	if o.isUnknown() {
		o = c.abort(s, tx, o)
	}
	if o.isUnknown() && oplock.IsInterrupted(ctx) {
		o = c.abortUntilCallEnds(ctx, s, tx, o)
	}
	if o.isUnknown() {
		c.unresolved.add(unresolvedTx{s, tx.ID, tx.Ops})
		c.cache.InvalidateChanged(tx.Ops)
		return Outcome{Err: fmt.Errorf("the outcome is unknown: %w", o.Err), InDoubt: true}
	}
	if o.Result != nil || !errors.Is(o.Err, fs.ErrFenced) {
		decided(o.Result)
	}
	s.End(tx.ID)
	if errors.Is(o.Err, fs.ErrFenced) {
		c.Fenced(s)
	}
	return o
}

func (o Outcome) isUnknown() bool { return o.Result == nil && o.InDoubt && fs.MayRetry(o.Err) }

// leasesFor asks for exclusive leases on new inodes, and lists the files that lose their
// capabilities.
//
// A truncation leaves a file without a name its capabilities. Overlayfs copies a program that way:
// it sets the size after the capabilities. Before truncate(2) the kernel removes them itself.
func (c *Client) leasesFor(ops []fs.Op) (leases metacall.CommitOptions) {
	for _, op := range ops {
		if e := op.Effects(); len(e.Changes)+len(e.Names) > 0 {
			leases.Direct = true
		}
		if _, creates := op.(*fs.Create); creates {
			leases.Want = fs.LeaseExclusive
		}
		_, truncates := op.(*fs.Setattr)
		if ino := fs.Changed(op); ino != 0 && !(truncates && c.cache.IsUnnamed(ino)) {
			leases.Changed = append(leases.Changed, ino)
		}
	}
	return leases
}

// abortUntilCallEnds repeats abort for a call that only this mount has interrupted. Its program still
// waits. It must not get EINTR, because it would repeat an append that may have taken effect.
func (c *Client) abortUntilCallEnds(ctx context.Context, s *session.Session, tx *fs.Tx, o Outcome) Outcome {
	ctx, cancel := oplock.Uninterrupted(ctx)
	defer cancel()
	for wait := Backoff(); o.isUnknown(); o = c.abort(s, tx, o) {
		_ = wait.SleepOr(ctx, s.Over())
		switch {
		case s.Ended():
			return Outcome{Err: fmt.Errorf("abort %s: %w", tx.ID, fs.ErrFenced), InDoubt: true}
		case ctx.Err() != nil:
			return Outcome{Err: fmt.Errorf("abort %s: %w", tx.ID, fs.Unavailable(ctx.Err())), InDoubt: true}
		case c.cfg.Tasks.Context().Err() != nil:
			return o
		}
	}
	return o
}

// abort aborts a transaction whose outcome is unknown. If it was committed before that, abort
// returns the result.
func (c *Client) abort(s *session.Session, tx *fs.Tx, unknown Outcome) Outcome {
	ctx, cancel := context.WithTimeout(c.cfg.Tasks.Context(), abortWait)
	defer cancel()
	result, err := c.meta.Abort(ctx, s.Epoch, tx.ID)
	switch {
	case errors.Is(err, fs.ErrFenced):
		return Outcome{Err: err, InDoubt: true}
	case err != nil:
		return unknown
	case result.Err == fs.CodeAborted:
		return Outcome{Err: fmt.Errorf("gave up and aborted: %w", unknown.Err)}
	case result.Err == fs.CodeOK:
		withRemovals(tx.Ops, result)
		result.Results = result.Results[:len(tx.Ops)]
		c.invalidateCommitted(tx.Ops, result)
	}
	return outcomeOf(result, true)
}

// invalidateCommitted is called when an Abort has found a transaction committed. No reply to a Commit has
// said what it changed, and under which leases.
func (c *Client) invalidateCommitted(ops []fs.Op, result *fs.TxResult) {
	inos := c.cache.ChangedBy(ops...)
	for i := range result.Results { // the mount may not know what the names meant
		inos = append(inos, result.Results[i].Attr.Ino, result.Results[i].Replaced.Ino)
	}
	c.cache.Invalidate(journal.Distinct(inos))
}

// unresolvedTx is a transaction whose caller has given up before it learned the outcome.
type unresolvedTx struct {
	session *session.Session
	id      fs.TxID
	ops     []fs.Op
}

// unresolvedTxs are the transactions without a known outcome. A caller adds one only after its
// abort has failed, so there are few.
type unresolvedTxs struct {
	mu    sync.Mutex
	list  []unresolvedTx
	added chan struct{} // has a token after add
}

func (u *unresolvedTxs) add(tx unresolvedTx) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.list = append(u.list, tx)
	broadcast.Notify(u.added)
}

func (u *unresolvedTxs) takeAll() (list []unresolvedTx) {
	u.mu.Lock()
	defer u.mu.Unlock()
	list, u.list = u.list, nil
	return list
}

// resolveLoop aborts unresolved transactions until each has an outcome. Only then may the mount
// tell the leader that they are done.
func (c *Client) resolveLoop(ctx context.Context) {
	for {
		select {
		case <-c.unresolved.added:
		case <-ctx.Done():
			return
		}
		for _, tx := range c.unresolved.takeAll() {
			for wait := Backoff(); c.resolve(ctx, tx) != nil; _ = wait.SleepOr(ctx, tx.session.Over()) {
				if ctx.Err() != nil {
					return
				}
			}
			tx.session.End(tx.id)
		}
	}
}

func (c *Client) resolve(ctx context.Context, tx unresolvedTx) error {
	if tx.session.Ended() {
		return nil // the leader accepts nothing of that session any more
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	result, err := c.meta.Abort(ctx, tx.session.Epoch, tx.id)
	if errors.Is(err, fs.ErrFenced) {
		c.Fenced(tx.session)
		return nil
	}
	if err == nil && result.Err == fs.CodeOK { // perhaps only after the mount had got its leases again
		c.invalidateCommitted(tx.ops, result)
	}
	if err == nil {
		c.log.Info("an in-doubt transaction has an outcome", "tx", tx.id, "outcome", result.Err)
	}
	return err
}
