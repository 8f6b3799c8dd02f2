package writeback

import (
	"context"
	"slices"
	"time"
)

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

func (q *journalJobs) deletesFiles() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.jobs, func(j *job) bool { return len(j.batch.Unnamed) > 0 })
}
