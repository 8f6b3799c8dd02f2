package writeback

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// This file tells the next process of the mount what is lost, and takes over from the one before.

// ErrDied is the late error for changes that a process of the mount had not committed when it died.
var ErrDied = fmt.Errorf("the process of the mount has died: %w", fs.ErrFenced)

// updateRecord brings the ledger up to date with the inode; mu is held. It is called before a change
// is acknowledged.
func (n *Inode) updateRecord() {
	unsynced := n.isDirty() && !n.offloading || slices.ContainsFunc(n.inFlight, func(p *part) bool { return !p.isOffload })
	l := n.w.cfg.Ledger
	if !unsynced && n.errs.count == 0 {
		l.Changes.Remove(n.record)
		n.record = nil
		return
	}
	if n.record == nil {
		n.record = l.AddChange(n.ino, unsynced, false)
	}
	if n.errs.count > 0 {
		n.record.Error.Store(uint32(fs.CodeOf(n.errs.last)))
		n.record.Unreported.Store(n.errs.unreported.Load())
	}
	n.record.Content = n.errs.incomplete || len(n.dirty) > 0 && !n.offloading ||
		slices.ContainsFunc(n.inFlight, func(p *part) bool { return len(p.segs) > 0 && !p.isOffload })
	n.record.Unsynced.Store(unsynced)
}

// earlierError stands for an error of an earlier process.
func earlierError(code fs.Code) error {
	return fmt.Errorf("before this process took over the mount: %w", fs.FromCode(code))
}

// unreportedMax is for how many unused inodes a process inherits or keeps an error that no program has
// asked for. Some never get one, because they were removed.
const unreportedMax = 1 << 16

// InheritErrors reports the changes that the process before has not committed as lost, and keeps its
// late errors. The caller removes the records.
func (w *Writer) InheritErrors(changes []*ledger.Change) {
	slices.SortFunc(changes, func(a, b *ledger.Change) int { return cmp.Compare(b.Ino, a.Ino) }) // new files first
	if code := fs.Code(w.cfg.Ledger.SyncError.Load()); code != fs.CodeOK {
		w.losses.set(earlierError(code))
	}
	for _, c := range slices.Backward(changes) {
		if isDropped(c) {
			w.dropped.add(c.Ino)
		}
	}
	for i, c := range changes {
		if c.Created { // its directory has a record, too, and so has its data
			continue
		}
		n := w.Use(c.Ino)
		n.mu.Lock()
		if c.Unsynced.Load() {
			n.reportLoss(ErrDied, w.dropped.remove(c.Ino) || c.Content) // it may have its name again
		} else if c.Unreported.Load() && i < unreportedMax {
			n.setError(earlierError(fs.Code(c.Error.Load())), c.Content)
		}
		n.mu.Unlock()
		n.Release()
	}
}

// PendingError returns the code of the error that LateError would return.
func (n *Inode) PendingError(c *ErrorCursor) fs.Code {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.reported == n.errs.count {
		return fs.CodeOK
	}
	return fs.CodeOf(n.errs.last)
}

// InheritCursor returns the cursor for a handle of the process before. pending is its PendingError. The
// cursors of a file are made after InheritErrors, first those with a pending error.
func (n *Inode) InheritCursor(pending fs.Code) ErrorCursor {
	if pending == fs.CodeOK {
		return n.NewCursor()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.errs.count == 0 {
		n.errs.count, n.errs.last = 1, earlierError(pending)
		n.updateRecord()
	}
	return ErrorCursor{reported: n.errs.count - 1}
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
func (w *Writer) IsIdle() bool { return !w.AnyUnflushed() && len(w.journal.all()) == 0 }
