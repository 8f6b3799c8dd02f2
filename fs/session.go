package fs

import (
	"context"
	"strings"
	"time"
)

// Sessions registers mounts, and records which inodes each of them has open.
//
//	OpenSession ──▶ Attach ──▶ Stream: keepalives up, events down ──▶ CloseSession
//	                  ▲              │
//	                  └── new leader ┘
//
// A session that does not send keepalives for its time-out is ended by the leader ("fenced"). A
// courteous one is only "away" until somebody needs what it holds; see Mount.Courteous.
type Sessions interface {
	// OpenSession registers a mount. ErrAccess: the mount's certificate does not allow this
	// subtree. ErrNotExist, ErrNotDir: the subtree is not a directory.
	OpenSession(ctx context.Context, who Mount) (Session, error)
	// CloseSession ends a session that has nothing left to flush, and releases its pins. Closing a
	// session twice is not an error.
	CloseSession(ctx context.Context, s Session) error
	// Attach opens the session's stream to the leader. ctx bounds only the opening; the stream
	// lives until its Close. ErrFenced: the session has ended.
	//
	// A new leader does not know which inodes and leases a session holds, so held lists them. The
	// stream's first keepalive completes the list with the inodes that the mount opened during the
	// call. The leader deletes no orphan before it has the complete lists of all sessions. After
	// the first keepalive it releases the session's older pins that are in neither list.
	//
	// The session does not hold leases that are missing from the list, except for those that this
	// leader granted after the call was made.
	//
	// ErrBusy: too many sessions are attached, from this machine or in all.
	Attach(ctx context.Context, s Session, held Held) (Stream, error)
	// Pin protects an inode from deletion, and returns its attributes. The pin lasts until the
	// session releases it (Keepalive.Unpins) or ends. Pinning an inode twice is the same as pinning it
	// once. ErrNotExist: the inode has been deleted.
	Pin(ctx context.Context, s Session, ino Ino) (Attr, error)
	// AllocInos allocates n inode numbers to the session, 1 … InoRangeMax.
	AllocInos(ctx context.Context, s Session, n int) (InoRange, error)
}

// RestPath is the prefix of Mount.Path in the session of a node's HTTP front end, which is not a
// mount. The node's name follows.
const RestPath = "rest of "

// The Mount.Path of the other gateways.
const (
	S3Path     = "dfs serve s3"
	WebDAVPath = "dfs serve webdav"
)

// BackupPath is the Mount.Path of the session of "dfs backup". While the disks have room, the cluster
// keeps the blobs that become garbage during such a session.
const BackupPath = "dfs backup"

// RestorePath is that of "dfs restore". The cluster erasure-codes its data without the usual delay.
const RestorePath = "dfs restore"

// CompactorPath is the Mount.Path of a session in which a node moves data to a new blob. Such a
// session holds no leases, locks or pins. It is not listed among the mounts, and ends when the leader changes.
const CompactorPath = "dfsnode's compactor"

// Mount describes the owner of a session, for operators.
type Mount struct {
	Host    string
	PID     int
	Path    string // the mount point, or RestPath and a node's name
	Version string
	Opened  Time
	// Subtree and ReadOnly restrict the session; see Scope. OpenSession gets what the mount asks
	// for. In replies they also contain the restrictions of the mount's certificate.
	Subtree  string
	ReadOnly bool
	// Courteous asks the leader to keep the session while it is silent, until somebody needs what it
	// holds, or for AwayMax. In return the mount treats its shared leases on directories as void
	// whenever its lease time has lapsed. The session's record does not store this field: the leader
	// learns it from OpenSession, and a later leader from Keepalive.Courteous.
	Courteous bool
}

// IsGateway reports whether a session serves accounts.
func (m *Mount) IsGateway() bool {
	return strings.HasPrefix(m.Path, RestPath) || m.Path == S3Path || m.Path == WebDAVPath
}

// LockTimeouts is how long a silent mount keeps its file locks while other mounts wait for them, in
// session time-outs. By default that is 90 s, as with the NFS server of Linux. It applies only to
// mounts that set Mount.Courteous, which asks the leader to keep their session while they are away.
const LockTimeouts = 9

// AwayMax is how long one leader keeps a courteous session that is silent.
const AwayMax = 24 * time.Hour

// Session is the registration of a mount with the cluster.
type Session struct {
	ID      SessionID
	Epoch   Epoch
	Cluster string // the cluster's id
	// TimeoutMillis is how long the session lives without an acknowledged keepalive, milliseconds. The
	// mount counts this time from the moment in which it *sent* the last keepalive that was
	// acknowledged. After that it must not use its leases.
	TimeoutMillis int64
	// Replicas is how many copies a blob should have. MinReplicas is how many it must have when its
	// transaction is committed; it rises when nodes join, see Event.MinReplicas.
	Replicas    int
	MinReplicas int

	Root     Ino  // the session can read and change only what is below this directory
	ReadOnly bool // the session can change nothing
	// NeedsFileRef says that every read of a blob must name the file that the bytes belong to, because
	// the session's certificate does not allow all files; see blob.FileRef.
	NeedsFileRef bool `json:"Claims"`
	// Squash is that of the certificate. The cluster refuses what none of its users could do.
	Squash Squash `json:",omitzero"`
}

// HidesFiles reports whether there may be files that the session cannot read.
func (s *Session) HidesFiles() bool { return s.Root != RootIno && s.Root != 0 || s.Squash.On() }

// InoRange is the inode numbers From … From+N-1.
type InoRange struct {
	From Ino
	N    int
}

// Held lists what a session holds, for a leader that does not know it.
type Held struct {
	Pins   []Ino   // all inodes that the mount has open, or is opening
	Leases []Lease // Seq is ignored

	// Flushed is the same as in a Keepalive: keepalives that would have shown progress may have been
	// lost with the stream before.
	Flushed uint64

	// CanResume says that the mount understands Event.Suspension. Work is its answer to that.
	CanResume bool
	Work      Work
}

// Work is what a suspended session wants to go on with. If another session has changed or locked
// any of it, the session cannot go on.
type Work struct {
	Suspension uint64 // of the Event
	Bases      []Base // one for each lease and each file with unflushed data
	Locked     []Ino  // the files with locks
	MovesLocks bool   // the mount understands Event.Conflict
}

// Base is the committed state of an inode that a mount's changes build on.
type Base struct {
	Ino     Ino
	Mode    LeaseMode
	Version uint64 // 0: the inode is new, or the mount does not know
	IsNew   bool   // the mount has created it, and does not know that to be committed

	// Names is set if the inode is a directory in which the work only adds and removes these names.
	// Others may then have changed its other names, as long as its rules are the same; see
	// state.Partial.RulesOf.
	Names []string
	Rules uint64
}

// BaseNamesMax bounds the Names of all bases of a Work.
const BaseNamesMax = 1 << 16

// Stream connects a session with the leader. The mount sends keepalives and receives events. One
// goroutine may call Send while another one calls Recv.
//
// When the leader changes or dies, Recv returns an error, and the mount must call Attach again.
// ErrFenced means that the session has ended.
type Stream interface {
	Send(Keepalive) error
	Recv() (Event, error)
	Close() error
}

// Keepalive is a keepalive. A mount sends it periodically to keep its session, and to tell the leader
// what it has opened, closed and released.
type Keepalive struct {
	Seq uint64 // rises; the reply has the same number in Event.Ack
	// Sent is set by the network client, not by the mount.
	Sent SendTime
	// Pins lists the inodes that the mount has opened without a call to the leader, under a lease
	// that protects the inode from removal. The leader registers them before it handles Releases, which
	// may end that protection. The first keepalive of a stream also lists the inodes that the mount
	// opened while Attach ran.
	Pins     []Ino
	Unpins   []Ino          // inodes that no program on the mount has open any more
	Releases []LeaseRelease // leases that the mount has released
	// Activity counts the mount's requests so far, for operators.
	Activity Activity
	// Load says who has made the latest of them; nil: no news.
	Load *LoadReport
	// Locks lists all file locks of the session. Only the first keepalive of a stream has it, for a
	// leader that does not know the locks.
	Locks LockReclaim
	// Flushed measures the progress of flushes: it grows with each byte that is sent to a storage
	// node, and with each blob that is stored. It is 0 unless the mount is releasing a lease. While
	// it grows from keepalive to keepalive, the leader gives the session more time to release the
	// lease.
	Flushed uint64
	// Late says that the mount has accepted something more than ReservationLate ago, and has not
	// flushed it yet. So the leader keeps the session's reservations.
	Late bool
	// ChecksLocks says that the mount replies to Event.LockChecks. Only the first keepalive of a
	// stream has it.
	ChecksLocks bool
	// Version, PID and Courteous are these fields of Mount, for the process that continues the session
	// now. After an upgrade in place another process has opened it. Only the first keepalive of a
	// stream has them, and mounts of older versions send none.
	Version   string
	PID       int
	Courteous bool

	// Barrier is the last Event.Barrier that the mount has followed. Only mounts with
	// Held.CanResume send it.
	Barrier uint64
	// Tidy is the same for Event.Tidy.
	Tidy uint64

	// ChecksWriters says that the mount replies to Event.WriterChecks. Only the first keepalive of a
	// stream has it.
	ChecksWriters bool
	// WriterCheck is the number from the event that the keepalive replies to, or 0. Writing has those of
	// the event's files that the mount is still writing.
	WriterCheck uint64
	Writing     []Ino
}

// Event is an event that the leader sends to a mount. Fields without news are zero.
type Event struct {
	Ack         uint64       // the Seq of the latest keepalive that is acknowledged; 0: none
	Term        uint64       // the leader's Raft term; leases that were granted in another one are ignored
	Revocations []Revocation // leases that the mount must release
	// Extended gives the session another time-out, from now on, to release the leases that the
	// leader has revoked before. It is sent before the reply to any later keepalive.
	Extended bool
	Nodes    []NodeInfo // the members of the cluster; nil: no news
	// MinReplicas, sent with Nodes, is how many copies a blob must have at commit from now on.
	MinReplicas int
	Tickets     []uint64 // waiting lock calls (LockWait) that the mount should repeat now
	// LockRecalls lists files about whose locks the leader has to decide again. The mount responds
	// with a LockCancel for each, even if it does not know of a delegation (LockAnswer.Delegated).
	LockRecalls []Ino
	// LostLocks lists files on which the leader has not accepted the locks of Keepalive.Locks, because the
	// session may no longer open them. It comes before the Ack of that keepalive.
	LostLocks []Ino
	// LockChecks lists files on which a lock of this mount is in the way of another mount's
	// request. The mount responds with a LockChecked for each, which has the number LockCheck.
	LockChecks []Ino
	LockCheck  uint64
	// WriterChecks lists files of which another mount wants to know whether this one is still writing them;
	// see WriterChecker. The mount replies to each such event with a keepalive that has the number WriterCheck.
	WriterChecks []Ino
	WriterCheck  uint64
	// Limits, sent with Nodes, says that space is limited: there are quotas or policies, or the
	// disks are nearly full. The mount must then reserve space (see Space) before it accepts data
	// into memory.
	Limits bool
	// ReservesInodes, sent with Limits, says that the disks have enough space, and that the
	// leader reserves inodes, too. Then mounts may go on applying operations themselves.
	ReservesInodes bool
	// RateLimits, sent with Nodes, are the limits that the session must enforce.
	RateLimits []RateLimit
	// Index is the Raft index of a recently committed entry, for Tx.StagedAfter. It is sent with Nodes.
	Index uint64
	// Journal says that the leader supports LeaseCall.Journal. Every event has it.
	Journal bool
	// Compacts says that the leader supports LeaseCall.Compact, and keeps up with it. Every event says
	// whether that is so.
	Compacts bool
	// ManyLeases says that this leader and all later ones accept ManyLeasesMax leases of a session.
	// Every event says whether that is so.
	ManyLeases bool
	// Downgrades says that this leader and all later ones support LockReadAtLeast and LockDowngrade.
	// Every event says whether that is so.
	Downgrades bool
	// ChecksWriters says that the leader is a WriterChecker. Every event has it.
	ChecksWriters bool
	// BatchOps asks the mount to end its transactions after about so many operations, because other
	// sessions wait behind them; 0: any size is welcome. Every event has it.
	BatchOps uint32

	// Suspension is not 0 if the leader has taken the session's leases while it was away. The event
	// says nothing else, and is the only one of its stream. The mount must attach again, with
	// Held.Work.
	Suspension uint64
	// Conflict is set together with Suspension, in reply to Held.Work. It says that other sessions have
	// changed inodes which the work builds on, but that none has held one of this session's locks. The
	// session stays suspended. The mount opens a new session, moves the locks to it (LockReclaim.From),
	// and closes this one.
	Conflict bool
	// Barrier is not 0 while a quota or policy is about to be set. The mount drops its
	// reservations, and then repeats the number in a keepalive.
	Barrier uint64
	// Tidy changes when the space of deleted files is needed. The mount commits its deletions, and
	// then repeats the number in a keepalive.
	Tidy uint64
}
