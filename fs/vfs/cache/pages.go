package cache

import (
	"context"
	"time"

	"dfs/fs"
)

// The kernel keeps data as pages of a file. Memory mappings read these pages without asking, so
// they must be covered: the mount holds a lease when the kernel gets them, or the kernel drops all
// pages of the file later, before the lease is released. The kernel locks a page before it requests
// it, until it has the reply, and dropping pages waits for locked ones. So a drop removes all
// pages whose requests came before it began. See DESIGN.md, "Pages".

// releaseWait is how long a read that began during a drop waits until the lease is released. The
// drop may wait for this very read.
const releaseWait = 2 * time.Millisecond

// Lease identifies one lease on a file, from its grant to its release. The zero value is no lease.
type Lease struct{ e *entry }

// DropsBegun returns how many drops have begun. It is called when a request for pages arrives.
func (rl *releaser) DropsBegun() uint64 {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return rl.drops
}

// LeasedAttr returns the lease on a file, also while that is being released. If ok is true, the
// lease may be used, and a has the file's attributes.
func (rl *releaser) LeasedAttr(ino fs.Ino) (_ Lease, a fs.Attr, ok bool) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	a, ok = rl.records.Attr(ino)
	return rl.lease(ino), a, rl.usable(ino) != nil && ok
}

// Lease returns the lease under which the reply is current: the one that came with it, or the one
// that the mount had before the call and still has.
func (re Reply) Lease(ino fs.Ino, before Lease) Lease {
	if now := re.c.lease(ino); now == before || re.granted[ino] {
		return now
	}
	return Lease{}
}

func (rl *releaser) lease(ino fs.Ino) Lease {
	if r := rl.releasing[ino]; r != nil && rl.entries[ino] == nil {
		return Lease{r.entry}
	}
	return Lease{rl.entries[ino]}
}

// Covers reports whether the kernel may get a page that was read under a lease. dropsBegun is the
// result of DropsBegun when the request arrived. The kernel may not get the page if the lease has
// been released.
func (rl *releaser) Covers(ctx context.Context, l Lease, dropsBegun uint64) bool {
	if l.e == nil {
		return false
	}
	rl.mu.Lock()
	defer rl.mu.Unlock()
	for mayWait := true; ; {
		r := rl.releasing[l.e.ino]
		switch {
		case rl.entries[l.e.ino] == l.e: // its pages will be dropped
			return true
		case r == nil || r.entry != l.e:
			return false
		case r.drop > dropsBegun:
			return true
		case r.drop == 0 || !mayWait: // perhaps nothing was dropped
			r.again = true
			return true
		}
		mayWait = rl.awaitStep(ctx, r)
	}
}

// awaitStep unlocks mu until the next step of any release. It returns false if it has given up
// waiting.
func (rl *releaser) awaitStep(ctx context.Context, r *release) bool {
	var limit <-chan time.Time // between two drops nothing waits for the page, and the lease is released soon
	if r.dropping {
		limit = time.After(releaseWait)
	}
	changed := rl.changed.Next()
	rl.mu.Unlock()
	defer rl.mu.Lock()
	select {
	case <-changed:
		return true
	case <-limit:
	case <-ctx.Done():
	}
	return false
}

// DropPages has the kernel write back and drop its pages of one file, and reports whether they are
// all gone.
func (rl *releaser) DropPages(ino fs.Ino) bool {
	drop := rl.beginDrop(nil)
	if !rl.kernel.Kernel().DropPages(ino) {
		return false
	}
	rl.cfg.Mappings.Dropped(ino, drop)
	return true
}

// beginDrop notes that the kernel is about to drop the pages of inodes whose leases are being
// released, and returns the number of that drop. It takes mu.
func (rl *releaser) beginDrop(cached []kernelInode) (drop uint64) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	rl.drops++
	for _, k := range cached {
		r := rl.releasing[k.ino]
		r.drop, r.dropping, r.again = rl.drops, true, false
	}
	rl.changed.Announce()
	return rl.drops
}

// endDrop notes that the kernel has dropped the pages as far as it could. It takes mu.
func (rl *releaser) endDrop(cached []kernelInode) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	for _, k := range cached {
		rl.releasing[k.ino].dropping = false
	}
	rl.changed.Announce()
}

// Opened is called when a file is opened that has the attributes a. It reports whether the kernel
// may keep the pages that it has of the file: nobody has changed the file since the last open, this
// mount included. Others cannot under the lease, and each change sets the ctime.
func (rl *releaser) Opened(a fs.Attr) (keepPages bool) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if e := rl.entries[a.Ino]; e != nil && !e.stale && rl.remaining(a.Ino) > 0 { // also during a decision
		keepPages, e.opened = e.opened == a.Ctime, a.Ctime
	}
	return keepPages
}
