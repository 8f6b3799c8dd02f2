package writeback

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

// journalJobs are the jobs that commit the journal, one for each batch. See DESIGN.md, "The
// journal".
type journalJobs struct {
	mu     sync.Mutex
	jobs   []*job // the unfinished ones, in order; each is committed after the one before
	open   *job   // accepts operations; may be nil
	closed *job   // accepts no more, and waits to be started; see startClosed
}

// openJob returns the job that takes the next operation; journal.mu is held.
func (sh *shared) openJob(s *session.Session) *job {
	q := &sh.journal
	if q.open == nil {
		q.open = newJob(s)
		q.open.batch, q.open.openedAt, q.open.madeBy = new(journal.Batch), sh.cfg.Now(), map[fs.Op]losses.Job{}
		if k := len(q.jobs); k > 0 {
			q.open.after = []*job{q.jobs[k-1]}
		}
		q.jobs = append(q.jobs, q.open)
	}
	return q.open
}

// close sends later operations to a new job. The caller must call startClosed later.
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
func (f *flusher) startClosed() {
	if j := f.journal.takeClosed(); j != nil {
		f.start(f.life, j)
	}
}

// StartCommit starts to commit the whole journal. It does not wait.
func (f *flusher) StartCommit() {
	if j := f.journal.current(); j != nil {
		f.start(f.life, j)
	}
}

func (q *journalJobs) current() *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open
}

// opsOf returns the operations of a job that are neither committed nor dropped.
func (q *journalJobs) opsOf(j *job) []fs.Op {
	if j.batch == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return j.batch.Ops
}

func (q *journalJobs) all() []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.jobs)
}

// oldest returns the first unfinished job if there are at least count, and nil otherwise.
func (q *journalJobs) oldest(count int) *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) < count {
		return nil
	}
	return q.jobs[0]
}

func (q *journalJobs) uncommittedInodes() (n uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range q.jobs {
		n += j.batch.Creates
	}
	return n
}

// awaitJournal waits while fs.JournalMax jobs are unfinished.
func (f *flusher) awaitJournal(ctx context.Context) error {
	if j := f.journal.oldest(fs.JournalMax); j != nil {
		return f.waitWithProgress(ctx, j.awaitDone)
	}
	return nil
}

// pendingJob returns the last job with an operation on an inode, or nil.
func (sh *shared) pendingJob(ino fs.Ino) *job {
	b := sh.cache.Pending(ino)
	if b == nil {
		return nil
	}
	q := &sh.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.IndexFunc(q.jobs, func(j *job) bool { return j.batch == b }); i >= 0 {
		return q.jobs[i]
	}
	return nil // it has just finished
}

// CommitJournal commits the journal up to the last operation on inos. An error means that this
// operation is not committed yet, or is lost.
func (f *flusher) CommitJournal(ctx context.Context, inos ...fs.Ino) error {
	var last []*job
	for _, ino := range inos {
		if j := f.pendingJob(ino); j != nil && !slices.Contains(last, j) {
			last = append(last, j)
		}
	}
	return f.commitJobs(ctx, last)
}

func (f *flusher) commitWholeJournal(ctx context.Context) error {
	return f.commitJobs(ctx, f.journal.all())
}

func (f *flusher) commitJobs(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		f.start(ctx, j)
		if err := f.waitWithProgress(ctx, j.awaitDone); err != nil {
			return fmt.Errorf("commit the journal: %w", err)
		}
		if j.lost != nil {
			return fmt.Errorf("the journal is lost: %w", j.lost)
		}
	}
	return nil
}

// sealAfterEarlier seals a journal job once the jobs before it have finished. It could not be
// committed sooner, so it accepts operations until then.
func (f *flusher) sealAfterEarlier(j *job) {
	f.packMu.Lock()
	earlier := slices.Clone(j.after)
	f.packMu.Unlock()
	_ = j.waitFor(f.life, earlier) // if life has ended, the job fails later

	f.packMu.Lock()
	defer f.packMu.Unlock()
	f.journal.seal(j)
}

// seal closes a job to further operations and data; packMu is held.
func (q *journalJobs) seal(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open == j {
		q.open = nil
	}
	j.sealed = true
}

// removeFromJournal is called when a journal job is committed or lost.
func (sh *shared) removeFromJournal(j *job) {
	q := &sh.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	sh.cache.EndBatch(j.batch)
	sh.losses.ClearAuthors(&j.authors)
	q.jobs = slices.DeleteFunc(q.jobs, func(other *job) bool { return other == j })
}

// authorsOf returns who has made some operations of unfinished jobs.
func (q *journalJobs) authorsOf(ops []fs.Op) (by losses.Authors) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range q.jobs {
		for _, op := range ops {
			if author, ok := j.madeBy[op]; ok && !slices.Contains(by, author) {
				by = append(by, author)
			}
		}
	}
	return by
}
