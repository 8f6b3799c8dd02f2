package losses

import (
	"context"
	"errors"
	"slices"
	"time"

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

// author is a job that has unsynced changes, or must still get errors for a loss.
type author struct {
	*ledger.Job
	lists int // how many Authors contain it
}

// author finds or adds the entry of a job; mu is held.
func (t *Table) author(job Job) *author {
	a := t.authors[job]
	if a == nil {
		a = &author{Job: t.ledger.Jobs.Reserve()}
		a.Unsynced.Store(false)
		a.Lost.Store(0)
		t.ledger.Jobs.Publish(a.Job, uint64(job))
		t.authors[job] = a
	}
	return a
}

// count changes the number of lists with a job, and removes an entry that says nothing; mu is held.
func (t *Table) count(job Job, change int) {
	a := t.author(job)
	a.lists += change
	if a.Unsynced.Store(a.lists > 0); a.lists == 0 && a.Lost.Load() == 0 {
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

// RemoveAuthor is called when a job has been told that its changes in a list are not durable.
func (t *Table) RemoveAuthor(list *Authors, job Job) {
	if i := slices.Index(*list, job); i >= 0 {
		*list = slices.Delete(*list, i, i+1)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.count(job, -1)
	}
}

// Blame makes the changes of jobs fail, for a loss that was recorded without them.
func (t *Table) Blame(jobs Authors) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.blame(jobs)
}

func (t *Table) blame(jobs Authors) {
	for _, job := range jobs {
		if job != 0 {
			t.author(job).Lost.Store(untold)
		}
	}
}

// FailFor is for how long all changes of a job fail, from the first report of its loss. One error is
// not enough: cp -f tries again, and Python ignores that it cannot cache a module. But a server
// must be able to go on without a restart.
const FailFor = 10 * time.Second

// The bits of ledger.Job.Lost. Those from tickShift on have the time of the first report.
const (
	untold       = 1 << iota // no call has reported the loss; no other bit is set
	failsFsync               // the next fsync fails
	failsChanges             // changes fail, unless FailFor has passed
	tickShift    = iota

	tick = 10 * time.Millisecond
)

// ForChange returns ErrJob if a job has lost changes, until FailFor after the first report.
func (t *Table) ForChange(job Job) error { return t.report(job, failsChanges, 0) }

// ForJobFsync returns ErrJob for the first fsync of a job after its loss, however late that comes.
func (t *Table) ForJobFsync(job Job) error { return t.report(job, failsFsync, failsFsync) }

// report returns ErrJob if a job has the bit fails. It then removes the bit clears.
func (t *Table) report(job Job, fails, clears uint32) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.authors[job]
	if a == nil || a.Lost.Load() == 0 {
		return nil
	}
	state, now := a.Lost.Load(), uint32(t.clock()/tick)<<tickShift
	if state == untold {
		state = now | failsFsync | failsChanges
	}
	toldAt := state >> tickShift << tickShift
	if time.Duration((now-toldAt)>>tickShift)*tick > FailFor { // also right if the ticks have wrapped
		state &^= failsChanges
	}
	if state&fails != 0 {
		state, err = state&^clears, ErrJob
	}
	if state == toldAt {
		state = 0
	}
	a.Lost.Store(state)
	t.count(job, 0)
	return err
}

// ForgetJobs drops the errors of the jobs that have ended. hasEnded must not use the table.
func (t *Table) ForgetJobs(hasEnded func(Job) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for job, a := range t.authors {
		if a.Lost.Load() != 0 && hasEnded(job) {
			a.Lost.Store(0)
			t.count(job, 0)
		}
	}
}

func (t *Table) inheritAuthors() {
	for _, old := range t.ledger.Jobs.Inherited() {
		state := old.Lost.Load()
		if old.Unsynced.Load() {
			state = untold
		}
		if state != 0 {
			t.author(Job(old.ID)).Lost.Store(state)
		}
		t.ledger.Jobs.Remove(old)
	}
}
