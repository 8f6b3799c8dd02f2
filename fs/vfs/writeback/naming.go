package writeback

import (
	"context"
	"slices"

	"dfs/fs"
)

// A name never shows a part of a file that was written before it got that name, whatever crashes.
// So a rename or a link is committed together with the file's data, or after it. If the data is
// lost, the name is not changed.

// Data is unflushed data that an operation depends on.
type Data []*part

// PrepareName is called before an operation that gives a file a name. It returns the unflushed data
// of the file, for DoAfter. If no space is reserved for the data, it waits for the flush, so that
// the operation fails when there is none.
func (w *Writer) PrepareName(ctx context.Context, ino fs.Ino) (needs Data, err error) {
	w.ifInUse(ino, func(n *Inode) {
		if n.IsUnflushed() {
			needs, err = n.prepareName(ctx)
		}
	})
	return needs, err
}

func (n *Inode) prepareName(ctx context.Context) (Data, error) {
	w := n.w
	if !w.mayJournal() || w.client.Nodes.Tight() || n.unreserved.Load() {
		err := n.Flush(ctx)
		if err == nil {
			n.unreserved.Store(false)
		}
		return nil, err
	}
	defer w.startClosed()
	if needs := n.packIntoOpenJob(); needs != nil {
		return needs, nil
	}
	p := packer{f: w.flusher, keepJournalOpen: true}
	needs := p.launch([]*Inode{n}, takeAll)
	if slices.ContainsFunc(needs, func(p *part) bool { return p.job.batch == nil }) {
		w.closeJobBeforeName()
	}
	return needs, nil
}

// packIntoOpenJob puts all unflushed data of a file into the job that takes the next operation. It
// returns nil if that is too much, or if a part of the data is being flushed already and has to
// come first.
func (n *Inode) packIntoOpenJob() Data {
	w := n.w
	w.packMu.Lock()
	defer w.packMu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	bytes, blobSize := n.dirty.Bytes(), int64(w.cfg.BlobSize)
	if len(n.inFlight) > 0 || n.gone || !n.isDirty() || bytes > blobSize {
		return nil
	}
	q := &w.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open != nil && !q.open.acceptsData(bytes, blobSize) {
		q.closeLocked()
	}
	j := w.openJob(w.client.Session())
	n.moveDirtyToJobs(takeAll, func(int64, uint64) (*job, bool) { return j, false })
	return slices.Clone(n.inFlight)
}

// closeJobBeforeName is called before an operation that needs the data of other jobs. If the open
// job has been started, some of that data may have to come after it. And operations that need no
// data do not have to wait for it.
func (f *flusher) closeJobBeforeName() {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	q := &f.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if j := q.open; j != nil && (j.started || len(j.needs) == 0) {
		q.closeLocked()
	}
}

// dropNamesOfLostData drops the operations of a sealed job that would give a name to a file whose
// data is lost. If the name was to replace another file, that file stays.
func (c *committer) dropNamesOfLostData(j *job) {
	var inos []fs.Ino
	var cause error
	for _, p := range j.needs {
		if lost := p.lossCause(); lost != nil {
			inos, cause = append(inos, p.n.ino), lost
		}
	}
	if cause == nil {
		return
	}
	if ops := j.batch.Naming(inos...); len(ops) > 0 {
		c.dropOps(j, cause, ops...)
	}
}
