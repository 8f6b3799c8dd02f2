package writeback

import (
	"fmt"

	"dfs/fs"
)

// This file counts the handles of an inode. A file without names and handles is an orphan: nobody
// can reach it any more, so its dirty data is dropped, and its lease released.

// Open adds a handle.
func (n *Inode) Open(writable bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handles++
	if writable {
		n.writers++
	}
}

// Close removes a handle.
func (n *Inode) Close(writable bool) {
	n.mu.Lock()
	n.handles--
	if writable {
		n.writers--
	}
	orphan := n.dropIfOrphan() && n.attr.Ino != 0
	n.mu.Unlock()
	if orphan {
		n.w.cache.ReleaseIfCommitted(n.ino) // otherwise releaseUnnamed does that
	}
}

// HasWriters reports whether a handle may write. Then programs can store to mappings of the file.
func (n *Inode) HasWriters() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writers > 0
}

// Usable returns ErrStale for an inode that was deleted while it had handles.
func (n *Inode) Usable() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gone {
		return fmt.Errorf("inode %d is gone: %w", n.ino, fs.ErrStale)
	}
	return nil
}

func (w *Writer) isOpen(ino fs.Ino) (open bool) {
	w.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		open = n.handles > 0
	})
	return open
}

// NameRemoved is called with the attributes of an inode that has just lost a name.
func (w *Writer) NameRemoved(a fs.Attr) {
	if a.Nlink > 0 {
		w.ObserveChange(a)
		return
	}
	if w.client.Pins.IsUnreported(a.Ino) { // it was opened meanwhile, and the leader keeps it for a moment only
		w.client.Pins.ReportNow()
	}
	open := a.IsDir() && w.client.Pins.IsHeld(a.Ino)
	if !a.IsDir() {
		w.ifInUse(a.Ino, func(n *Inode) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.keepIfNewest(a)
			n.dropIfOrphan()
			open = n.handles > 0
		})
	}
	if !open {
		w.cache.ReleaseIfCommitted(a.Ino)
	}
}

// dropIfOrphan drops the dirty data of an orphan, and reports whether the file is one; mu is held.
func (n *Inode) dropIfOrphan() bool {
	orphan := n.handles == 0 && n.attr.Nlink == 0
	if orphan && n.waiting() {
		n.dropDirty()
	}
	return orphan
}
