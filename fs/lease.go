package fs

import (
	"context"
)

// LeaseMode is the strength of a lease. A stronger mode includes the weaker ones.
type LeaseMode uint8

// The modes of leases. An inode has one exclusive lease, or any number of shared ones.
const (
	LeaseNone      LeaseMode = iota
	LeaseShared              // the holder may cache the inode
	LeaseExclusive           // the holder may also delay sending its changes to the leader
)

func (m LeaseMode) String() string {
	if m > LeaseExclusive {
		return "unknown"
	}
	return [...]string{"none", "shared", "exclusive"}[m]
}

// LeasesMax is how many leases one session may hold with leaders of any version.
const LeasesMax = 1 << 17

// ManyLeasesMax takes the place of LeasesMax after Event.ManyLeases. Mounts keep half of either number
// at most, because their releases take a moment.
const ManyLeasesMax = 1 << 21

// AlsoMax bounds LeaseCall.Also.
const AlsoMax = 64

// LayoutSpare is how many extents a reply has behind LeaseCall.NeededUntil. They take about as long
// as the call itself.
const LayoutSpare = 64

// GuessMax bounds LeaseCall.Upgrade, and the directories and entries of a Walk.
const GuessMax = 1024

// Lease is a session's right to cache or to change one inode. The leader grants it. Package
// fs/lease describes the protocol.
type Lease struct {
	Ino  Ino
	Mode LeaseMode // LeaseNone: the call succeeded, but the mount must not cache its reply
	// Seq distinguishes the leases that one leader has granted on the inode; later ones have
	// greater numbers, from 1 up. 0 means that the session held the lease before this leader's
	// term.
	Seq uint64
}

// Revocation revokes a lease: the session must release the lease Seq, but may keep it in the weaker
// mode To. The leader may repeat this, also with a lower To.
type Revocation struct {
	Session SessionID // who holds the lease; 0 in what the session itself receives
	Ino     Ino
	Seq     uint64
	To      LeaseMode
	// Optional says that another session has only guessed that it will need the inode. The mount
	// releases the lease if it has no use for it, and otherwise does nothing. No call waits for that.
	// Mounts of older versions do not receive these.
	Optional bool
}

// LeaseRelease releases a lease: the session keeps no more than Mode of the lease Seq. Before, the
// mount has flushed what it had changed, and has dropped the inode from its own and its kernel's
// caches, as far as Mode demands. A mount may also release a lease that the leader has not revoked.
type LeaseRelease struct {
	Ino  Ino
	Seq  uint64
	Mode LeaseMode
}

// ErrStillFlushing is an ErrUnavailable: a call needed a file to which another mount has written,
// and timed out while that mount was flushing its data. The flush makes progress, so the caller
// should try again.
var ErrStillFlushing error = stillFlushing{}

// stillFlushing leaves out the text of ErrUnavailable: the cluster has a quorum.
type stillFlushing struct{}

func (stillFlushing) Error() string {
	return "another mount is still flushing what it has written, or waits for space to do so"
}

func (stillFlushing) Unwrap() error { return ErrUnavailable }

// LeaseCall is attached to the context of a call to [Meta]. It tells the leader which session makes
// the call and which leases the session would like to get with the reply. The call fills in Term,
// Got, Records and Listings.
//
// A call without a LeaseCall, or without a session, gets no leases. It still waits until
// conflicting leases of other sessions are released.
type LeaseCall struct {
	Session SessionID
	Epoch   Epoch
	// Want is the mode of the leases that the mount would like to get:
	//   - Lookup: on the directory, and on the inode that was found.
	//   - Readdir: on the directory, and on all inodes that are listed. Leases on these are
	//     exclusive if no other session holds or wants one, shared otherwise. With LeaseNone, the
	//     attributes of the listed inodes may be old: the leader does not wait for other sessions.
	//   - Commit: on all inodes that the transaction creates, if Want is LeaseExclusive.
	//   - Other reads: on the inode.
	Want LeaseMode
	// Page is for a Getattr whose reply allows a page of the file into the kernel's page cache,
	// where memory mappings read it without asking the mount. Instead of getting a reply without a
	// lease, the call waits behind the sessions that want to change the inode, for a bounded time.
	Page bool
	// Stray is for a Commit of pages that were changed through a shared memory mapping. The leader
	// revokes the leases of other sessions on the file, but the Commit waits only for an exclusive one.
	Stray bool
	// Changed is for a Commit. It lists the files whose data the transaction changes (see the
	// function Changed), except for those that it changes only through a shared memory mapping. The
	// leader removes the file capabilities of these files in the same transaction: it appends
	// operations, and TxResult has a Result for each of them. Leaders of older versions do not.
	Changed []Ino
	// Journal is for a Commit of operations that the mount has already applied to its own records,
	// under exclusive leases. The leader grants exclusive leases on all inodes that the transaction
	// creates, or fails with ErrUnavailable without having proposed it. Only leaders that say so in
	// their events support this (Event.Journal).
	Journal bool
	// Acknowledged is for a Commit of changes whose calls have returned. A refusal would lose them,
	// so they may exceed a quota by 64 MiB and 8192 inodes. That needs feature level 12.
	Acknowledged bool
	// Compact is for a Commit. It lists the files whose data is inline only to save time. The leader
	// moves that data to storage nodes within seconds; see Event.Compacts.
	Compact []Ino
	// Direct is for a Commit of changes that the mount's caches do not contain yet. The leader lets no
	// other session see them while the mount has an exclusive lease; see lease.Table.Overtaken. Only
	// older leaders need the flag for that.
	Direct bool
	// Also is for a Layout. It lists other files on which the session holds leases, at most AlsoMax.
	// If they are small, Records says where their bytes are stored, too.
	Also []Ino
	// Open is for a Commit. It lists inodes that the session has open, and that lose a name. The
	// leader pins them for the session before the transaction is decided.
	Open []Ino
	// FirstOpen is for a Pin: a program opens the inode, and the session has no other handle on it.
	// The leader returns ErrNotExist if it is a file that has no name and that no other session has
	// open. Leaders of older versions do not.
	FirstOpen bool
	// Speculative is for a Readdir that no program has asked for. The leader does not wait for leases
	// on the listed inodes, except for Name. It grants only the leases that are available at once and
	// that the session lacks, in the mode Want at most. The attributes of the other inodes may be old.
	// On the directory it asks for a shared lease at most. Leaders of older versions treat the call
	// like any Readdir.
	Speculative bool
	// Sorted is for a Readdir. It asks for the entries by rising Dirent.SortKey, from the key SortedFrom
	// on, which has SortKeyMax bytes at most. The cookie is ignored. Listing.Sorted says whether the
	// leader has done that: none does for the list of snapshots, and older ones never do.
	Sorted     bool
	SortedFrom string
	// NeededUntil is for a Layout. Unless it is 0, the leader may cut the reply LayoutSpare extents
	// behind this offset. Leaders of older versions do not.
	NeededUntil uint64

	// The next three fields are guesses of what the session will need. If the call revokes a lease of
	// another session anyway, that session also gets optional revocations for the guessed inodes. The
	// leader then grants the leases that are available. Leaders of older versions ignore guesses.

	// Name is for a Speculative Readdir: the name that a program is looking up. The other listed
	// inodes are the guess.
	Name string
	// Upgrade is for a Getattr that wants an exclusive lease. It lists inodes on which the session
	// holds shared leases and would like exclusive ones. Their records come without extents.
	Upgrade []Ino
	// Walk is for a Readdir that wants leases, and is not Speculative.
	Walk Walk

	Term uint64 // the Raft term of the leader that granted Got
	// Got lists the leases that were granted, in no order. A wanted lease that is missing, or has
	// the mode LeaseNone, was not granted.
	Got []Lease
	// Records has the records of the inodes in Got, as of the reply, and where the bytes of small
	// files are stored. For a Lookup it also has the record of the name. A Commit, and leaders of
	// older versions, send none.
	Records []Record
	// Listings has the directories that were listed for Walk, in the order of the walk.
	Listings []DirListing
}

// Walk asks the leader to list the directories that a program will probably list next: depth first
// the subdirectories among the entries of the reply, and then Dirs and their subdirectories. The
// leader skips directories that do not fit. It grants shared leases on the others and on their
// entries, where these are available.
type Walk struct {
	Entries int // how many entries to list at most; each directory counts as one more
	Dirs    []Ino
}

// DirListing has all entries of a directory. Of their attributes only Ino and Type are set.
type DirListing struct {
	Dir     Ino
	Entries []Dirent
}

type leaseCallKey struct{}

// WithLeases returns a context for one call to [Meta]. The call fills in c before it returns
// without an error.
func WithLeases(ctx context.Context, c *LeaseCall) context.Context {
	return context.WithValue(ctx, leaseCallKey{}, c)
}

// LeasesOf returns the LeaseCall that WithLeases attached to the context; nil if there is none.
func LeasesOf(ctx context.Context) *LeaseCall {
	c, _ := ctx.Value(leaseCallKey{}).(*LeaseCall)
	return c
}
