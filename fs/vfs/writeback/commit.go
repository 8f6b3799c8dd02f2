package writeback

import (
	"errors"
	"slices"
	"sync/atomic"

	"dfs/fs"
)

// committer commits flushes. For each attempt it builds a transaction (build.go), sends it
// (send.go), repeats it if it must (retry.go), and records the outcome (this file).
type committer struct {
	*shared
	inodes *inodeTable
	stages chan struct{} // a token for each blob that is being stored
	batch  chan struct{} // one token; see commitPaced
	// rescueFlush is called before a flush gives up for lack of space, and rescueRefused before it
	// drops what the leader has refused.
	rescueFlush, rescueRefused func(fl *flush, cause error)
	// mayDrop reports whether a flush that the cluster has no room for can be saved.
	mayDrop func(*flush) bool

	retrying atomic.Int32  // how many unfinished flushes have failed and were tried again
	ticks    atomic.Uint64 // Writer.Progress raises it while there are such flushes, and Steps for each step
}

// recordCommit records the results of a committed attempt. For each part it stores the new attributes
// and removes the part from its inode in one step. A partly committed part stays in flight, and
// reads use all of its segments; the leader has the same bytes.
func (c *committer) recordCommit(fl *flush, a *attempt, result *fs.TxResult) {
	if fl.lackedSpace {
		c.fullness.end()
	}
	c.redo.Observe(a.ops, result.Results)
	// The journal's operations get their Versions only now. Without these, a late reply from before
	// them would look as new as they are, and the next entry of the redo log would get an old base.
	for _, r := range slices.Backward(result.Results[:a.applied]) {
		c.inodes.Observe(r.Attr)
		c.inodes.Observe(r.Replaced)
	}
	if a.applied > 0 {
		c.redo.Committed(a.entries...) // before releaseUnnamed: the log has entries only under their leases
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
}

// dropRefused drops the operation or part that the leader has refused. The caller retries the rest of
// the flush.
func (c *committer) dropRefused(fl *flush, a *attempt, result *fs.TxResult) {
	err := fs.FromCode(result.Err)
	if result.Failed < a.applied {
		c.dropOps(fl, err, a.ops[result.Failed])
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
		if c.postpones(err, p.entries...) {
			p.entries = nil
			p.end(func() { c.cache.Kernel().DropAttr(p.n.ino) })
			continue
		}
		if err != errClosing {
			c.log.Error("a write is lost", "ino", p.n.ino, "bytes", p.segs.Bytes(), "err", err)
		}
		p.fail(err)
	}
	if ops := c.journal.opsOf(fl); len(ops) > 0 && c.postpones(err, c.journal.entriesOf(ops, fl)...) {
		c.cache.Invalidate(fl.batch.Inos)
	} else if len(ops) > 0 {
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
	p.keepChanges(err)
	p.end(func() {
		p.lost = err
		n.reportLoss(err, len(p.segs) > 0)
		isLost := errors.Is(err, fs.ErrFenced) || errors.Is(err, fs.ErrClosed) || errors.Is(err, fs.ErrStale) ||
			n.gone || p.refused && len(p.segs) == 0
		if p.set != nil && !isLost {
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
	}
}

// end calls record and removes the part from its inode, in one step under the inode's mu.
func (p *part) end(record func()) {
	n := p.n
	n.mu.Lock()
	defer n.mu.Unlock()
	record()
	n.w.redo.Remove(p.entries...)
	n.inFlight = slices.DeleteFunc(n.inFlight, func(other *part) bool { return other == p })
	n.w.budget.Give(p.segs.Cost())
	n.updateTracked()
}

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
