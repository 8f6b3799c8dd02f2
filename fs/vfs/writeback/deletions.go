package writeback

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// CommitDeletions implements client.Hooks.CommitDeletions. It also commits buffered chown calls,
// because they reduce the old owner's quota usage. It returns no error: the mount retries a failed
// flush, or reports its data as lost.
func (w *Writer) CommitDeletions(ctx context.Context) {
	flushes := w.journal.all()
	for _, fl := range flushes {
		w.start(ctx, fl)
	}
	err := awaitFlushes(ctx, flushes) // without a time-out, because the leader relies on it
	var chowned []*Inode
	for _, n := range w.dirty.all() {
		err = cmp.Or(err, w.FlushIfDeleted(ctx, n.ino))
		if n.hasUnflushedChown() {
			chowned = append(chowned, n)
		}
	}
	if err == nil && len(chowned) > 0 && w.client.Nodes.Limited() {
		_, err = w.awaitWithProgress(ctx, w.launchFor(ctx, chowned...))
	}
	if err != nil {
		w.log.Debug("not all deletions are committed", "err", err)
	}
}

// showDeletionsWait bounds ShowDeletions, because statfs must also work while nothing can be flushed.
const showDeletionsWait = time.Second

// ShowDeletions commits the journal if it deletes a file. It is called before statfs. Otherwise a
// program that deletes files until enough space is free would delete far too many.
func (w *Writer) ShowDeletions(ctx context.Context) {
	if w.journal.deletesFiles() {
		ctx, cancel := context.WithTimeout(ctx, showDeletionsWait)
		defer cancel()
		w.CommitDeletions(ctx)
	}
}

func (q *journalFlushes) deletesFiles() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.flushes, func(fl *flush) bool { return len(fl.batch.Unnamed) > 0 })
}
