package ledger

import (
	"time"

	"dfs/fs"
)

// Mount describes the connection to the kernel. It never changes.
type Mount struct {
	Dir     string
	Device  string // major:minor
	Block   bool   // the type is fuseblk
	Init    []byte // the kernel's first request, with only the flags that the reply has accepted
	Options map[string]string
}

// Sessions lists the mount's sessions that may still be open in the cluster.
type Sessions struct {
	Latest    fs.Session
	Asked     fs.Scope     // what the mount has asked for
	Abandoned []fs.Session // of processes that have died
	// IsMovingLocks says that no leader has confirmed the locks for Latest; see fs.Event.Conflict.
	IsMovingLocks bool `json:",omitempty"`
}

// Root has the permissions of the root directory, through which programs reach the status files.
type Root struct {
	Attr fs.Attr
	ACL  []byte
}

// Rescue is a vfs.Rescue that is done.
type Rescue struct {
	Dir                          string
	Done                         bool
	Complete, Incomplete, Failed int
	HasLog                       bool
}

// Losses is fusefs.Losses.
type Losses struct {
	Count  uint64
	Paths  []string
	Last   time.Time
	Copies map[string]string `json:",omitempty"`
}

// Handover is what a process adds when it leaves in order. It has committed all changes before. The
// next process removes it before it changes anything.
type Handover struct {
	Session *Session // nil: it has just ended
	// Requests up to the number EndedUpto began under a session that has ended, perhaps with locks.
	EndedUpto      uint64
	EndedWithLocks bool

	Leases      []fs.Lease
	LeasesUntil time.Duration // by CLOCK_BOOTTIME
	Releasing   []fs.Ino      // leases whose release has begun
	// MoreLeases continues Leases, and has no open inode. Older versions could not list so many for the
	// leader. They ignore these, and so have the kernel drop the inodes.
	MoreLeases []fs.Lease `json:",omitempty"`
	// These are the fields of the leader's last fs.Event.
	Limits, ReservesInodes, Journal bool
	Downgrades                      bool `json:",omitempty"`

	Locks    Locks
	Inodes   []Inode
	Mappings []Mapping
	Dropped  []fs.Ino           // removed files whose data was never flushed, the oldest first
	Late     map[uint64]fs.Code // of version 0.1.0, by Handle.ID: an error that the handle has not reported
	LateDirs map[fs.Ino]fs.Code // the same for the next fsync of a directory

	PinRequests []fs.Ino `json:",omitempty"` // inodes that a late request may still pin
	HasCursors  bool     `json:",omitempty"` // the Handles have LossesSeen and LostStores, which replace Late
	Requests    [][]byte // that were read, but not served, in order

	Cached []CachedFile `json:",omitempty"` // of other open files, the kernel may have anything
}

// CachedFile says what the kernel has cached of an open file; see package kernelcache.
type CachedFile struct {
	Ino        fs.Ino
	Version    uint64  // no page is older
	Mtime      fs.Time // in the last reply, like Size
	Size       uint64
	NewestSize uint64 // that the mount has seen
	SizeMax    uint64 // that the kernel may have
	Grown      bool   // the pages must be dropped before the kernel's size is raised
}

// NumbersSkipped is added to each counter of calls in a Handover. A background task of the process that
// leaves may still take a number, to send access times or to return a delegation.
const NumbersSkipped = 1 << 20

// FirstNumber is where this process begins to count its calls in a session whose last process has
// died. Each process before it has begun at least 2^44 lower.
func (c *Counters) FirstNumber() uint64 { return c.Process.Load() << 44 }

// Session has the numbers that a session has used.
type Session struct {
	Tx, Blob  uint64
	Inos      fs.InoRange
	Allocated []fs.InoRange
}

// Locks are the file locks of a session.
type Locks struct {
	Call, Ticket uint64 // the numbers that were used last
	Died         uint64 // see fs.LockReclaim
	Owners       []LockOwner
	Delegations  []Delegation
}

// LockOwner is the locks of one owner on one inode.
type LockOwner struct {
	Held             []fs.Lock
	Handles          []uint64 // Handle.ID
	Shared, FdClosed bool
}

// Delegation is the right to decide the locks of a file, which came with the reply to a call.
type Delegation struct {
	Ino      fs.Ino
	Call     uint64
	Recalled bool
}

// Inode is the state of an open file or directory.
type Inode struct {
	Attr                        fs.Attr
	Gone, HadStores, StalePages bool
}

// Mapping says which pages the kernel has of a file that programs may have mapped; see package mapped.
type Mapping struct {
	Ino           fs.Ino
	Stale, Fenced bool
	Twins         map[uint64][]byte // by page
	Replaced      []fs.Range        // whose write-back is skipped
}
