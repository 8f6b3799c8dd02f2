// Package command defines the entries of the Raft log: batches of commands in a versioned binary
// format.
//
// A log entry is one [Batch]. Most commands are transactions of mounts ([Tx]); the others manage
// sessions, nodes, blobs, join tokens and quotas. The log and the RPC from mount to leader use the
// same encoding, so the mount encodes a transaction once and the leader passes the bytes on.
//
// A node that finds an unknown version or kind must stop. If it skipped the entry, its state would
// differ from the other nodes'.
package command

import (
	"reflect"

	"dfs/fs"
)

// Command is one entry of a batch.
type Command interface{ isCommand() }

// Tx is a transaction of a mount. It is applied only if its session is alive and has the same
// epoch.
type Tx struct {
	fs.Tx
	// Acknowledged lets the transaction exceed quotas by a margin; see fs.LeaseCall.Acknowledged.
	Acknowledged bool
}

// Init initializes the cluster and must be the first command. A second Init changes nothing.
type Init struct {
	Cluster  string // random id
	Time     fs.Time
	Replicas int
	// wanted number of votes for a new blob; fewer are enough while there are fewer nodes
	MinReplicas    int
	InlineMax      int   // bytes
	SessionTimeout int64 // milliseconds
	// the first nodes; all of them store blobs. Only ID, Addr and Zone are kept
	Founders []fs.NodeInfo
}

// OpenSession registers a mount. The reply is an fs.Session, whose epoch is the index of this
// entry. The leader has already restricted Mount.Subtree and Mount.ReadOnly to what the owner's
// certificate allows.
type OpenSession struct {
	Mount fs.Mount
	Owner fs.Owner
}

// EndSession ends a session. Later commits with its epoch are refused. It changes nothing if there
// is no such session.
type EndSession struct {
	Session fs.SessionID
	Epoch   fs.Epoch
	Expired bool // the session timed out; false: the mount closed it
}

// MarkAbsence records that a session is away, or that it is back. It changes nothing if there is no
// such session, or if that has a later mark. It needs feature level 9.
type MarkAbsence struct {
	Session fs.SessionID
	Epoch   fs.Epoch
	Mark    AbsenceMark
}

// AbsenceMark counts how often a session has gone away or has come back.
type AbsenceMark uint64

// Away reports whether the session has gone away last.
func (m AbsenceMark) Away() bool { return m%2 == 1 }

// Suspend is MarkAbsence for a session whose leases the leader is about to take. Its transactions
// are refused with ErrUnavailable until a later mark says that it is back. It may be repeated, and
// needs feature level 12.
type Suspend struct {
	Session fs.SessionID
	Epoch   fs.Epoch
	Mark    AbsenceMark
	Locked  fs.Ino // a file on which another session is about to get a lock; 0: none
}

// NoteLocks records on which files a session may have locks. It changes nothing if there is no such
// session, or if that has a note with a higher number. It needs feature level 19.
type NoteLocks struct {
	Session fs.SessionID
	Epoch   fs.Epoch
	Note    LockNote
}

// LockNote tells a new leader which files a silent session may have locked.
type LockNote struct {
	Number uint64
	Slots  LockSlots
}

// LockSlots is a set of files, with one bit for all inode numbers that have the same hash.
type LockSlots uint64

// LockSlotOf returns the set with only the bit of ino. Fibonacci hashing separates neighbours, and
// also the first files of sessions, whose numbers differ by a power of two. Notes are stored, so
// the hash must not change.
func LockSlotOf(ino fs.Ino) LockSlots { return 1 << (uint64(ino) * 0x9e3779b97f4a7c15 >> 58) }

// AllocInos allocates inode numbers to a session.
type AllocInos struct {
	Session fs.SessionID
	Epoch   fs.Epoch
	N       int
}

// Abort aborts a transaction if it is undecided. The reply is the transaction's result.
type Abort struct {
	Tx    fs.TxID
	Epoch fs.Epoch
}

// Reap deletes orphans that no mount has open: first their extents, then the inodes. It deletes at
// most Extents extents, so a large file takes several commands. Inodes that are not orphans are
// ignored.
type Reap struct {
	Inos    []fs.Ino
	Extents int
}

// DeleteBlobs deletes garbage blobs from the blob table, after all nodes have deleted their replicas.
type DeleteBlobs struct{ Blobs []fs.BlobID }

// SetReplicas changes the list of nodes that hold a blob. Add lists nodes that now have a synced
// copy, Remove lists nodes that no longer count. It never removes the last replica.
type SetReplicas struct {
	Blob   fs.BlobID
	Add    []fs.NodeID
	Remove []fs.NodeID
	// CheckedAfter is the index of a log entry that was committed before the new copies were staged, and
	// before those that stay were verified; see fs.Tx.StagedAfter. It is 0 below feature level 15, and
	// within a MakeStripe.
	CheckedAfter uint64
}

// MakeStripe codes blobs: it registers parity blobs, which are staged already, and leaves one
// replica of each data blob. It needs feature level 6, like DissolveStripe.
type MakeStripe struct {
	Data   []SetReplicas // for each data blob; exactly one replica must be left
	Sums   [][]byte      // the checksums of the chunks of each data blob; the state does not interpret them
	Parity []fs.BlobInfo // each with one replica; the id of the first one is that of the stripe

	CheckedAfter uint64 // see SetReplicas
}

// DissolveStripe makes the live blobs of a stripe want all their replicas again. With End it ends
// the stripe, and is refused with ErrConflict while a live blob has too few replicas.
type DissolveStripe struct {
	Stripe fs.BlobID
	End    bool

	CheckedAfter uint64 // see SetReplicas
}

// PutNode adds a node, or updates its address, zone and role. A removed node cannot be added again.
type PutNode struct {
	// Only ID, Addr, Zone and Witness are kept. Witness needs feature level 16. A node begins to drain when
	// it becomes a witness, and stops when it ceases to be one.
	Node fs.NodeInfo
	// Storing means that the node has been seen to accept blobs. From then on it counts for
	// MinReplicas until it is removed; a later PutNode without Storing does not change that.
	Storing bool
}

// RemoveNode removes a node for good. Its blobs become under-replicated; from feature level 3 on,
// ForgetReplicas does that afterwards.
type RemoveNode struct{ Node fs.NodeID }

// ForgetReplicas continues to take removed nodes out of the lists of replicas. It looks at Blobs blobs.
// It needs feature level 3.
type ForgetReplicas struct{ Blobs int }

// SkipIDs makes sure that numbers of inodes and sessions that were given out before are never given out
// again, although the log does not contain that. It needs feature level 3.
type SkipIDs struct{}

// DrainNode says whether a node's replicas are to be moved to other nodes. It needs feature level 2.
// ErrInvalid: it would end the drain of a witness.
type DrainNode struct {
	Node  fs.NodeID
	Drain bool
}

// MakeSnapshot makes a snapshot of the whole tree, and records who has made it. It needs feature
// level 8.
type MakeSnapshot struct {
	Name   string
	Time   fs.Time
	Origin fs.SnapshotOrigin
	By     string // see fs.Snapshot
}

// ExpireSnapshot is RemoveSnapshot for an automatic snapshot that the cluster removes by itself. It
// needs feature level 8.
type ExpireSnapshot struct{ fs.ExpiredSnapshot }

// CreateSnapshot is MakeSnapshot without an origin. It needs feature level 4.
type CreateSnapshot struct {
	Name string
	Time fs.Time
}

// RemoveSnapshot removes a snapshot. ForgetHistory then deletes what only that snapshot had.
// ErrBusy: it is held.
type RemoveSnapshot struct{ Name string }

// SetSnapshotHold puts a hold on a snapshot, or releases it. No command removes a held snapshot. It may
// be repeated, and needs feature level 16.
type SetSnapshotHold struct {
	Name string
	Held bool
}

// AnchorSnapshot keeps the extents of a snapshot in their blobs, because a mirror is about to copy
// them. If Base is an older snapshot, only the extents written after Base are anchored, and the anchor
// of Base ends. A second command for the same Name anchors all its extents, because the mirror may
// have missed an older one. It needs feature level 18.
type AnchorSnapshot struct{ Name, Base string }

// ForgetHistory continues to delete the records that only removed snapshots had. It looks at Records
// records.
type ForgetHistory struct{ Records int }

// FreeTail frees up to Extents extents that a truncation has left; see fs.SetTail. It needs feature
// level 15.
type FreeTail struct{ Extents int }

// ScheduleSnapshots sets how many automatic snapshots are kept. It needs feature level 4.
type ScheduleSnapshots struct{ fs.SnapshotSchedule }

// PutToken adds a join token. The state stores only the hash of its secret.
type PutToken struct {
	Token  fs.JoinToken
	Secret fs.TokenHash
	Now    fs.Time // the leader's time; expired tokens are deleted
	// Maker is the name of the operator's certificate, whose revocation deletes the token. It needs
	// feature level 19.
	Maker string
}

// RedeemToken uses a join token once. A key that has used the token before does not consume another
// use.
type RedeemToken struct {
	fs.Redemption
	Now fs.Time // the leader's time; expired tokens are deleted
}

// RevokeToken deletes a join token.
type RevokeToken struct{ ID string }

// PutAccount adds an account. It needs feature level 5, like the other commands for accounts. The
// log contains the secret, because signatures of S3 cannot be checked with a hash.
type PutAccount struct {
	Account fs.Account
	Now     fs.Time // the leader's time; expired accounts are deleted
}

// ResetAccount replaces the secret of an account.
type ResetAccount struct {
	Name   string
	Secret fs.Secret
}

// RemoveAccount deletes an account.
type RemoveAccount struct{ Name string }

// RemoveAccountAt deletes an account and records the time. It needs feature level 8.
type RemoveAccountAt struct {
	Name string
	Now  fs.Time
}

// RevokeCertificate revokes the certificates with a name and ends their sessions. It needs feature
// level 5, like RestoreCertificate.
type RevokeCertificate struct {
	Name string
	Time fs.Time
}

// RestoreCertificate makes certificates with a revoked name valid again.
type RestoreCertificate struct{ Name string }

// EnableQuotas starts to count what each user and each quota tree uses. New clusters do this right
// after Init, older ones before their first quota. A second EnableQuotas changes nothing.
type EnableQuotas struct{}

// SetQuota sets or removes the limits of a user or a tree.
type SetQuota struct {
	Of     fs.QuotaOf
	Change fs.LimitChange // ignored if Remove is set
	Remove bool
}

// SetPolicy sets or removes the policy of a directory. Settings that Policy does not have stay as
// they are. It needs feature level 7, like SetBlobPolicies.
type SetPolicy struct {
	Path   string // the directory, as in fs.QuotaOf
	Policy fs.Policy
	Remove bool
}

// SetBlobPolicies records results of a policy scan. It is refused with ErrStale if the policies of
// files have changed since the scan began.
type SetBlobPolicies struct {
	Began uint64 // Raft index of the state in which the scan began
	Blobs []BlobPolicy
	Done  bool // the scan is complete
	// Again says that blobs may still have more than their files want, so that a scan of all files is
	// due. It needs feature level 15.
	Again bool
}

// BlobPolicy says which policy the files want that map a blob.
type BlobPolicy struct {
	Blob   fs.BlobID
	Policy fs.Policy
}

// QuotaScan continues the quota scan, which counts what existed before a quota was set. It looks at
// about Inodes inodes.
type QuotaScan struct{ Inodes int }

// RaiseLevel raises the feature level of the cluster, after the leader has checked that all members
// know the new level. A level that is not higher than the present one changes nothing.
type RaiseLevel struct{ Level uint64 }

// IndexReplicas continues to build the index of the blobs of each node, after the feature level has
// risen to 13. It examines at most Blobs blobs.
type IndexReplicas struct{ Blobs int }

// SetRepair replaces the limits of the repair. It needs feature level 13.
type SetRepair struct{ fs.RepairSettings }

// SetMirror is that method of fs.Mirrors. It needs feature level 14.
type SetMirror struct{ fs.Mirror }

// VoidVotes says that a node may have lost the blobs that it has staged so far; see fs.Tx.StagedAfter. It
// needs feature level 15.
type VoidVotes struct{ Node fs.NodeID }

// SetRateLimit replaces the limit of a mount or an account, or removes it if both rates are 0.
type SetRateLimit struct{ fs.RateLimit }

// NoteBackup records a complete backup to a place, or only its schedule, or removes the place. Without
// Every the schedule stays. It needs feature level 15.
type NoteBackup struct {
	fs.BackupStatus
	Remove bool
}

// NoteHistory adds entries to the history of the cluster. It needs feature level 16.
type NoteHistory struct{ Entries []fs.HistoryEntry }

// PutDocument is that method of fs.Documents. It needs feature level 18.
type PutDocument struct{ fs.Document }

// AddCertificates is that method of fs.MachineRegistry. It needs feature level 19.
type AddCertificates struct{ List []fs.KnownCertificate }

// SetGateway is that method of fs.MachineRegistry. It needs feature level 19.
type SetGateway struct {
	Machine   string
	IsGateway bool
}

type kind uint8

// commandTypes has the type of each kind of command. Kinds are stored on disk, so their numbers must
// not change.
var commandTypes = []reflect.Type{
	1:  reflect.TypeFor[Tx](),
	2:  reflect.TypeFor[Init](),
	3:  reflect.TypeFor[OpenSession](),
	4:  reflect.TypeFor[EndSession](),
	5:  reflect.TypeFor[AllocInos](),
	6:  reflect.TypeFor[Abort](),
	7:  reflect.TypeFor[Reap](),
	8:  reflect.TypeFor[DeleteBlobs](),
	9:  reflect.TypeFor[SetReplicas](),
	10: reflect.TypeFor[PutNode](),
	11: reflect.TypeFor[RemoveNode](),
	12: reflect.TypeFor[PutToken](),
	13: reflect.TypeFor[RedeemToken](),
	14: reflect.TypeFor[RevokeToken](),
	15: reflect.TypeFor[EnableQuotas](),
	16: reflect.TypeFor[SetQuota](),
	17: reflect.TypeFor[QuotaScan](),
	18: reflect.TypeFor[RaiseLevel](),
	19: reflect.TypeFor[DrainNode](),
	20: reflect.TypeFor[ForgetReplicas](),
	21: reflect.TypeFor[SkipIDs](),
	22: reflect.TypeFor[CreateSnapshot](),
	23: reflect.TypeFor[RemoveSnapshot](),
	24: reflect.TypeFor[ForgetHistory](),
	25: reflect.TypeFor[ScheduleSnapshots](),
	26: reflect.TypeFor[PutAccount](),
	27: reflect.TypeFor[ResetAccount](),
	28: reflect.TypeFor[RemoveAccount](),
	29: reflect.TypeFor[RevokeCertificate](),
	30: reflect.TypeFor[RestoreCertificate](),
	31: reflect.TypeFor[MakeStripe](),
	32: reflect.TypeFor[DissolveStripe](),
	33: reflect.TypeFor[SetPolicy](),
	34: reflect.TypeFor[SetBlobPolicies](),
	35: reflect.TypeFor[MakeSnapshot](),
	36: reflect.TypeFor[ExpireSnapshot](),
	37: reflect.TypeFor[RemoveAccountAt](),
	38: reflect.TypeFor[MarkAbsence](),
	39: reflect.TypeFor[TendTrash](),
	40: reflect.TypeFor[PruneTree](),
	41: reflect.TypeFor[Suspend](),
	42: reflect.TypeFor[IndexReplicas](),
	43: reflect.TypeFor[SetRepair](),
	44: reflect.TypeFor[SetMirror](),
	45: reflect.TypeFor[VoidVotes](),
	46: reflect.TypeFor[NoteBackup](),
	47: reflect.TypeFor[FreeTail](),
	48: reflect.TypeFor[SetRateLimit](),
	49: reflect.TypeFor[NoteHistory](),
	50: reflect.TypeFor[SetSnapshotHold](),
	51: reflect.TypeFor[MarkAge](),
	52: reflect.TypeFor[AgeBlobs](),
	53: reflect.TypeFor[SetClasses](),
	54: reflect.TypeFor[IndexUncoded](),
	55: reflect.TypeFor[AnchorSnapshot](),
	56: reflect.TypeFor[PutDocument](),
	66: reflect.TypeFor[AddCertificates](),
	67: reflect.TypeFor[SetGateway](),
	68: reflect.TypeFor[NoteLocks](),
}

func (*Tx) isCommand()                 {}
func (*Init) isCommand()               {}
func (*OpenSession) isCommand()        {}
func (*EndSession) isCommand()         {}
func (*AllocInos) isCommand()          {}
func (*Abort) isCommand()              {}
func (*Reap) isCommand()               {}
func (*DeleteBlobs) isCommand()        {}
func (*SetReplicas) isCommand()        {}
func (*PutNode) isCommand()            {}
func (*RemoveNode) isCommand()         {}
func (*PutToken) isCommand()           {}
func (*RedeemToken) isCommand()        {}
func (*RevokeToken) isCommand()        {}
func (*EnableQuotas) isCommand()       {}
func (*SetQuota) isCommand()           {}
func (*QuotaScan) isCommand()          {}
func (*RaiseLevel) isCommand()         {}
func (*DrainNode) isCommand()          {}
func (*ForgetReplicas) isCommand()     {}
func (*SkipIDs) isCommand()            {}
func (*CreateSnapshot) isCommand()     {}
func (*RemoveSnapshot) isCommand()     {}
func (*ForgetHistory) isCommand()      {}
func (*ScheduleSnapshots) isCommand()  {}
func (*PutAccount) isCommand()         {}
func (*ResetAccount) isCommand()       {}
func (*RemoveAccount) isCommand()      {}
func (*RevokeCertificate) isCommand()  {}
func (*AddCertificates) isCommand()    {}
func (*SetGateway) isCommand()         {}
func (*RestoreCertificate) isCommand() {}
func (*MakeStripe) isCommand()         {}
func (*DissolveStripe) isCommand()     {}
func (*SetPolicy) isCommand()          {}
func (*SetBlobPolicies) isCommand()    {}
func (*MakeSnapshot) isCommand()       {}
func (*ExpireSnapshot) isCommand()     {}
func (*RemoveAccountAt) isCommand()    {}
func (*IndexReplicas) isCommand()      {}
func (*VoidVotes) isCommand()          {}
func (*SetMirror) isCommand()          {}
func (*FreeTail) isCommand()           {}
func (*SetRateLimit) isCommand()       {}
func (*AnchorSnapshot) isCommand()     {}
func (*SetSnapshotHold) isCommand()    {}
func (*NoteHistory) isCommand()        {}
func (*PutDocument) isCommand()        {}
func (*NoteBackup) isCommand()         {}
func (*SetRepair) isCommand()          {}
func (*NoteLocks) isCommand()          {}
func (*Suspend) isCommand()            {}
func (*MarkAbsence) isCommand()        {}
