package locktable

import (
	"context"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/lock"
	"dfs/fs/vfs/session"
)

// Handle is an open file through which locks were taken.
type Handle interface {
	Ino() fs.Ino
	// LoseLock is called when a lock that was taken through the handle is lost. All later calls on
	// the handle must fail, because its user relies on the lock.
	LoseLock()
	// LedgerID returns the ledger.Handle.ID, or 0 if there is none.
	LedgerID() uint64
}

// ownerCounter is a Handle that counts the owners which hold locks through it. The table's mutex is
// held during the call.
type ownerCounter interface{ CountOwners(change int) }

func countOwners(h Handle, change int) {
	if c, ok := h.(ownerCounter); ok {
		c.CountOwners(change)
	}
}

// key identifies an owner on one inode.
type key struct {
	ino   fs.Ino
	kind  fs.LockKind
	owner uint64
}

func keyOf(l *fs.Lock) key { return key{l.Ino, l.Kind, l.Owner} }

// Owner is one owner of locks on one inode: a process or an open file description. It exists while
// it holds a lock or has users.
type Owner struct {
	key  key
	turn chan struct{} // serializes the owner's calls

	// The rest is guarded by Table.mu.
	users         int
	record        *ledger.Item // nil: it holds nothing
	held          lock.Ranges
	session       *session.Session // under which held was granted
	pid           uint32
	handles       map[Handle]struct{}   // through which the locks were taken
	downgrades    map[*fs.Lock]struct{} // in-doubt requests that may downgrade a write lock
	reclaimedLess bool                  // Reclaim has reported a downgrade that held does not show
	shared        bool                  // other mounts had the file open when the last lock was granted
	fdClosed      bool                  // a descriptor of one of handles was closed since the last lock was granted
}

func newOwner(k key) *Owner {
	return &Owner{key: k, turn: make(chan struct{}, 1), handles: map[Handle]struct{}{}, downgrades: map[*fs.Lock]struct{}{}}
}

// Ino returns the inode on which the owner has its locks.
func (o *Owner) Ino() fs.Ino { return o.key.ino }

// All returns a lock on the whole file for this owner.
func (o *Owner) All() fs.Lock {
	return fs.Lock{Ino: o.key.ino, Kind: o.key.kind, Owner: o.key.owner, Type: fs.LockRead, End: fs.LockEnd}
}

// Begin waits until the owner has no other call in flight. The caller must call End.
func (o *Owner) Begin(ctx context.Context) error {
	if o.TryBegin() { // avoids ctx.Done, which is slow; see package lazycontext
		return nil
	}
	select {
	case o.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fs.Unavailable(ctx.Err())
	}
}

// TryBegin is Begin that returns false instead of waiting.
func (o *Owner) TryBegin() bool {
	select {
	case o.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

// End lets the owner's next call begin.
func (o *Owner) End() { <-o.turn }

// lock converts one of the owner's ranges to an fs.Lock. Table.mu is held.
func (o *Owner) lock(r lock.Range) fs.Lock {
	return fs.Lock{Ino: o.key.ino, Kind: o.key.kind, Owner: o.key.owner, PID: o.pid, Type: r.Type, Start: r.Start, End: r.End}
}

// addHandle adds a handle to an owner that holds locks. mu is held.
func (t *Table) addHandle(o *Owner, h Handle) {
	if _, has := o.handles[h]; !has {
		o.handles[h] = struct{}{}
		countOwners(h, 1)
		t.record(o)
	}
}
