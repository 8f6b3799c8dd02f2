package losses

import (
	"context"
	"errors"
	"slices"

	"dfs/fs/internal/ledger"
	"dfs/fs/lazycontext"
)

// Job identifies the programs that do one piece of work, such as a script with its commands. The front
// end chooses the numbers. 0 is no job.
type Job uint64

// ErrJob wraps no error of package fs, so programs get EIO whatever the cause of the loss was.
var ErrJob = errors.New("earlier changes by this process group are lost; the log of the mount names the files")

const jobKey lazycontext.Key = "job"

// WithJob returns the context for a request of a job.
func WithJob(ctx context.Context, job Job) context.Context {
	return context.WithValue(ctx, jobKey, job)
}

// JobOf returns the job of a request, or 0.
func JobOf(ctx context.Context) Job {
	job, _ := ctx.Value(jobKey).(Job)
	return job
}

// Authors are the jobs that have made some unsynced changes. The owner of the changes guards the list.
// While a job is in any list, a crash counts as a loss for it.
type Authors []Job

// author is a job that has unsynced changes, or has lost some and was not told.
type author struct {
	*ledger.Job
	lists  int  // how many Authors contain it
	warned bool // ForRequest has failed a minor change since the last loss
}

// author finds or adds the entry of a job; mu is held.
func (t *Table) author(job Job) *author {
	a := t.authors[job]
	if a == nil {
		a = &author{Job: t.ledger.Jobs.Reserve()}
		a.Unsynced.Store(false)
		a.Lost.Store(false)
		t.ledger.Jobs.Publish(a.Job, uint64(job))
		t.authors[job] = a
	}
	return a
}

// count changes the number of lists with a job, and removes an entry that says nothing; mu is held.
func (t *Table) count(job Job, change int) {
	a := t.author(job)
	a.lists += change
	if a.Unsynced.Store(a.lists > 0); a.lists == 0 && !a.Lost.Load() {
		delete(t.authors, job)
		t.ledger.Jobs.Remove(a.Job)
	}
}

// AddAuthors is called before changes are acknowledged.
func (t *Table) AddAuthors(list *Authors, jobs ...Job) {
	for _, job := range jobs {
		if job != 0 && !slices.Contains(*list, job) {
			*list = append(*list, job)
			t.mu.Lock()
			t.count(job, +1)
			t.mu.Unlock()
		}
	}
}

// ClearAuthors is called when the changes are committed, or after Record.
func (t *Table) ClearAuthors(list *Authors) {
	for _, job := range *list {
		t.mu.Lock()
		t.count(job, -1)
		t.mu.Unlock()
	}
	*list = nil
}

// ForJob returns ErrJob, once, if changes of a job are lost.
func (t *Table) ForJob(job Job) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.authors[job]; a == nil || !a.Lost.Swap(false) {
		return nil
	}
	t.count(job, 0)
	return ErrJob
}

const minorKey lazycontext.Key = "minor change"

// AsMinor marks a request whose error many programs only warn of, as mv does if it cannot set a
// file's times.
func AsMinor(ctx context.Context) context.Context { return context.WithValue(ctx, minorKey, true) }

// ForRequest is ForJob for the job of a request. Programs often ignore the error of a minor change,
// such as chmod. So the first minor change after a loss fails, but does not clear the error.
func (t *Table) ForRequest(ctx context.Context) error {
	if ctx.Value(minorKey) == nil {
		return t.ForJob(JobOf(ctx))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.authors[JobOf(ctx)]; a != nil && a.Lost.Load() && !a.warned {
		a.warned = true
		return ErrJob
	}
	return nil
}

// UntoldJobs returns the jobs for which ForJob would fail.
func (t *Table) UntoldJobs() (jobs []Job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for job, a := range t.authors {
		if a.Lost.Load() {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func (t *Table) inheritAuthors() {
	for _, old := range t.ledger.Jobs.Inherited() {
		if old.Unsynced.Load() || old.Lost.Load() {
			t.author(Job(old.ID)).Lost.Store(true)
		}
		t.ledger.Jobs.Remove(old)
	}
}
