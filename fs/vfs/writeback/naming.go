package writeback

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/journal"
)

// If a program writes a file and then renames or links it, no crash may leave the new name with
// incomplete data. So the operation is committed with the file's data or after it, and is dropped
// if the data is lost.

// Data is unflushed data that must be durable before an operation.
type Data []*part

// PrepareName is called before a rename or link of a file. It returns the file's unflushed data,
// for DoAfter. If no space is reserved for the data, it waits for the flush instead, so that a lack
// of space fails the operation. It also fails, once, if the file has lost data unnoticed.
func (w *Writer) PrepareName(ctx context.Context, ino fs.Ino) (needs Data, err error) {
	if err := w.awaitDelivery(ctx); err != nil { // the backlog may have the data
		return nil, err
	}
	w.ifInUse(ino, func(n *Inode) {
		if n.IsUnflushed() {
			needs, err = n.prepareName(ctx)
		}
	})
	if lost := w.losses.ForRename(ino); lost != nil {
		err = fmt.Errorf("earlier writes to inode %d are lost: %w", ino, lost)
	}
	return needs, err
}

// checkMoved returns an error if a rename would move a file that has lost data. PrepareName has
// checked that, but a lost operation may have left a different file under the name since then.
func (w *Writer) checkMoved(ctx context.Context, ops []fs.Op) (lost error) {
	check := func(dir fs.Ino, name string) {
		if lost == nil && w.AnyIncomplete() {
			a, _, _ := w.client.Lookup(ctx, dir, name) // the rename itself reports an error
			lost = w.losses.ForRename(a.Ino)
		}
	}
	for _, op := range slices.Backward(ops) {
		if op, ok := op.(*fs.Rename); ok {
			if check(op.Parent, op.Name); op.Flags&fs.RenameExchange != 0 {
				check(op.NewParent, op.NewName)
			}
			break // an earlier rename only moves the target aside
		}
	}
	return lost
}

// DrainWhole is DrainAll before the file gets a name. Like PrepareName, it also fails once for an earlier loss.
func (n *Inode) DrainWhole(ctx context.Context) error {
	err := n.DrainAll(ctx)
	return cmp.Or(n.w.losses.ForRename(n.ino), err)
}

func (n *Inode) prepareName(ctx context.Context) (Data, error) {
	w := n.w
	if !w.mayJournal() || w.client.Nodes.Tight() || n.hasUnreserved() {
		return nil, n.Flush(ctx)
	}
	defer w.startClosed()
	if needs := n.packIntoOpenFlush(); needs != nil {
		return needs, nil
	}
	p := packer{f: w.flusher, keepJournalOpen: true}
	needs := p.launch([]*Inode{n}, takeAll)
	if slices.ContainsFunc(needs, func(p *part) bool { return p.flush.batch == nil }) {
		w.closeFlushBeforeName()
	}
	return needs, nil
}

// packIntoOpenFlush packs all dirty data of a file into the open journal flush. It returns nil if
// the data exceeds one blob, or if earlier data is in flight and must be committed first.
func (n *Inode) packIntoOpenFlush() Data {
	w := n.w
	w.packMu.Lock()
	defer w.packMu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	bytes, blobSize := n.dirty.Bytes(), int64(w.cfg.BlobSize)
	if len(n.inFlight) > 0 || n.gone || !n.isDirty() || bytes > blobSize {
		return nil
	}
	q, storage := &w.journal, n.blobStorage()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open != nil && (!q.open.acceptsData(bytes, blobSize) || q.open.bytes > 0 && q.open.storage != storage) {
		q.closeLocked()
	}
	fl := w.openFlush(w.client.Session())
	fl.storage = storage
	n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
	return slices.Clone(n.inFlight)
}

// closeFlushBeforeName closes the open journal flush before an operation that depends on data in
// other flushes. If the open flush is started, some of that data may be ordered after it. If it
// depends on no data so far, its operations should not wait for this data.
func (f *flusher) closeFlushBeforeName() {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	q := &f.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if fl := q.open; fl != nil && (fl.started || len(fl.needs) == 0) {
		q.closeLocked()
	}
}

// dropNamesOfLostData drops the renames and links of a sealed flush whose file has lost its data. A
// file that such a rename would have replaced stays.
func (c *committer) dropNamesOfLostData(fl *flush) {
	var inos []fs.Ino
	var cause error
	for _, p := range fl.needs {
		if lost := p.lossCause(); lost != nil {
			inos, cause = append(inos, p.n.ino), lost
		}
	}
	if cause == nil {
		return
	}
	c.journal.mu.Lock()
	ops := fl.batch.Naming(inos...)
	c.journal.mu.Unlock()
	if len(ops) > 0 {
		c.dropOps(fl, cause, ops...)
	}
}

// dropOps drops operations of a sealed flush that cannot be committed, and the later ones that rely
// on them.
func (c *committer) dropOps(fl *flush, err error, ops ...fs.Op) {
	q := &c.journal
	q.mu.Lock()
	var batches []*journal.Batch
	for _, later := range q.flushes[slices.Index(q.flushes, fl):] {
		batches = append(batches, later.batch)
	}
	dropped, inos := journal.Drop(batches, ops...)
	c.cache.Invalidate(inos) // before the next operation can rely on them
	q.mu.Unlock()
	c.cache.DropFromKernel(inos) // the release of a lease would do that only after the file's flush
	for _, op := range dropped {
		c.log.Error("an operation that was answered before is lost", "op", fmt.Sprintf("%T", op), "err", err)
	}
	c.reportLostOps(dropped, inos, err)
}

// reportLostOps records that acknowledged operations will never be committed. inos are all inodes that
// they change.
func (c *committer) reportLostOps(ops []fs.Op, inos []fs.Ino, err error) {
	kinds, entries := kindsOfLoss(ops), c.journal.entriesOf(ops, c.journal.all()...)
	c.keep(err, entries)
	for _, ino := range inos {
		if c.inodes.dropped.remove(ino) { // it has its name again, but not its last writes
			kinds[ino] = losses.OfData
		}
		n := c.inodes.Use(ino) // its release removes an entry that has no reader
		c.losses.Record(ino, kinds[ino], err)
		n.Release()
	}
	c.redo.Remove(entries...)
}

// kindsOfLoss returns what inodes lose with some operations. For all others, that is losses.OfName.
func kindsOfLoss(ops []fs.Op) map[fs.Ino]losses.Kind {
	kinds := map[fs.Ino]losses.Kind{}
	for _, op := range ops {
		e := op.Effects()
		for _, name := range e.Names {
			kinds[name.Dir] = losses.OfMetadata
		}
		if len(e.Names) == 0 {
			for _, ino := range e.Changes {
				kinds[ino] = max(kinds[ino], kindOfLoss(ino == e.Data))
			}
		}
	}
	for _, op := range ops {
		delete(kinds, op.Effects().Creates) // no program can open it later
	}
	return kinds
}
