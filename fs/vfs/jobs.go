package vfs

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
)

// Job identifies the programs that do one piece of work, such as a process group. It is not 0. If
// changes of a job are lost, its next change or fsync fails with ErrJobLost, whichever file that is about.
type Job = losses.Job

// ErrJobLost says that earlier changes of the caller's Job are lost. The call has changed nothing.
var ErrJobLost = losses.ErrJob

// WithJob returns the context for a request of a job.
func WithJob(ctx context.Context, job Job) context.Context { return losses.WithJob(ctx, job) }

// ForgetJobs drops the errors that wait for jobs which have ended, because later jobs may get their numbers.
func (f *FS) ForgetJobs(hasEnded func(Job) bool) {
	for _, job := range f.writer.Losses().UntoldJobs() {
		if hasEnded(job) {
			_ = f.writer.Losses().ForJob(job) // no program is left to get it
		}
	}
}

// orJobError returns the error for an fsync. One that reports the end of a session also counts for its
// job. Other errors do not, because programs may simply try again after them.
func (e *engine) orJobError(ctx context.Context, err error) error {
	if err == nil {
		return e.writer.JobError(ctx)
	}
	if errors.Is(err, fs.ErrFenced) {
		return errors.Join(err, e.writer.Losses().ForJob(losses.JobOf(ctx)))
	}
	return err
}
