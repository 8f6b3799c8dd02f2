package writeback

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/losses"
)

// This file tells the next process of the mount what is lost, and takes over from the one before.

// ErrDied is the late error for changes that a process of the mount had not committed when it died.
var ErrDied = fmt.Errorf("the process of the mount has died: %w", fs.ErrFenced)

// InheritErrors takes over the losses of the process before, and adds the changes that it has not
// committed, if it had no redo log. The caller removes the records.
func (w *Writer) InheritErrors(changes []*ledger.Change) {
	slices.SortFunc(changes, func(a, b *ledger.Change) int { return cmp.Compare(a.Ino, b.Ino) })
	w.losses.Inherit(changes)
	for _, c := range changes {
		if isDropped(c) {
			w.dropped.add(c.Ino)
		}
	}
	for _, c := range changes {
		if c.Unsynced.Load() && !c.Created { // the directory of a new file has a record, and so has its data
			w.losses.Record(c.Ino, kindOfLoss(w.dropped.remove(c.Ino) || c.Content), ErrDied) // it may have its name again
		}
	}
}

// PendingError returns the code of the error that LateError would return.
func (n *Inode) PendingError(c *ErrorCursor) fs.Code { return fs.CodeOf(n.w.losses.Peek(n.ino, c)) }

// InheritCursor returns the cursor for a handle of a process that kept no cursors in the ledger. pending
// is its PendingError. It is called after InheritErrors.
func (n *Inode) InheritCursor(pending fs.Code) (c ErrorCursor) {
	if pending == fs.CodeOK {
		return n.NewCursor()
	}
	if n.PendingError(&c) == fs.CodeOK {
		n.w.losses.InheritCode(n.ino, losses.OfName, pending)
	}
	return c
}

// Save returns the state of an open inode that has nothing unflushed.
func (n *Inode) Save() ledger.Inode {
	n.observeCached()
	n.mu.Lock()
	defer n.mu.Unlock()
	return ledger.Inode{Attr: n.attr, Gone: n.gone, HadStores: n.hadStores, StalePages: n.stalePages.Load()}
}

// Restore is the opposite of Save.
func (n *Inode) Restore(saved *ledger.Inode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.attr, n.gone, n.hadStores = saved.Attr, saved.Gone, saved.HadStores
	n.stalePages.Store(saved.StalePages)
}

// Dropped returns the files for which CheckWhole fails.
func (t *inodeTable) Dropped() []fs.Ino {
	t.dropped.mu.Lock()
	defer t.dropped.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(t.dropped.older)), maps.Keys(t.dropped.newer))
}

// InheritDropped is the opposite of Dropped.
func (t *inodeTable) InheritDropped(inos []fs.Ino) {
	t.dropped.mu.Lock()
	defer t.dropped.mu.Unlock()
	for _, ino := range inos {
		t.dropped.note(ino)
	}
}

// IsIdle reports whether there is nothing to commit.
func (w *Writer) IsIdle() bool {
	return !w.AnyUnflushed() && len(w.journal.all()) == 0 && !w.redo.IsDue()
}
