package vfs

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
)

// Job identifies the programs that do one piece of work, such as a process group. It is not 0. If
// changes of a job are lost, all its changes fail with ErrJobLost for ten seconds from the first
// such error, and so does its next fsync, whichever files these are about. Refused stores to a
// mapping count only if the job closes the file before an fsync has reported them.
type Job = losses.Job

// ErrJobLost says that earlier changes of the caller's Job are lost. The call has changed nothing.
var ErrJobLost = losses.ErrJob

// WithJob returns the context for a request of a job.
func WithJob(ctx context.Context, job Job) context.Context { return losses.WithJob(ctx, job) }

// AsMinor returns ctx.
//
// Deprecated: No failed change clears the error of a Job.
func AsMinor(ctx context.Context) context.Context { return ctx }

// ForgetJobs drops the errors that wait for jobs which have ended, because later jobs may get their
// numbers. hasEnded must not call f.
func (f *FS) ForgetJobs(hasEnded func(Job) bool) { f.writer.Losses().ForgetJobs(hasEnded) }

// orJobError returns the error for an fsync. One that reports the end of a session also counts for
// its job. Other errors do not, because programs may simply try again after them.
func (e *engine) orJobError(ctx context.Context, err error) error {
	if err == nil {
		return e.writer.JobFsyncError(ctx)
	}
	if errors.Is(err, fs.ErrFenced) {
		return errors.Join(err, e.writer.Losses().ForJobFsync(losses.JobOf(ctx)))
	}
	return err
}
