package losses

import (
	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Cursor says which losses of its inode a descriptor has reported, as counts of losses. It follows
// errseq_t of Linux. Table.mu guards it.
type Cursor struct {
	opened uint16 // the count at that time; 0 under a later process
	synced uint16
	closed uint16
	record *ledger.Handle // has a copy of synced; may be nil
}

// Open returns the cursor for a new descriptor.
func (t *Table) Open(ino fs.Ino) Cursor {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[ino]
	if e == nil {
		return Cursor{}
	}
	c := Cursor{opened: e.Losses, synced: e.Losses, closed: e.Losses}
	if e.Unreported.Load() {
		c.synced--
	}
	if e.Content {
		c.closed--
	}
	return c
}

// KeepIn has the cursor stored in the record of its descriptor. It is called before the cursor is used.
func (c *Cursor) KeepIn(record *ledger.Handle) { c.record, record.LossesSeen = record, c.synced }

// CursorOf returns the cursor that an earlier process has stored.
func CursorOf(record *ledger.Handle) Cursor { return Cursor{synced: record.LossesSeen, record: record} }

// unseen returns the entry of an inode if it has more losses than a count; mu is held.
func (t *Table) unseen(ino fs.Ino, count uint16) *entry {
	if e := t.entries[ino]; e != nil && (e.Losses != count || count == countMax) {
		return e
	}
	return nil
}

// Peek returns what ForFsync would return, and moves no mark.
func (t *Table) Peek(ino fs.Ino, c *Cursor) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.unseen(ino, c.synced); e != nil {
		return e.last
	}
	return nil
}

// ForFsync returns the last loss of an inode, once for each cursor.
func (t *Table) ForFsync(ino fs.Ino, c *Cursor) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.unseen(ino, c.synced)
	if e == nil {
		return nil
	}
	if c.synced = e.Losses; c.record != nil {
		c.record.LossesSeen = c.synced
	}
	if t.allowRename(e); c.opened == e.Losses {
		e.Unreported.Store(false)
	}
	return e.last
}

// ForClose returns a loss that the descriptor has not reported yet. Most programs ignore the result of
// close(2), so an fsync, rename or link still fails afterwards.
func (t *Table) ForClose(ino fs.Ino, c *Cursor) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.unseen(ino, max(c.synced, c.closed))
	if e == nil {
		return nil
	}
	c.closed = e.Losses
	return e.last
}

// ForRename returns an error if a file has lost data, and no fsync, rename or link has reported that.
func (t *Table) ForRename(ino fs.Ino) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[ino]
	if e == nil || !e.Content {
		return nil
	}
	t.allowRename(e)
	return e.last
}

func (t *Table) allowRename(e *entry) {
	if e.Content {
		e.Content = false
		t.incomplete.Add(-1)
	}
}

// IsIncomplete reports whether ForRename would fail for a file. It moves no mark.
func (t *Table) IsIncomplete(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[ino]
	return e != nil && e.Content
}

// AnyIncomplete reports whether ForRename would fail for any file.
func (t *Table) AnyIncomplete() bool { return t.incomplete.Load() > 0 }

// ForSync returns the last loss of any inode, once.
func (t *Table) ForSync() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.setForSync(nil)
	return t.forSync
}
