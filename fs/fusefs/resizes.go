package fusefs

import (
	"context"
	"sync"

	"dfs/fs"
)

// resizes has the requests in flight that may change the size of a file: a truncation, FALLOCATE and
// COPY_FILE_RANGE. Meanwhile the kernel ignores the size in the answer to a GETATTR, and uses the one
// that it had before. Another mount may have changed that long ago. So a GETATTR waits for them. See
// DESIGN.md, "Answers on their way".
type resizes struct {
	answers *unprocessed

	mu      sync.Mutex
	running map[fs.Ino]chan struct{} // closed when the answer is ready
}

func newResizes(proc string) *resizes {
	return &resizes{answers: newUnprocessed(proc), running: map[fs.Ino]chan struct{}{}}
}

// begin records a request of a thread. The caller must call end before it answers.
func (z *resizes) begin(thread uint32, ino fs.Ino) (end func()) {
	done := make(chan struct{})
	z.mu.Lock()
	defer z.mu.Unlock()
	z.running[ino] = done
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

// await waits until the kernel has processed the answer to a request that resizes the file, or until
// ctx ends. It reports whether there was such a request. One wait is enough: afterwards the kernel's
// own size is current, even if the next resize has begun.
func (z *resizes) await(ctx context.Context, ino fs.Ino) bool {
	z.mu.Lock()
	done := z.running[ino]
	z.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	found, _ := z.answers.await(ino)
	return found || done != nil
}
