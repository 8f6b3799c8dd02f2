package session

import (
	"context"

	"dfs/fs/lazycontext"
)

// Job identifies the programs that do one piece of work, such as a script with its commands. The
// front end chooses the numbers. 0 is no job.
type Job uint64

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
