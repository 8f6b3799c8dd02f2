package locktable

import (
	"context"

	"dfs/fs"
	"dfs/fs/lock"
	"dfs/fs/vfs/session"
)

// Handle is an open file through which locks were taken.
type Handle interface {
	Ino() fs.Ino
	// LoseLock is called when a lock is lost that was taken through the handle. All later calls on
	// the handle must fail, because its user relies on the lock.
	LoseLock()
}

// key identifies an owner on one inode.
type key struct {
	ino   fs.Ino
	kind  fs.LockKind
	owner uint64
}

func keyOf(l *fs.Lock) key { return key{l.Ino, l.Kind, l.Owner} }

// Owner is one owner of locks on one inode, such as a process. It exists while it holds a lock or
// somebody uses it.
type Owner struct {
	key  key
	turn chan struct{} // held during a call, so that an owner's calls follow each other

	// The rest is guarded by Table.mu.
	users    int
	held     lock.Ranges
	session  *session.Session // under which held was granted
	pid      uint32
	handles  map[Handle]struct{}   // through which the locks were taken
	lowering map[*fs.Lock]struct{} // requests that may turn a write lock into a read lock
	weakened bool                  // a leader was told of less than held, because of lowering
	shared   bool                  // other mounts had the file open when the last lock was granted
	flushed  bool                  // a descriptor of one of handles was closed since the last lock was granted
}

func newOwner(k key) *Owner {
	return &Owner{key: k, turn: make(chan struct{}, 1), handles: map[Handle]struct{}{}, lowering: map[*fs.Lock]struct{}{}}
}

// Ino returns the inode on which the owner has its locks.
func (o *Owner) Ino() fs.Ino { return o.key.ino }

// All returns a lock that covers everything the owner can hold.
func (o *Owner) All() fs.Lock {
	return fs.Lock{Ino: o.key.ino, Kind: o.key.kind, Owner: o.key.owner, Type: fs.LockRead, End: fs.LockEnd}
}

// Begin waits until no other call of the owner is under way. The caller calls End afterwards.
func (o *Owner) Begin(ctx context.Context) error {
	if o.TryBegin() { // to ask for ctx.Done costs time; see package lazycontext
		return nil
	}
	select {
	case o.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fs.Unavailable(ctx.Err())
	}
}

// TryBegin is Begin that does not wait. It returns false if another call is under way.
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

// lock returns one of the ranges that the owner holds as a lock. Table.mu is held.
func (o *Owner) lock(r lock.Range) fs.Lock {
	return fs.Lock{Ino: o.key.ino, Kind: o.key.kind, Owner: o.key.owner, PID: o.pid, Type: r.Type, Start: r.Start, End: r.End}
}
