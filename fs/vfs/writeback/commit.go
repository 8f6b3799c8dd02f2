package writeback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/client"
)

// committer commits flushes. For each attempt it builds a transaction (build.go), sends it
// (send.go) and handles the outcome (this file).
type committer struct {
	*shared
	inodes *inodeTable
	stages chan struct{} // a token for each blob that is being stored
	// rescueFlush is called before a flush gives up for lack of space.
	rescueFlush func(fl *flush, cause error)

	retrying atomic.Int32  // how many unfinished flushes have failed and were tried again
	ticks    atomic.Uint64 // Writer.Progress raises it while there are such flushes, and Steps for each step
}

// commitAll sends attempts until every part and operation of a flush is committed or refused. An
// error applies to the whole rest of the flush.
func (c *committer) commitAll(ctx context.Context, fl *flush) (err error) {
	if fl.session == nil {
		if fl.session, err = c.client.AwaitSession(ctx); err != nil {
			return err
		}
	}
	ctx, stop := fl.session.During(ctx)
	defer stop()
	wait := client.Backoff()
	for len(fl.parts)+len(c.journal.opsOf(fl)) > 0 {
		a := c.build(fl)
		o, staged := c.send(ctx, fl, a)
		switch {
		case errors.Is(o.Err, fs.ErrFenced), o.Err != nil && fl.session.Ended():
			c.client.Fenced(fl.session)
			return fs.ErrFenced
		case fs.CodeOf(o.Err) == fs.CodePermission:
			// The session belongs to a certificate that was replaced by one with another name. An
			// operation's own EPERM is in o.Result.
			c.client.Fenced(fl.session)
			return fmt.Errorf("%w: %v", fs.ErrFenced, o.Err)
		case o.Err != nil && ctx.Err() != nil:
			return o.Err
		case errors.Is(o.Err, fs.ErrAborted):
			c.noteRetry(fl, o.Err)
			_ = wait.Sleep(ctx)
		case !staged:
			err = c.failBlob(fl, a, o.Err)
		case o.Err != nil:
			return o.Err
		case o.Result.Err == fs.CodeOK:
			c.committed(fl, a, o.Result)
		case o.Result.Failed < len(a.ops):
			c.refused(fl, a, o.Result)
		case o.Result.Err == fs.CodeConflict:
			// A vote is void, or a node was added and more votes are needed. The leader's next event
			// brings the new list of nodes.
			c.noteRetry(fl, fmt.Errorf("too few votes count, the blob is staged anew: %w", fs.ErrConflict))
			_ = wait.SleepOr(ctx, fl.session.Over())
		case o.Result.Err == fs.CodeNoXattr:
			// Another client has removed the capabilities first. The leader will not add their
			// removal to the next attempt.
		default:
			err = c.refusedAsWhole(ctx, fl, o.Result.Err, &wait)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isFinal reports whether an error is about the request or its session, so that every later attempt
// would get it, too. Any other error may be the fault of one node, or may pass.
func isFinal(err error) bool {
	switch fs.CodeOf(err) {
	case fs.CodeFenced, fs.CodePermission, fs.CodeAccess, fs.CodeReadOnly, fs.CodeQuota, fs.CodeCrossDevice,
		fs.CodeNotExist, fs.CodeStale, fs.CodeInvalid, fs.CodeTooLarge, fs.CodeTooManyExtents, fs.CodeNotSupported:
		return true
	}
	return false
}

// refusedAsWhole handles a refusal that names no operation. It returns nil when the flush should
// try again.
func (c *committer) refusedAsWhole(ctx context.Context, fl *flush, code fs.Code, wait *retry.Backoff) error {
	err := fmt.Errorf("the flush was refused: %w", fs.FromCode(code))
	switch {
	case isFinal(err):
		return err
	case code == fs.CodeNoSpace:
		if again := c.awaitSpace(ctx, fl, err); !again {
			return c.giveUp(fl, err)
		}
	default:
		c.noteRetry(fl, err)
		_ = wait.Sleep(ctx)
	}
	return nil
}

// committed records the results of a committed attempt. For each part it stores the new attributes
// and removes the part from its inode in one step. A partly committed part stays in flight, and
// reads use all of its segments; the leader has the same bytes.
func (c *committer) committed(fl *flush, a *attempt, result *fs.TxResult) {
	if fl.lackedSpace {
		c.shortage.end()
	}
	if a.applied > 0 {
		c.journal.mu.Lock()
		fl.batch.Ops = nil
		c.journal.mu.Unlock()
		c.releaseUnnamed(fl)
	}
	if a.blob != nil && len(a.parts) > 1 { // small files that were written together are often read together
		c.cfg.BlobCache.Put(a.blob.ID, a.blob.Data)
	}
	attrs := make(map[*part]fs.Attr)
	for op, r := range result.Results {
		attrs[a.owners[op]] = r.Attr // the last operation on an inode has the newest attributes
	}
	for _, p := range a.parts {
		if !p.whole {
			p.n.Observe(attrs[p.part])
			p.committed = p.runs[len(p.runs)-1].End()
			continue
		}
		p.end(func() { p.n.observe(attrs[p.part]) })
		fl.parts = fl.parts[1:] // an attempt carries the first parts
	}
	// The journal's operations get their Versions only now. Without these, a late reply from before them
	// would look as new as they are.
	for _, r := range slices.Backward(result.Results[:a.applied]) {
		c.inodes.Observe(r.Attr)
		c.inodes.Observe(r.Replaced)
	}
}

// refused drops the operation or part that the leader has refused. The caller retries the rest of
// the flush.
func (c *committer) refused(fl *flush, a *attempt, result *fs.TxResult) {
	err := fs.FromCode(result.Err)
	if result.Failed < a.applied {
		c.dropOps(fl, err, a.ops[result.Failed])
		return
	}
	if errors.Is(err, fs.ErrTooManyExtents) && fl.divide(a) {
		return
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrStale // the file was removed, and the leader has deleted the inode
	}
	p := a.owners[result.Failed]
	c.log.Error("a write was refused and is lost", "ino", p.n.ino, "bytes", p.segs.Bytes(), "err", err)
	p.refused = true
	fl.failPart(p, err)
	c.dropNamesOfLostData(fl)
}

// failBlob handles a blob that cannot be stored. A journal flush drops the data of the blob, and
// the renames and links that depend on that data. Its other operations stay. Another flush fails.
func (c *committer) failBlob(fl *flush, a *attempt, err error) error {
	if fs.CodeOf(err) == fs.CodeNoSpace {
		err = c.giveUp(fl, err)
	}
	if err == nil || len(c.journal.opsOf(fl)) == 0 {
		return err
	}
	for _, p := range a.parts {
		if !p.inline {
			fl.failPart(p.part, err)
		}
	}
	c.dropNamesOfLostData(fl)
	return nil
}

// finish ends a flush. Its remaining parts and operations fail with err.
func (c *committer) finish(fl *flush, err error) {
	for _, p := range fl.parts {
		if err != errClosing {
			c.log.Error("a write is lost", "ino", p.n.ino, "bytes", p.segs.Bytes(), "err", err)
		}
		p.fail(err)
	}
	if ops := c.journal.opsOf(fl); len(ops) > 0 {
		fl.lost = err
		c.log.Error("changes of names and attributes are lost", "operations", len(ops), "err", err)
		if err != errClosing && !errors.Is(err, fs.ErrFenced) { // otherwise the later flushes fail, too
			c.dropOps(fl, err, ops...)
		} else {
			c.reportLostOps(ops, fl.batch.Inos, err)
			c.cache.Invalidate(fl.batch.Inos)
		}
	}
	if fl.batch != nil {
		c.removeFromJournal(fl)
	}
	if fl.retryErr != nil {
		c.retrying.Add(-1)
	}
	fl.parts, fl.after, fl.needs = nil, nil, nil // do not keep a chain of finished flushes in memory
	close(fl.done)
}

func (fl *flush) failPart(p *part, err error) {
	p.fail(err)
	fl.parts = slices.DeleteFunc(fl.parts, func(other *part) bool { return other == p })
}

// fail drops the data of a part, and records the late error.
func (p *part) fail(err error) {
	n := p.n
	p.end(func() {
		p.lost = err
		n.reportLoss(err, len(p.segs) > 0, p.authors)
		final := errors.Is(err, fs.ErrFenced) || errors.Is(err, fs.ErrClosed) || errors.Is(err, fs.ErrStale) ||
			n.gone || p.refused && len(p.segs) == 0
		if p.set != nil && !final {
			p.retryAttributes()
		}
	})
}

// retryAttributes queues again a chmod or chown that was sent together with data that is now lost. It
// skips fields that a later call has changed. It never retries timestamps, because they would make the
// file look up to date. The inode's mu is held.
func (p *part) retryAttributes() {
	n, again := p.n, *p.set
	again.Set &^= times
	for _, later := range n.inFlight[slices.Index(n.inFlight, p)+1:] {
		if later.set != nil {
			again.Set &^= later.set.Set
		}
	}
	if n.pending != nil {
		again.Set &^= n.pending.Set
	}
	if again.Set != 0 {
		if n.hasRightsOfOthers(p.rightsBy) {
			n.rightsBy = fs.Actor{} // the operation has the changes of two users
		} else {
			n.rightsBy = p.rightsBy
		}
		n.setPending(again)
		n.w.losses.AddAuthors(&n.authors, p.authors...)
	}
}

// end calls record and removes the part from its inode, in one step under the inode's mu.
func (p *part) end(record func()) {
	n := p.n
	n.mu.Lock()
	defer n.mu.Unlock()
	record()
	n.w.losses.ClearAuthors(&p.authors)
	n.inFlight = slices.DeleteFunc(n.inFlight, func(other *part) bool { return other == p })
	n.w.budget.Give(p.segs.Cost())
	n.updateTracked()
}

// noteRetry logs why fl is retried, and keeps the cause for callers that time out waiting for fl.
func (c *committer) noteRetry(fl *flush, cause error) {
	fl.mu.Lock()
	level := slog.LevelDebug
	if fl.retryErr == nil { // one warning for each flush is enough
		level = slog.LevelWarn
		c.retrying.Add(1)
	}
	fl.retryErr = cause
	fl.mu.Unlock()
	c.log.Log(c.life, level, "a flush fails and is tried again", "bytes", fl.bytes, "err", cause)
}

// IsRetrying reports whether a flush has failed, and is being tried again.
func (c *committer) IsRetrying() bool { return c.retrying.Load() > 0 }

// releaseUnnamed releases the leases on inodes that a committed flush has unlinked and that are not
// open here. The releases usually wait for the next regular keepalive. Otherwise SQLite, which
// removes a file in each transaction, would cause a keepalive each time. A revocation still gets
// its reply at once.
func (c *committer) releaseUnnamed(fl *flush) {
	for _, ino := range fl.batch.Unnamed {
		c.inodes.ifInUse(ino, (*Inode).markRemoved)
	}
	pins := c.client.Pins
	gone := slices.DeleteFunc(slices.Clone(fl.batch.Unnamed), pins.IsHeld)
	// A pin keeps the leader from freeing the file's space, and under limits a writer may need that
	// space.
	c.cache.Release(gone, !c.client.Nodes.Limited() && !slices.ContainsFunc(gone, pins.IsReported))
}
