package vfs

import (
	"context"
	"errors"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/session"
)

// Queue is where the requests of programs wait before the front end serves them: for FUSE, in the
// kernel. Requests have rising numbers.
type Queue interface {
	// Drain has the front end begin to serve all requests that wait, and returns the number of the
	// newest request so far. It waits for none of them.
	Drain() uint64
	// AwaitReleases returns when Handle.Release has been called for all handles of a file that
	// programs have closed before, or with the error of ctx.
	AwaitReleases(ctx context.Context, ino fs.Ino) error
}

// SetQueue sets the queue of the front end. It is called before the front end serves requests.
func (f *FS) SetQueue(q Queue) { f.queue.set.Store(&q) }

// Origin is the session under which a request began. After that session has ended the request
// changes nothing, and fails with ErrFenced. If the session had file locks, it reads nothing
// either.
type Origin = session.Origin

// OriginOf returns the origin of the request with a number in the Queue.
func (f *FS) OriginOf(request uint64) *Origin { return f.client.Origins.Of(request) }

// WithOrigin returns the context for all calls that serve one request. With another context, each
// call is a request of its own.
func WithOrigin(ctx context.Context, o *Origin) context.Context { return session.WithOrigin(ctx, o) }

// optionalQueue is the front end's Queue. If it has none, no request ever waits.
type optionalQueue struct{ set atomic.Pointer[Queue] }

func (o *optionalQueue) Drain() uint64 {
	if q := o.set.Load(); q != nil {
		return (*q).Drain()
	}
	return 0
}

func (o *optionalQueue) AwaitReleases(ctx context.Context, ino fs.Ino) error {
	if q := o.set.Load(); q != nil {
		return (*q).AwaitReleases(ctx, ino)
	}
	return nil
}

// Job identifies the programs that do one piece of work, such as a process group. It is not 0. If
// changes of a job are lost, all its changes fail with ErrJobLost for ten seconds from the first
// such error, and so does its next fsync, whichever files these are about.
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

// WithActor returns the context for a request whose changes the trash and the audit log ascribe to somebody.
func WithActor(ctx context.Context, by fs.Actor) context.Context { return session.WithActor(ctx, by) }
