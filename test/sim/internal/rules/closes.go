package rules

import (
	"context"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
)

// releaseQueue is a vfs.Queue in which the release of a closed file waits until the mount asks for it.
type releaseQueue chan *vfs.Handle

func (releaseQueue) Drain() uint64 { return 0 }

func (q releaseQueue) AwaitReleases(context.Context, fs.Ino) error {
	select {
	case h := <-q:
		h.Release()
	default:
	}
	return nil
}

// lockAfterCloses has two mounts close a file on which they have shared locks. The kernel has not yet
// delivered these releases, but a third mount must get an exclusive lock. It runs only at the end, when
// no other lock is held.
func (s *step) lockAfterCloses() {
	n := s.find(isFile)
	if n == nil {
		return
	}
	lock := func(by *step, kind fs.LockType) *vfs.Handle {
		_, h, _, err := by.vfs.Open(by.ctx, n.ino, syscall.O_RDONLY)
		s.must("open", err)
		state, err := h.Lock(by.ctx, fs.Lock{Ino: n.ino, Kind: fs.LockFlock, Owner: 1, Type: kind, End: fs.LockEnd}, false)
		if err != nil || state != fs.LockGranted {
			s.cfg.Failf("locks: %s gets no %v lock on inode %d, although no open file conflicts: %v, %v", by.name, kind, n.ino, state, err)
		}
		return h
	}
	var closes []func()
	for _, holder := range []*step{s.on(0), s.on(len(s.mounts) - 1)} {
		q := make(releaseQueue, 1)
		holder.vfs.SetQueue(q)
		h := lock(holder, fs.LockRead)
		s.must("close", h.Flush(holder.ctx))
		closes = append(closes, func() { q <- h })
	}
	for _, queueRelease := range closes {
		queueRelease()
	}
	lock(s, fs.LockWrite).Release()
}
