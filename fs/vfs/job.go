package vfs

import (
	"context"

	"dfs/fs/vfs/session"
)

// Job identifies the programs that do one piece of work. One that makes many changes gives way to the
// fsyncs of others.
type Job = session.Job

// WithJob returns the context for a request of a job.
func WithJob(ctx context.Context, job Job) context.Context { return session.WithJob(ctx, job) }
