package fs

import "context"

// LockKind is one of the two kinds of file locks. As on Linux, locks of different kinds do not
// conflict.
type LockKind uint8

// The kinds of file locks.
const (
	LockRange LockKind = iota + 1 // fcntl(2): byte ranges, of a process or an open file description
	LockFlock                     // flock(2): the whole file, of an open file description
)

func (k LockKind) String() string {
	switch k {
	case LockRange:
		return "fcntl"
	case LockFlock:
		return "flock"
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler: JSON output has the name instead of the number.
func (k LockKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// LockType is the mode of a lock. Several owners may hold read locks on a byte; a write lock
// excludes all others.
type LockType uint8

// The modes of locks.
const (
	LockRead LockType = iota + 1
	LockWrite
	// LockReadAtLeast requests a read lock on the bytes on which the owner has no write lock. Nobody
	// holds a lock of this type. It needs Event.Downgrades.
	LockReadAtLeast
)

func (t LockType) String() string {
	switch t {
	case LockRead, LockReadAtLeast:
		return "read"
	case LockWrite:
		return "write"
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler: JSON output has the name instead of the number.
func (t LockType) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// LockEnd is the Lock.End of a lock that reaches to the end of the file, however long it becomes.
const LockEnd = 1<<63 - 1

// Lock is a file lock that an owner holds or requests.
type Lock struct {
	Ino        Ino
	Kind       LockKind
	Owner      uint64 // the lock owner's number in the mount's kernel; unique within the session
	PID        uint32 // the process that requested the lock, on the mount's machine; 0: unknown
	Type       LockType
	Start, End uint64 // first and last byte; 0 and LockEnd for LockFlock
}

// LockAction is the action that a LockCall requests.
type LockAction uint8

// The actions.
const (
	LockTry    LockAction = iota + 1 // take the lock, unless another owner's lock conflicts
	LockWait                         // the same, but wait in a queue while there is a conflict
	LockUnlock                       // release the owner's locks in the range
	LockCancel                       // stop waiting
	LockTest                         // report a conflicting lock, and take none
	// LockChecked replies to Event.LockChecks for one inode: the locks of all files that programs had
	// closed when the event arrived are released. Ticket is Event.LockCheck. The call has no Seq.
	LockChecked
	// LockDowngrade turns the owner's write locks in the range into read locks. It takes no lock, and so
	// meets no conflict. It needs Event.Downgrades.
	LockDowngrade
)

// LockCall is a request about one file lock.
//
// Calls may be repeated: a repetition has the same Seq and gets the first reply again. The leader
// remembers the replies to the calls in Open, which the mount may still repeat. It refuses
// (LockStale) every other call with a Seq lower than the highest that it has seen: the mount has
// given these up.
type LockCall struct {
	Seq    uint64   // number of the call in its session, rising
	Open   []uint64 // lower numbers of calls without a reply, rising; at most LockOpenMax
	Action LockAction
	Ticket uint64 // for LockWait and LockCancel, not 0: identifies the wait within the session
	Lock   Lock   // LockUnlock and LockDowngrade ignore Type

	// Delegable says that the mount can take over the decisions about the locks of this file
	// (LockAnswer.Delegated).
	Delegable bool
	// Returns is the Seq of the call with which the mount took them over, if this call gives them
	// back. Then Held lists all locks that the session has on the file. The leader records them
	// before it carries the call out.
	Returns uint64
	Held    []Lock
}

// Bounds of file locks.
const (
	LockOpenMax    = 512     // calls without a reply of one session
	LocksMax       = 16384   // locked ranges of one session
	LocksHereMax   = 1024    // locked ranges of a session that decides about locks itself
	LockWaitsMax   = 4096    // waiting calls of one session
	LocksTotalMax  = 1 << 20 // locked ranges of all sessions
	LocksListedMax = 4096    // entries in one reply of LockLister
)

// LockState is the outcome of a LockCall.
type LockState uint8

// The outcomes.
const (
	// LockGranted: the owner holds the lock (LockTry, LockWait, LockCancel), has released it
	// (LockUnlock, LockDowngrade), or could get it (LockTest).
	LockGranted LockState = iota + 1
	// LockBusy: another owner's lock conflicts. For LockCancel: the owner does not hold the lock,
	// and no longer waits for it.
	LockBusy
	// LockQueued: the call waits in the queue. Event.Tickets tells the mount when to repeat it.
	LockQueued
	// LockLater: some sessions have not told the leader their locks yet, because the leader is new
	// or has delegated the file, or has not got the reply to a lock check (Event.LockChecks).
	// Repeat the call after a moment.
	LockLater
	// LockDeadlock: the owners of the conflicting locks wait for this owner.
	LockDeadlock
	// LockFull: the session or the cluster has too many locks.
	LockFull
	// LockStale: the mount has given up this call already.
	LockStale
)

// LockAnswer is the reply to a LockCall.
type LockAnswer struct {
	State    LockState
	Conflict Lock // if a LockTest found LockBusy: a conflicting lock
	Own      bool // Conflict is of the same session: its PID is a process of the caller's machine

	// OpenElsewhere says that other sessions have the file open, too. Leaders of older versions
	// leave it false.
	OpenElsewhere bool

	// Delegated says that the mount decides about all locks of the file from now on, until it makes
	// the next call about them (LockCall.Returns). The leader asks for that with Event.LockRecalls.
	// The first reply to a call may say so, but none to a repetition.
	Delegated bool
}

// LockReclaim lists a session's locks for a leader that does not know them.
type LockReclaim struct {
	Locks []Lock // all locks that the session holds
	Seq   uint64 // the highest LockCall.Seq so far; the mount has given up all calls up to here
	// Died is above the numbers of all calls by a process of the mount that has died. The leader
	// forgets what these have asked for, and Locks takes the place of what they have got.
	Died uint64
	// From is the suspended session that has held these locks so far; see Event.Conflict. If the
	// leader cannot prove that nobody else has had one of them, it ends the claiming session.
	From SessionID
}

// Locker manages file locks. The leader keeps them in memory (see raftmeta/leader/DESIGN.md); after a
// change of leaders, the mounts tell the new one their locks. The locks of a session end with it.
type Locker interface {
	// Lock executes one call; LockAnswer.State is the outcome. After ErrUnavailable the outcome is
	// unknown: the mount must repeat the call, or give it up with a later one. ErrFenced: the
	// session has ended, and its locks with it. ErrAccess: the session has not pinned the inode.
	Lock(ctx context.Context, s Session, c *LockCall) (LockAnswer, error)
}

// LockStatus describes a lock for `dfs lock ls`.
type LockStatus struct {
	Lock
	Waiting bool // the lock is requested, but not granted yet
	Since   Time // when this leader learned of the lock or the request, by its clock
	Session SessionID
	Host    string // the mount's machine
	Path    string // the mount point
	File    string // a path of the inode in the cluster; empty if it has none, or the search took too long
}

// LockList is the reply of a LockLister.
type LockList struct {
	Locks      []LockStatus // by inode; granted locks first, then the queue in its order
	More       int          // how many locks were left out
	Unreported int          `json:"Owing"` // sessions that have not told the leader all their locks yet
	Time       Time         // the leader's clock
}

// LockLister lists file locks for operators.
type LockLister interface {
	// Locks returns at most limit locks (1 … LocksListedMax) on the inode, or on all inodes if ino
	// is 0.
	Locks(ctx context.Context, ino Ino, limit int) (*LockList, error)
}
