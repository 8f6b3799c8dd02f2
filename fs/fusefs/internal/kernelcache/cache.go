// Package kernelcache keeps the kernel's caches coherent with other mounts: names, attributes, pages
// and the size of open files. vfs calls the Drop methods before it releases a lease. The handlers
// report each OPEN, READ and WRITE, and each reply with attributes.
//
// Caveat: the kernel processes a reply when the calling thread runs again, which may be after an
// invalidation. The rules, and the gaps that remain, are in DESIGN.md.
package kernelcache

import (
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/dentries"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Cache tracks and invalidates the kernel's caches of one mount. It implements vfs.Kernel.
type Cache struct {
	pages
	Names    *dentries.Table
	conn     *protocol.Conn
	kernel   Notifier
	growth   *growth
	unleased sync.Map // inodes whose pages will be dropped soon; see Uncovered
	stale    sync.Map // see DropAtNextOpen
}

// Notifier changes what the kernel has cached of an inode.
type Notifier interface {
	// InodeNotify invalidates the attributes, and the pages unless off is negative.
	InodeNotify(node uint64, off, length int64) fuse.Status
	// RaiseSize sets the size of a file if it is smaller, and then invalidates the attributes. It
	// waits for the lock of the last page.
	RaiseSize(node, size uint64) fuse.Status
}

func New(conn *protocol.Conn, kernel Notifier) *Cache {
	c := &Cache{pages: pages{ledger: conn.FS.Ledger()}, conn: conn, kernel: kernel, growth: newGrowth()}
	c.Names = dentries.New(conn, c)
	return c
}

// Close ends the goroutines of the Cache, and waits for them.
func (c *Cache) Close() { c.growth.close() }

// DropNames and DropNamesIn implement vfs.Kernel.
func (c *Cache) DropNames()             { c.Names.DropNames() }
func (c *Cache) DropNamesIn(dir fs.Ino) { c.Names.DropNamesIn(dir) }

// ExpireName implements dentries.Kernel.
func (c *Cache) ExpireName(dir fs.Ino, name string) error {
	if err := c.conn.Device.ExpireEntry(c.conn.NodeOf(dir), name); err != nil && !c.conn.Device.Dead() {
		return err
	}
	return nil
}

// DropAttr implements vfs.Kernel. It also invalidates replies to GETATTR on their way.
func (c *Cache) DropAttr(ino fs.Ino) {
	c.invalidated(ino)
	c.Notify(ino, -1)
}

const (
	// dropPagesTimeout is how long DropPages waits for the kernel while that writes back no pages. To
	// drop pages, the kernel waits for READs in flight and for the write-back of dirty pages of shared
	// mappings. A truncation in progress can delay the write-back.
	dropPagesTimeout = time.Second
	// lockedPageWait is how long the kernel gets to drop a page that a cached WRITE may have locked.
	// If that takes longer, the page is locked, and then it has no valid data.
	lockedPageWait = 5 * time.Millisecond
)

// DropPages implements vfs.Kernel. It returns false if the kernel did not drop all pages in time.
//
// Before Linux 6.16, the kernel copies a page of a shared mapping before it writes it back, and
// does not wait for that WRITE when it drops the page. So the WRITE may arrive after DropPages has
// returned. See fs/vfs/locks/DESIGN.md, "Stores through mappings".
func (c *Cache) DropPages(ino fs.Ino) bool {
	c.invalidated(ino)
	emptied := c.beginEmptying(ino)
	dropped := inBackground(func() { c.Notify(ino, 0) })
	timeout := time.NewTicker(dropPagesTimeout)
	defer timeout.Stop()
	var skipped fs.Range
	for written := c.writtenBack(ino); ; {
		var lookForLockedPage <-chan time.Time
		if !c.conn.Can.MapDirect {
			lookForLockedPage = time.After(lockedPageWait)
		}
		select {
		case <-dropped:
			emptied()
			return true
		case <-lookForLockedPage:
			// The WRITE that has locked the page may wait for the release that waits for this call.
			if page := c.lockedPage(ino); page != skipped && page.To > 0 {
				skipped, dropped = page, inBackground(func() { c.dropAround(ino, page) })
			}
			continue
		case <-timeout.C:
		}
		if now := c.writtenBack(ino); now != written {
			written = now
			continue
		}
		c.conn.Logger.Warn("the kernel did not drop the pages of a file in time; memory mappings may show old content",
			"ino", ino)
		c.Notify(ino, -1)
		return false
	}
}

// dropAround drops all pages of a file, but does not wait for long for one that may be locked.
func (c *Cache) dropAround(ino fs.Ino, page fs.Range) {
	c.dropRange(ino, fs.Range{To: page.From})
	c.dropRange(ino, fs.Range{From: page.To, To: fs.SizeMax})
	awaitDrop(inBackground(func() { c.dropRange(ino, page) }), lockedPageWait)
}

// awaitDrop waits for a drop of pages that a cached WRITE may have locked.
func awaitDrop(dropped <-chan struct{}, most time.Duration) bool {
	select {
	case <-dropped:
		return true
	case <-time.After(most):
		return false
	}
}

// inBackground calls fn in a goroutine, and returns a channel that is closed afterwards. fn is a
// notification, which returns when the connection ends, at the latest.
func inBackground(fn func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	return done
}

// uncoveredPages is how long the kernel may keep pages that no lease covers.
const uncoveredPages = 5 * time.Millisecond

// Uncovered is called before the reply to a READ without a lease on the file. The pages may become
// stale without notice. read(2) is safe, because the kernel checks the attributes first, but a
// memory mapping is not. So uncovered drops the pages after a short time.
func (c *Cache) Uncovered(ino fs.Ino) {
	if _, is := c.unleased.LoadOrStore(ino, struct{}{}); is {
		return
	}
	c.conn.Stats.Uncovered.Add(1)
	over := make(chan struct{})
	c.withOpen(ino, func(t *fileState) { t.cached.uncovered = over })
	time.AfterFunc(uncoveredPages, func() {
		defer close(over)
		c.unleased.Delete(ino)
		c.DropPages(ino)
	})
}

// awaitUncovered waits for the invalidation that Uncovered has scheduled, if there is one. The caller
// is about to send attributes that the kernel will ignore. The kernel can then learn of a truncation
// only from a short reply to its next READ, and ignores that, too, if an invalidation overlaps it.
func (p *pages) awaitUncovered(ino fs.Ino) {
	var over <-chan struct{}
	if p.withOpen(ino, func(t *fileState) { over = t.cached.uncovered }); over != nil {
		<-over
	}
}

// Notify invalidates the attributes of an inode in the kernel. With off 0 it also drops its pages,
// with off -1 it does not.
func (c *Cache) Notify(ino fs.Ino, off int64) { c.notify(ino, off) }

// notify is Notify that reports success.
func (c *Cache) notify(ino fs.Ino, off int64) bool {
	ok := true
	if off >= 0 {
		empty, done := c.conn.Delays.HoldFills(ino)
		defer done()
		for _, r := range empty {
			if int64(r.From) > off {
				ok = c.invalidate(ino, off, int64(r.From)-off) && ok
			}
			off = max(off, int64(r.To))
		}
	}
	return c.invalidate(ino, off, 0) && ok
}

// dropRange invalidates the attributes of a file, and drops the pages that overlap a range.
func (c *Cache) dropRange(ino fs.Ino, r fs.Range) {
	if r.From < r.To {
		c.invalidate(ino, int64(r.From), int64(r.To-r.From))
	}
}

func (c *Cache) invalidate(ino fs.Ino, off, length int64) (ok bool) {
	if off >= 0 {
		defer c.conn.Delays.Hurry(ino)()
	}
	switch st := c.kernel.InodeNotify(c.conn.NodeOf(ino), off, length); st {
	case fuse.OK:
	case fuse.ENOENT: // nothing is cached, and a reply that creates the inode has no validity
	default:
		if !c.conn.Device.Dead() {
			c.conn.Logger.Error("cannot invalidate an inode in the kernel", "ino", ino, "status", st.String())
		}
		return false
	}
	return true
}
