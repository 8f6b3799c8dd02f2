package world

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// lockedStores stores to the mapped file under a lock, while another mount has the file open. The
// unlock must commit the store, however late the first mount hears of that open.
func (c *caller) lockedStores() {
	if c.mappedFile == 0 || c.neighbour().mount == c.mount {
		return
	}
	var isCommitted bool
	stored := c.changeOwnBlock(func(p *pageCache, data []byte, off uint64) error {
		return c.lockedBesideNeighbour(p.ctx, func(h *vfs.Handle, unlock func() error) error {
			// A write takes the exclusive lease. Pages that are read under it have no twins.
			old := make([]byte, len(data))
			if _, err := h.Read(p.ctx, old, off); err != nil {
				return err
			}
			if _, err := h.Write(p.ctx, old, off); err != nil {
				return err
			}
			var unlockErr error
			err := c.storeAndSync(p, data, off, func() {
				unlockErr = unlock()
				isCommitted = c.image(c.mappedFile).content[c.id-1] == c.blocks.decode(data)[0]
			})
			return cmp.Or(err, unlockErr)
		})
	})
	if stored && !isCommitted {
		c.failf("msync: #%d has unlocked the mapped file before its store was committed", c.last.ID)
	}
}

// lockedBesideNeighbour calls work with a write lock on the mapped file. Another mount opens the file
// just before or after the lock is granted, with or without a lease.
func (c *caller) lockedBesideNeighbour(ctx context.Context, work func(h *vfs.Handle, unlock func() error) error) error {
	other := c.neighbour()
	time.Sleep(c.sessionTimeout() / 2) // the leader hears of earlier closes
	_, own, _, err := c.proc.Open(ctx, c.mappedFile, syscall.O_RDWR)
	if err != nil {
		return err
	}
	defer own.Release()
	if c.pick(4) > 0 {
		_, _ = other.proc.Getattr(other.proc.pages.ctx, c.mappedFile) // only for the lease
	}

	l := fs.Lock{Ino: c.mappedFile, Kind: fs.LockFlock, Owner: c.processOwner(), Type: fs.LockWrite, End: fs.LockEnd}
	var theirs *vfs.Handle
	steps := [2]func() error{
		func() (err error) {
			_, theirs, _, err = other.proc.Open(other.proc.pages.ctx, c.mappedFile, syscall.O_RDWR)
			return err
		},
		func() error {
			_, err := own.Lock(ctx, l, true)
			return err
		},
	}
	first := c.pick(2)
	err = cmp.Or(steps[first](), steps[1-first]())
	if theirs != nil {
		defer theirs.Release()
	}
	if err != nil {
		return err
	}
	return work(own, func() error {
		_, err := own.Unlock(ctx, l)
		return err
	})
}
