package fusefs

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// rootPoll is how often a pending request about the root checks whether the cluster is unreachable.
const rootPoll = 100 * time.Millisecond

// rootCache keeps the attributes of the root directory, so that the status files can be read while the
// cluster is unreachable. On the way to them, the kernel asks for the attributes of the root each
// time, and for its ACL if the caller is not its owner. A call that passes the kernel's check then
// waits for the cluster, and may succeed. So the last known ACL counts, too.
type rootCache struct {
	last atomic.Pointer[fs.Attr]
	acl  atomic.Pointer[[]byte] // the last known access ACL; nil: none
	gone func() bool            // reports whether the cluster is unreachable

	mu       sync.Mutex
	recorded ledger.Root
}

// getattr returns the attributes of an inode. If the cluster is unreachable, those of the root come
// from the cache.
func (o *rootCache) getattr(r *protocol.Request) (a fs.Attr, valid time.Duration, err error) {
	gaveUp := o.ask(r, func(ctx context.Context) error {
		a, valid, err = r.FS().GetattrFor(ctx, r.Ino())
		return err
	})
	switch {
	case gaveUp:
		return *o.last.Load(), 0, nil
	case err == nil && r.In.NodeId == fuse.FUSE_ROOT_ID:
		o.last.Store(&a)
		o.record(r.FS().Ledger())
	}
	return a, valid, err
}

// ask runs a call to the cluster. If the call is about the root, and the cluster becomes
// unreachable, ask cancels the call and returns true: the caller must reply from the cache. Calls
// about other inodes are not cancelled.
func (o *rootCache) ask(r *protocol.Request, question func(context.Context) error) (gaveUp bool) {
	if r.In.NodeId != fuse.FUSE_ROOT_ID {
		_ = question(r) // question has stored its error
		return false
	}
	for {
		cancelled, err := o.askUntilGone(r, question)
		switch {
		case err == nil || o.last.Load() == nil || r.Origin.MayRead() != nil:
			return false
		case r.Refused():
			return true
		case r.Err() != nil:
			return false
		case o.gone() && mustWait(r):
			_ = question(r) // question has stored its error
			return false
		case o.gone():
			return true
		case !cancelled: // otherwise the cluster has just come back
			return false
		}
	}
}

func (o *rootCache) askUntilGone(ctx context.Context, question func(context.Context) error) (cancelled bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(rootPoll, func() { o.checkCluster(ctx, cancel) }).Stop()
	err = question(ctx)
	return ctx.Err() != nil, err
}

// mustWait reports whether a request belongs to a call that changes a name on a hard mount. That call
// would go on to wait with the kernel's lock on the root, and block the way to the status files for the
// whole outage. So it waits in this request, where it holds no lock.
func mustWait(r *protocol.Request) bool {
	return r.FS().IsHard() && procfs.ChangesNames("/proc", r.Pid)
}

// checkCluster calls giveUp if the cluster is unreachable. Otherwise it checks again later, until
// ctx ends. It may run once more after that, which has no effect.
func (o *rootCache) checkCluster(ctx context.Context, giveUp func()) {
	if ctx.Err() != nil {
		return
	}
	if o.last.Load() != nil && o.gone() {
		giveUp()
		return
	}
	time.AfterFunc(rootPoll, func() { o.checkCluster(ctx, giveUp) })
}

// getACL returns an ACL. The kernel checks permissions by it, and asks for it again whenever it is
// told the inode's attributes. If the cluster is gone, the root has its last known one.
func (o *rootCache) getACL(r *protocol.Request, name string) (value []byte, err error) {
	ask := func(ctx context.Context) error {
		value, err = r.FS().Getxattr(ctx, r.Ino(), name)
		return err
	}
	gaveUp, kept := o.ask(r, ask), r.In.NodeId == fuse.FUSE_ROOT_ID && name == fs.XattrACLAccess
	switch last := o.acl.Load(); {
	case gaveUp && kept && last != nil:
		return *last, nil
	case gaveUp:
		return nil, fs.ErrNoXattr
	case kept && err == nil:
		o.acl.Store(&value)
		o.record(r.FS().Ledger())
	case kept && errors.Is(err, fs.ErrNoXattr):
		o.acl.Store(nil)
		o.record(r.FS().Ledger())
	}
	return value, err
}
