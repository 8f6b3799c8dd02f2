package cache

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const (
	// dropsAtOnceMax is for how many files the kernel drops pages at the same time. Each may take a
	// moment, and the release of all leases waits for the last one.
	dropsAtOnceMax = 64
	// expiryTick is how often the mount checks whether its leases have expired while the machine
	// slept. Otherwise it knows when they expire.
	expiryTick = 250 * time.Millisecond
)

// Kernel is a front end's cache of the mount's replies. It is told to drop them before a lease is
// released. Its methods do not wait for a reply to any request of the front end, except for
// DropAttr and DropPages, which return within a bounded time.
//
// If it has a method DropNamesIn(dir fs.Ino), the release of a lease calls that in place of DropNames.
type Kernel interface {
	// DropNames drops what all names mean.
	DropNames()
	// DropAttr drops the attributes of an inode.
	DropAttr(ino fs.Ino)
	// DropPages writes back what programs have stored in mappings of a file, and drops the file's
	// attributes and pages. It does not wait for long, and returns false if some pages may be left.
	DropPages(ino fs.Ino) bool
}

// noKernel is the Kernel of a front end that caches nothing.
type noKernel struct{}

func (noKernel) DropNames()            {}
func (noKernel) DropAttr(fs.Ino)       {}
func (noKernel) DropPages(fs.Ino) bool { return true }

// Validity says for how long a front end may use a reply without asking again; 0: not at all.
type Validity struct {
	Entry time.Duration // what the name means, or that there is none
	Attr  time.Duration
	// Outdated says that the attributes may lack an earlier change by this mount. Only package client sets it.
	Outdated bool
}

// kernelCache tracks what the kernel may have cached, and invalidates it.
type kernelCache struct {
	*table
	kernel  Kernel
	expired bool // the leases have expired, and the kernel was told
}

// SetKernel sets the cache of the front end.
func (kc *kernelCache) SetKernel(k Kernel) {
	kc.mu.Lock()
	defer kc.mu.Unlock()
	kc.kernel = k
}

// Kernel returns the cache of the front end. It is never nil.
func (kc *kernelCache) Kernel() Kernel {
	kc.mu.Lock()
	defer kc.mu.Unlock()
	if kc.kernel == nil {
		return noKernel{}
	}
	return kc.kernel
}

// validity returns how long the front end may cache a reply about an inode: not at all while the
// lease is being released.
func (kc *kernelCache) validity(e *entry) time.Duration {
	if kc.isLeaving(e.ino) {
		return 0
	}
	e.inKernel = true
	return kc.remaining(e.ino)
}

// kernelInode is an inode of which the kernel may have cached something.
type kernelInode struct {
	ino  fs.Ino
	attr fs.Attr // Ino is 0 if the attributes are not known
}

func (kc *kernelCache) kernelInode(e *entry) kernelInode {
	a, _ := kc.records.Attr(e.ino)
	return kernelInode{e.ino, a}
}

func (k kernelInode) mayHaveNames() bool {
	return k.attr.Ino == 0 || k.attr.IsDir() && k.attr.Nlink > 0
}
func (k kernelInode) mayHavePages() bool { return k.attr.Ino == 0 || k.attr.Type == fs.TypeRegular }

// DropFromKernel has the kernel drop all names, and the attributes of some inodes.
func (kc *kernelCache) DropFromKernel(inos []fs.Ino) {
	kernel := kc.Kernel()
	kernel.DropNames()
	for _, ino := range inos {
		kernel.DropAttr(ino)
	}
}

func dropNames(kernel Kernel, cached []kernelInode) {
	if byDir, ok := kernel.(interface{ DropNamesIn(dir fs.Ino) }); ok {
		for _, k := range cached {
			if k.mayHaveNames() {
				byDir.DropNamesIn(k.ino)
			}
		}
	} else if slices.ContainsFunc(cached, kernelInode.mayHaveNames) {
		kernel.DropNames()
	}
}

// dropAttrs has the kernel drop the attributes of inodes, and the names in directories. mu is not
// held.
func (kc *kernelCache) dropAttrs(cached []kernelInode) {
	kernel := kc.Kernel()
	dropNames(kernel, cached)
	for _, k := range cached {
		kernel.DropAttr(k.ino)
	}
}

// dropWithPages is dropAttrs that also drops the pages of files, in the drop with a number.
func (kc *kernelCache) dropWithPages(cached []kernelInode, drop uint64) {
	kernel := kc.Kernel()
	dropNames(kernel, cached)
	var dropping sync.WaitGroup
	defer dropping.Wait()
	slots := make(chan struct{}, dropsAtOnceMax)
	for _, k := range cached {
		if !k.mayHavePages() {
			kernel.DropAttr(k.ino)
			continue
		}
		slots <- struct{}{}
		dropping.Go(func() {
			if kernel.DropPages(k.ino) {
				kc.cfg.Mappings.Dropped(k.ino, drop)
			}
			<-slots
		})
	}
}

// WatchExpiry has the kernel drop names and attributes when the leases expire, until ctx ends. The
// kernel's entries have expired by then, too, unless this process was stopped between the
// calculation of their validity and the reply.
func (kc *kernelCache) WatchExpiry(ctx context.Context) {
	for {
		select {
		case <-time.After(kc.untilExpiryCheck()):
			kc.dropAttrs(kc.newlyExpired())
		case <-ctx.Done():
			return
		}
	}
}

// untilExpiryCheck takes mu.
func (kc *kernelCache) untilExpiryCheck() time.Duration {
	kc.mu.Lock()
	defer kc.mu.Unlock()
	if left := kc.until() - kc.cfg.Boottime(); left > 0 {
		return min(left, expiryTick)
	}
	return expiryTick
}

// newlyExpired returns what the kernel may have cached if the leases have just expired, and nothing
// otherwise. Replies to later requests are not affected, because the kernel ignores replies that
// are older than an invalidation. It takes mu.
func (kc *kernelCache) newlyExpired() (cached []kernelInode) {
	kc.mu.Lock()
	defer kc.mu.Unlock()
	before := kc.expired
	if kc.expired = !kc.valid(); !kc.expired || before {
		return nil
	}
	for _, e := range kc.entries {
		if e.inKernel {
			cached = append(cached, kc.kernelInode(e))
		}
	}
	return cached
}
