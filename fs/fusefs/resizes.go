package fusefs

import (
	"context"
	"sync"
	"time"

	"dfs/fs"
)

// resizeWaitsMax is how often one GETATTR waits for resizes, if they follow each other.
const resizeWaitsMax = 4

// resizes keeps the answers to GETATTR apart from the calls that may change the size of a file: a
// truncation, fallocate(2) and copy_file_range(2). During such a resize, the kernel does not accept
// the size in an answer, and may use the one that it had before. Another mount may have changed that
// long ago. See DESIGN.md, "Resizes".
//
// The kernel begins a resize before it sends the request. But first it asks for the capabilities of
// the file, and that GETXATTR announces the resize. A GETATTR and an announcement both record
// themselves before they look for the other one, so at least one of them waits.
type resizes struct {
	getattrs  *unprocessed // answers to GETATTR with a size that may be new to the kernel
	announced *unprocessed // threads that may be about to send a resize
	answers   *unprocessed // answers to resizes

	mu      sync.Mutex
	running map[fs.Ino]chan struct{} // closed when the answer is ready
}

func newResizes(proc string) *resizes {
	return &resizes{
		getattrs:  newUnprocessed(proc, "fuse_do_getattr", "fuse_update_get_attr"),
		announced: newUnprocessed(proc, "truncate", "fuse_file_fallocate", "fuse_copy_file_range"),
		answers:   newUnprocessed(proc, "fuse_do_setattr", "fuse_file_fallocate", "fuse_copy_file_range"),
		running:   map[fs.Ino]chan struct{}{},
	}
}

// getattrBetweenResizes is getattr for an answer that the kernel must not process during a resize.
func (f *front) getattrBetweenResizes(r *request) (fs.Attr, time.Duration, error) {
	grown := false
	for waits := 0; ; waits++ {
		a, valid, err := f.getattr(r)
		if err != nil || a.Type != fs.TypeRegular || waits == resizeWaitsMax {
			return a, valid, err
		}
		grown = grown || f.pages.mayHaveGrown(&a)
		if grown && f.resizes.admit(r.pid, a.Ino) {
			return a, valid, nil
		}
		if !grown && (waits > 0 || !f.resizes.inFlight(a.Ino)) { // after one resize, the kernel's size is current
			return a, valid, nil
		}
		f.mayWait(r.unique)
		if grown {
			f.resizes.announced.awaitAll(a.Ino)
		}
		f.resizes.await(r, a.Ino)
	}
}

// announceResize is called before the answer to a GETXATTR for the capabilities. It waits until the
// kernel has processed the answers that admit has allowed.
func (f *front) announceResize(r *request) {
	f.resizes.announced.add(r.pid, r.ino())
	if f.resizes.getattrs.has(r.ino()) {
		f.mayWait(r.unique)
		f.resizes.getattrs.awaitAll(r.ino())
	}
}

// admit reports whether no resize is announced or in flight. If so, the next one waits until the
// thread has processed the answer to its GETATTR.
func (z *resizes) admit(thread uint32, ino fs.Ino) bool {
	z.getattrs.add(thread, ino)
	if z.announced.has(ino) || z.inFlight(ino) { // in the order in which a resize goes through them
		z.getattrs.remove(thread, ino)
		return false
	}
	return true
}

// sentNext is called when a thread sends a request, and waits for it.
func (z *resizes) sentNext(thread uint32, op Op) {
	z.getattrs.sentNext(thread)
	z.answers.sentNext(thread)
	switch op {
	case OpSetattr, OpFallocate, OpCopyFileRange: // begin ends the announcement
	case OpRemovexattr: // the kernel removes the capabilities before a resize
	default:
		z.announced.sentNext(thread)
	}
}

// begin records a resize by a thread. The caller must call end before it answers.
func (z *resizes) begin(thread uint32, ino fs.Ino) (end func()) {
	done := make(chan struct{})
	z.mu.Lock()
	z.running[ino] = done
	z.mu.Unlock()
	z.announced.sentNext(thread)
	return func() {
		z.answers.add(thread, ino) // if that is not possible, a GETATTR may overtake the answer
		z.mu.Lock()
		defer z.mu.Unlock()
		if z.running[ino] == done { // the kernel holds the lock of the inode, but we do not rely on that
			delete(z.running, ino)
		}
		close(done)
	}
}

// inFlight reports whether a resize has begun, and the kernel may not have processed its answer.
func (z *resizes) inFlight(ino fs.Ino) bool {
	return z.done(ino) != nil || z.answers.has(ino)
}

// await waits until the kernel has processed the answer to a resize in flight, or until ctx ends.
func (z *resizes) await(ctx context.Context, ino fs.Ino) {
	if done := z.done(ino); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	z.answers.awaitAll(ino)
}

// done returns the channel of the running resize of a file, or nil.
func (z *resizes) done(ino fs.Ino) <-chan struct{} {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.running[ino]
}
