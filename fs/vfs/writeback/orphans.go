package writeback

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
)

// The dirty data of a temporary file is dropped when the file has neither names nor handles. No
// program may read the file afterwards, because it would miss these writes. So the data is flushed
// instead if another mount could have the file open, or if the trash keeps the file. Once data has been
// dropped, this mount refuses to open the file or to give it a name.

// MarkPrivate is called before a file is created. No other mount can know the file until this one
// begins to release its lease, or until the session ends.
func (n *Inode) MarkPrivate() {
	s := n.w.client.Session()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.privateIn = s
}

// MarkKnown notes that other mounts may know the file.
func (n *Inode) MarkKnown() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.privateIn = nil
}

func (n *Inode) markRemoved() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.removed = true
}

// BeginLink is called before a file gets a name. A temporary file keeps its data from now on, even if it
// is closed meanwhile. The error is that of CheckWhole.
func (n *Inode) BeginLink() error {
	n.mu.Lock()
	if n.attr.Nlink == 0 {
		n.privateIn = nil
	}
	n.mu.Unlock()
	return n.CheckWhole()
}

// isPrivate reports whether no other mount can know the file; mu is held.
func (n *Inode) isPrivate() bool { return n.privateIn != nil && !n.privateIn.Ended() }

// FlushIfKnown flushes a file that other mounts may know, and so may have linked.
func (w *Writer) FlushIfKnown(ctx context.Context, ino fs.Ino) (err error) {
	w.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		due := !n.isPrivate() && n.unflushed()
		n.mu.Unlock()
		if due {
			err = n.Flush(ctx)
		}
	})
	return err
}

// HasWritersAndIsKnown reports whether a file is open for writing, and other mounts may know it.
func (w *Writer) HasWritersAndIsKnown(ino fs.Ino) (is bool) {
	w.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		is = n.writers > 0 && !n.isPrivate()
	})
	return is
}

// isNeededInTrash reports whether the trash may keep a file that has just lost its last name, in dir,
// and would lack some of its data or attributes. What is written later needs no keeping.
func (n *Inode) isNeededInTrash(dir fs.Ino, owner uint32) bool {
	n.mu.Lock()
	dirty := n.isDirty()
	n.mu.Unlock()
	return dirty && !n.w.cache.IsTrashOff(dir, owner)
}

// dropIfOrphan reports whether a file has no links and no handles. It drops the dirty data of such
// a file, if no other mount knows the file or can find it; mu is held. Only that data may pin the
// file: if a pin outlived the lease, another mount could open the file by its file handle.
func (n *Inode) dropIfOrphan() bool {
	orphan := n.handles == 0 && n.attr.Nlink == 0
	if orphan && !n.forTrash && n.isDirty() && n.isPrivate() && n.w.cache.IsAlone(n.ino) && !n.mayHaveCommittedName() &&
		n.w.client.Pins.Users(n.ino) == 1 {
		n.w.dropped.add(n.ino)
		n.dropDirty()
	}
	return orphan
}

// mayHaveCommittedName reports whether the leader may still show a removed file under a name. Others
// can open it then, if this mount is away. That is impossible once the removal is committed, or if one
// transaction creates and removes the file.
func (n *Inode) mayHaveCommittedName() bool {
	fl := n.w.pendingFlush(n.ino)
	return fl != nil && !slices.ContainsFunc(n.w.journal.opsOf(fl), func(op fs.Op) bool {
		create, is := op.(*fs.Create)
		return is && create.Ino == n.ino
	})
}

// FlushIfDeleted flushes a file that has neither names nor handles. Until then its unflushed data pins
// it, as if a program had it open.
func (w *Writer) FlushIfDeleted(ctx context.Context, ino fs.Ino) (err error) {
	w.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		deleted := n.handles == 0 && n.attr.Nlink == 0 && n.unflushed()
		n.mu.Unlock()
		if deleted {
			_, err = n.flushWithLoss(ctx) // Sync reports lost data
		}
	})
	return err
}

// CheckWhole returns ErrNotExist if the file's data was dropped. A program can still reach such a file
// if it looked up the name just before the removal, or through an O_PATH descriptor.
func (n *Inode) CheckWhole() error {
	if n.w.dropped.has(n.ino) {
		return fmt.Errorf("the file was removed: %w", fs.ErrNotExist)
	}
	return nil
}

// droppedMin is how many files droppedFiles remembers at least. The leader deletes a removed file
// within seconds, and then refuses to open it.
const droppedMin = 1 << 16
