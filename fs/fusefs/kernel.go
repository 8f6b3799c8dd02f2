package fusefs

import (
	"time"

	"dfs/fs"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

var _ vfs.Kernel = (*front)(nil)

// DropNames implements vfs.Kernel. It invalidates all names in the kernel by incrementing the
// epoch. That also covers answers on their way, because the kernel compares the epoch at which the
// request began.
func (f *front) DropNames() {
	if !f.can.epoch {
		return
	}
	if err := f.dev.incEpoch(); err != nil && !f.dev.dead() {
		f.logger.Error("cannot invalidate names in the kernel", "err", err)
	}
}

// DropAttr implements vfs.Kernel. It also invalidates answers to GETATTR on their way.
func (f *front) DropAttr(ino fs.Ino) {
	f.invalidated(ino)
	f.notify(ino, -1)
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
func (f *front) DropPages(ino fs.Ino) bool {
	f.invalidated(ino)
	dropped := inBackground(func() { f.notify(ino, 0) })
	timeout := time.NewTicker(dropPagesTimeout)
	defer timeout.Stop()
	var skipped fs.Range
	for written := f.pages.writtenBack(ino); ; {
		var lookForLockedPage <-chan time.Time
		if !f.can.mapDirect {
			lookForLockedPage = time.After(lockedPageWait)
		}
		select {
		case <-dropped:
			return true
		case <-lookForLockedPage:
			// The WRITE that has locked the page may wait for the release that waits for this call.
			if page := f.pages.lockedPage(ino); page != skipped && page.To > 0 {
				skipped, dropped = page, inBackground(func() { f.dropAround(ino, page) })
			}
			continue
		case <-timeout.C:
		}
		if now := f.pages.writtenBack(ino); now != written {
			written = now
			continue
		}
		f.logger.Warn("the kernel did not drop the pages of a file in time; memory mappings may show old content", "ino", ino)
		f.notify(ino, -1)
		return false
	}
}

// dropAround drops all pages of a file, but does not wait for long for one that may be locked.
func (f *front) dropAround(ino fs.Ino, page fs.Range) {
	f.dropRange(ino, fs.Range{To: page.From})
	f.dropRange(ino, fs.Range{From: page.To, To: fs.SizeMax})
	awaitDrop(inBackground(func() { f.dropRange(ino, page) }), lockedPageWait)
}

// awaitDrop waits for a drop of pages that a cached WRITE may have locked.
func awaitDrop(dropped <-chan struct{}, most time.Duration) {
	select {
	case <-dropped:
	case <-time.After(most):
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

// uncovered is called before a READ is answered without a lease on the file. The pages may become
// stale without notice. read(2) is safe, because the kernel checks the attributes first, but a
// memory mapping is not. So uncovered drops the pages after a short time.
func (f *front) uncovered(ino fs.Ino) {
	if _, is := f.unleased.LoadOrStore(ino, struct{}{}); is {
		return
	}
	f.stats.uncovered.Add(1)
	time.AfterFunc(uncoveredPages, func() {
		f.unleased.Delete(ino)
		f.DropPages(ino)
	})
}

// notify invalidates the attributes of an inode in the kernel. With off 0 it also drops its pages,
// with off -1 it does not.
func (f *front) notify(ino fs.Ino, off int64) { f.invalidate(ino, off, 0) }

// dropRange invalidates the attributes of a file, and drops the pages that overlap a range.
func (f *front) dropRange(ino fs.Ino, r fs.Range) {
	if r.From < r.To {
		f.invalidate(ino, int64(r.From), int64(r.To-r.From))
	}
}

func (f *front) invalidate(ino fs.Ino, off, length int64) {
	switch st := f.kernel.InodeNotify(f.nodeOf(ino), off, length); st {
	case fuse.OK:
	case fuse.ENOENT: // nothing is cached, and an answer that creates the inode has no validity
	default:
		if !f.dev.dead() {
			f.logger.Error("cannot invalidate an inode in the kernel", "ino", ino, "status", st.String())
		}
	}
}
