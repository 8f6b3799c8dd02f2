package vfs

import (
	"context"
	"sync/atomic"

	"dfs/fs"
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
