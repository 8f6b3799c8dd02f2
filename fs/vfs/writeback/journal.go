package writeback

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

// journalJobs are the jobs that commit the journal, one for each batch. See DESIGN.md, "The
// journal".
type journalJobs struct {
	mu     sync.Mutex
	jobs   []*job // the unfinished ones, in order; each is committed after the one before
	open   *job   // takes further operations; nil: none does
	closed *job   // takes no more, and is to be started; see startClosed
}

// openJob returns the job that takes the next operation; journal.mu is held.
func (w *Writer) openJob(s *session.Session) *job {
	q := &w.journal
	if q.open == nil {
		q.open = newJob(s)
		q.open.batch, q.open.born = new(journal.Batch), w.cfg.Now()
		if k := len(q.jobs); k > 0 {
			q.open.after = []*job{q.jobs[k-1]}
		}
		q.jobs = append(q.jobs, q.open)
	}
	return q.open
}

// close makes the next operation go into another job. The caller must call startClosed later.
func (q *journalJobs) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closeLocked()
}

func (q *journalJobs) closeLocked() {
	if q.open != nil {
		q.open, q.closed = nil, q.open
	}
}

func (q *journalJobs) takeClosed() (j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j, q.closed = q.closed, nil
	return j
}

// startClosed starts the job that was closed last. That also starts all earlier ones.
func (w *Writer) startClosed() {
	if j := w.journal.takeClosed(); j != nil {
		w.start(w.life, j)
	}
}

// StartCommit starts to commit the whole journal. It does not wait.
func (w *Writer) StartCommit() {
	if j := w.journal.current(); j != nil {
		w.start(w.life, j)
	}
}

// current returns the open job, or nil.
func (q *journalJobs) current() *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open
}

func (q *journalJobs) all() []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.jobs)
}

// oldest returns the first unfinished job if there are at least so many, and nil otherwise.
func (q *journalJobs) oldest(count int) *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) < count {
		return nil
	}
	return q.jobs[0]
}

// uncommittedInodes returns how many inodes the journal creates.
func (q *journalJobs) uncommittedInodes() (n uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range q.jobs {
		n += j.batch.Creates
	}
	return n
}

// awaitJournal waits while too much of the journal is unfinished.
func (w *Writer) awaitJournal(ctx context.Context) error {
	if j := w.journal.oldest(fs.JournalMax); j != nil {
		return w.whileFlowing(ctx, j.awaitDone)
	}
	return nil
}

// pendingJob returns the last job with an operation on an inode, or nil.
func (w *Writer) pendingJob(ino fs.Ino) *job {
	b := w.cache.Pending(ino)
	if b == nil {
		return nil
	}
	q := &w.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.IndexFunc(q.jobs, func(j *job) bool { return j.batch == b }); i >= 0 {
		return q.jobs[i]
	}
	return nil // it has just finished
}

// CommitJournal commits the journal up to the last operation on some inodes. An error says that it
// is not committed yet, or never will be.
func (w *Writer) CommitJournal(ctx context.Context, inos ...fs.Ino) error {
	var last []*job
	for _, ino := range inos {
		if j := w.pendingJob(ino); j != nil && !slices.Contains(last, j) {
			last = append(last, j)
		}
	}
	return w.commitJobs(ctx, last)
}

func (w *Writer) commitWholeJournal(ctx context.Context) error {
	return w.commitJobs(ctx, w.journal.all())
}

func (w *Writer) commitJobs(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		w.start(ctx, j)
		if err := w.whileFlowing(ctx, j.awaitDone); err != nil {
			return fmt.Errorf("commit the journal: %w", err)
		}
		if j.lost != nil {
			return fmt.Errorf("the journal is lost: %w", j.lost)
		}
	}
	return nil
}

// sealInTurn seals a job of the journal when the jobs before it have finished. Until then it can
// take more at no cost.
func (w *Writer) sealInTurn(j *job) {
	w.packMu.Lock()
	earlier := slices.Clone(j.after)
	w.packMu.Unlock()
	_ = awaitJobs(w.life, earlier) // if life has ended, the job fails later

	w.packMu.Lock()
	defer w.packMu.Unlock()
	w.journal.seal(j)
}

// seal makes a job take nothing more; packMu is held.
func (q *journalJobs) seal(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open == j {
		q.open = nil
	}
	j.sealed = true
}

// removeFromJournal is called when a job of the journal is committed or lost.
func (w *Writer) removeFromJournal(j *job) {
	q := &w.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	w.cache.EndBatch(j.batch)
	q.jobs = slices.DeleteFunc(q.jobs, func(other *job) bool { return other == j })
}

// dropOps drops operations of a sealed job: the leader refuses them, or they need data that is
// lost. The leader refuses one only if something has changed since, for example a quota.
func (w *Writer) dropOps(j *job, err error, ops ...fs.Op) {
	dropped, inos := j.batch.Drop(ops...)
	for _, op := range dropped {
		w.log.Error("an operation that was answered before is lost", "op", fmt.Sprintf("%T", op), "err", err)
	}
	w.loseOps(inos, err)
}

// loseOps is called when operations on some inodes will never be committed, although programs rely
// on them. fsync and close of these files report the error, and so does Sync.
func (w *Writer) loseOps(inos []fs.Ino, err error) {
	w.losses.set(err, inos...)
	for _, ino := range inos {
		w.ifInUse(ino, func(n *Inode) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.errs.set(err)
		})
	}
	w.cache.Invalidate(inos)
}

// releaseUnnamed releases the leases on inodes that a committed job has removed and that are not
// open here. The releases usually wait for the next regular keepalive. Otherwise SQLite, which
// removes a file in each transaction, would cause a keepalive each time. A revocation is still
// answered at once.
func (w *Writer) releaseUnnamed(j *job) {
	pins := w.client.Pins
	gone := slices.DeleteFunc(slices.Clone(j.batch.Unnamed), pins.IsHeld)
	// A pin keeps the leader from freeing the file's space, and with limits a writer may wait for
	// that.
	w.cache.Release(gone, !w.client.Nodes.Limited() && !slices.ContainsFunc(gone, pins.IsReported))
}
