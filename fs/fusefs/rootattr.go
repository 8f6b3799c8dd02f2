package fusefs

import (
	"context"
	"sync/atomic"
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// rootPoll is how often a pending request about the root checks whether the cluster is unreachable.
const rootPoll = 100 * time.Millisecond

// root caches the attributes of the root directory, so that the status files can be read while the
// cluster is unreachable. On the way to them, the kernel asks for the attributes of the root each
// time, and for its ACL if the caller is not its owner. If the ACL is not cached, the answer is
// that there is none. That is safe: only the status files can be reached then.
type root struct {
	last atomic.Pointer[fs.Attr]
	gone func() bool // reports whether the cluster is unreachable
}

// getattr returns the attributes of an inode. If the cluster is unreachable, those of the root come
// from the cache.
func (f *front) getattr(r *request) (a fs.Attr, valid time.Duration, err error) {
	gaveUp := f.ask(r, func(ctx context.Context) error {
		a, valid, err = f.fs.GetattrFor(ctx, r.ino())
		return err
	})
	switch {
	case gaveUp:
		return *f.root.last.Load(), 0, nil
	case err == nil && r.in.NodeId == fuse.FUSE_ROOT_ID:
		f.root.last.Store(&a)
	}
	return a, valid, err
}

// ask runs a call to the cluster. If the call is about the root, and the cluster becomes
// unreachable, ask cancels the call and returns true: the caller must answer from the cache. Calls
// about other inodes are not cancelled.
func (f *front) ask(r *request, question func(context.Context) error) (gaveUp bool) {
	if r.in.NodeId != fuse.FUSE_ROOT_ID {
		_ = question(r) // question has stored its error
		return false
	}
	ctx, cancel := context.WithCancel(r)
	defer cancel()
	timer := time.AfterFunc(rootPoll, func() { f.root.checkCluster(ctx, cancel) })
	defer timer.Stop()
	if question(ctx) == nil {
		return false
	}
	return f.root.last.Load() != nil && r.Err() == nil && f.root.gone() && r.origin.MayRead() == nil
}

// checkCluster calls giveUp if the cluster is unreachable. Otherwise it checks again later, until
// ctx ends. It may run once more after that, which has no effect.
func (o *root) checkCluster(ctx context.Context, giveUp func()) {
	if ctx.Err() != nil {
		return
	}
	if o.last.Load() != nil && o.gone() {
		giveUp()
		return
	}
	time.AfterFunc(rootPoll, func() { o.checkCluster(ctx, giveUp) })
}
