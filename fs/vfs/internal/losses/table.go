// Package losses records the changes that a mount has acknowledged and then lost.
//
// A loss is written once, by [Table.Record], whether its cause is a refusal or a conflict. Each kind
// of reader has its own mark: descriptors, renames, and Sync. All marks are in the ledger, so they
// outlive the process.
//
// Caveat: the table has no bound, so that it forgets no loss. Its owner removes deleted files.
package losses

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Kind says what an inode has lost. Each kind is also reported to the readers of the kinds before it.
type Kind uint8

const (
	OfName     Kind = iota // a new or removed name; Sync and the open descriptors report it
	OfMetadata             // attributes, or entries of a directory; so does a descriptor that is opened later
	OfData                 // so does a rename or link
)

// Table has the losses of one mount. Its methods may be called from any goroutine.
type Table struct {
	ledger     *ledger.Ledger
	incomplete atomic.Int64 // how many entries have Content

	mu      sync.Mutex
	entries map[fs.Ino]*entry
	forSync error
	notify  func(fs.Ino, error)
}

// entry is the losses of one inode. In its record, Unreported is the mark for a descriptor that is
// opened later, and Content is the mark for renames.
type entry struct {
	*ledger.Change
	last error
}

// countMax is the count of losses from which on each fsync fails, until the inode is closed.
const countMax = math.MaxUint16

// New returns an empty table.
func New(l *ledger.Ledger) *Table {
	return &Table{ledger: l, entries: map[fs.Ino]*entry{}}
}

// OnLoss has fn called by Record. fn must neither block nor use the table. It may be nil.
func (t *Table) OnLoss(fn func(fs.Ino, error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notify = fn
}

// Record adds a loss. An fsync of the file's directory reports it, too.
func (t *Table) Record(ino fs.Ino, kind Kind, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.add(ino, kind, cause)
	if t.ledger.Name(ino, &e.Name); e.Name.Dir != 0 && !e.Name.IsDir && fs.CodeOf(cause) != fs.CodeStale {
		t.add(e.Name.Dir, OfMetadata, cause)
	}
	t.setForSync(cause)
	if t.notify != nil {
		t.notify(ino, cause)
	}
}

func (t *Table) add(ino fs.Ino, kind Kind, cause error) *entry {
	e := t.entries[ino]
	if e == nil {
		e = &entry{Change: t.ledger.AddChange(ino, false)}
		t.entries[ino] = e
	}
	e.last, e.Losses = cause, min(e.Losses, countMax-1)+1
	e.Error.Store(uint32(fs.CodeOf(cause)))
	if kind >= OfMetadata {
		e.Unreported.Store(true)
	}
	if kind == OfData && !e.Content {
		e.Content = true
		t.incomplete.Add(1)
	}
	return e
}

func (t *Table) setForSync(cause error) {
	t.forSync = cause
	t.ledger.SyncError.Store(uint64(fs.CodeOf(cause)))
}

// Inherit takes over the losses that earlier processes have recorded. The caller removes changes from
// the ledger afterwards.
func (t *Table) Inherit(changes []*ledger.Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if code := fs.Code(t.ledger.SyncError.Load()); code != fs.CodeOK {
		t.forSync = earlierError(code)
	}
	for _, c := range changes {
		if code := fs.Code(c.Error.Load()); code != fs.CodeOK {
			e := t.add(c.Ino, unreportedKind(c), earlierError(code))
			e.Losses = max(e.Losses, c.Losses) // version 0.1.0 has no count
		}
	}
}

func unreportedKind(c *ledger.Change) Kind {
	switch {
	case !c.Unreported.Load():
		return OfName
	case c.Content:
		return OfData
	}
	return OfMetadata
}

// InheritCode takes over a loss that an older version has handed over outside of its records.
func (t *Table) InheritCode(ino fs.Ino, kind Kind, code fs.Code) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(ino, kind, earlierError(code))
}

func earlierError(code fs.Code) error {
	return fmt.Errorf("before this process took over the mount: %w", fs.FromCode(code))
}

// Has reports whether an inode has an entry.
func (t *Table) Has(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.entries[ino] != nil
}

// Inodes returns the inodes that have an entry.
func (t *Table) Inodes() []fs.Ino {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.entries))
}

// Closed is called when an inode has no cursors any more. It removes the entry if no reader is left.
func (t *Table) Closed(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[ino]; e != nil && !e.Unreported.Load() {
		delete(t.entries, ino)
		t.ledger.Changes.Remove(e.Change)
	}
}

// Deleted is called for an inode that does not exist, so that no program can open or rename it.
func (t *Table) Deleted(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[ino]; e != nil {
		t.allowRename(e)
		e.Unreported.Store(false)
	}
}
