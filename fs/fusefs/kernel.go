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
	if f.noEpoch {
		return
	}
	if err := f.dev.incEpoch(); err != nil && !f.dev.dead() {
		f.logger.Error("cannot invalidate names in the kernel", "err", err)
	}
}

// DropAttr implements vfs.Kernel. It also invalidates answers on their way.
func (f *front) DropAttr(ino fs.Ino) {
	f.pages.invalidated(ino)
	f.notify(ino, -1)
}

// dropPagesTimeout is how long DropPages waits for the kernel while that writes back no pages. To
// drop pages, the kernel waits for READs in flight and for the write-back of dirty pages of shared
// mappings. A truncation in progress can delay the write-back.
const dropPagesTimeout = time.Second

// DropPages implements vfs.Kernel. It returns false if the kernel did not drop all pages in time.
//
// Before Linux 6.16, the kernel copies a page of a shared mapping before it writes it back, and
// does not wait for that WRITE when it drops the page. So the WRITE may arrive after DropPages has
// returned. See fs/vfs/locks/DESIGN.md, "Stores through mappings".
func (f *front) DropPages(ino fs.Ino) bool {
	defer f.warnOfLateWrites(ino)
	f.pages.invalidated(ino)
	dropped := make(chan struct{})
	go func() {
		defer close(dropped)
		f.notify(ino, 0)
	}()
	timeout := time.NewTicker(dropPagesTimeout)
	defer timeout.Stop()
	for written := f.pages.writtenBack(ino); ; {
		select {
		case <-dropped:
			return true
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

// warnOfLateWrites logs a warning, once, if programs write through shared mappings and this kernel
// may write the pages back too late. It uses noEpoch to detect such kernels: Linux 6.16 introduced
// the epoch and fixed the late WRITEs.
func (f *front) warnOfLateWrites(ino fs.Ino) {
	if f.noEpoch && f.pages.writtenBack(ino) > 0 {
		f.lateWrites.Do(func() {
			f.logger.Warn("a program stores to a shared writable mapping, and this kernel is older than Linux 6.16: if other mounts store to the same "+
				"file, stores can be lost; use SQLite in WAL mode from one mount only, or a newer kernel", "ino", ino)
		})
	}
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
func (f *front) notify(ino fs.Ino, off int64) {
	f.notifyOnce(ino, off)
	if f.awaitProcessed(ino) {
		f.notifyOnce(ino, -1)
	}
}

// awaitProcessed waits until the kernel has processed an answer that it may accept too late; see
// validWhenProcessed. It reports whether there was one.
func (f *front) awaitProcessed(ino fs.Ino) bool {
	found, sure := f.unprocessed.await(ino)
	if !sure { // almost certainly it was processed all the same
		time.AfterFunc(time.Second, func() { f.notifyOnce(ino, -1) })
	}
	return found
}

// dropOldAttr is called before a WRITE is answered. If the kernel may have attributes from before
// the change, it makes the kernel ask again. After a write(2) the kernel would do so anyway, but
// not after an io_submit(2).
func (f *front) dropOldAttr(ino fs.Ino) {
	if told, has := f.pages.attrsTold(ino); has {
		f.notify(ino, -1)
		f.pages.attrsDropped(ino, told)
	}
}

func (f *front) notifyOnce(ino fs.Ino, off int64) {
	switch st := f.kernel.InodeNotify(f.nodeOf(ino), off, 0); st {
	case fuse.OK, fuse.ENOENT: // done, or the kernel has not cached the inode
	default:
		if !f.dev.dead() {
			f.logger.Error("cannot invalidate an inode in the kernel", "ino", ino, "status", st.String())
		}
	}
}
