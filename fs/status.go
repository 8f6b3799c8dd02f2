package fs

import "context"

// Admin serves the queries of operators. Unlike [Meta], a node serves them without a quorum, too,
// from its own state; Status.Quorum and its like say so.
type Admin interface {
	// Status returns the node's view of the cluster.
	Status(ctx context.Context) (*Status, error)
	// Transactions returns at most limit transactions: the undecided ones, and then the last
	// decided ones that the node remembers, newest first.
	Transactions(ctx context.Context, limit int) ([]TxStatus, error)
	// Transaction returns one transaction. ErrNotExist: the node does not remember it.
	Transaction(ctx context.Context, id TxID) (*TxStatus, error)
	// Raft returns the node's view of Raft.
	Raft(ctx context.Context) (*RaftStatus, error)
	// Explain returns everything that the node's state says about a path from the root. Symlinks
	// are not followed. The path may lead through a directory .snapshots. ErrNotExist, ErrNotDir.
	Explain(ctx context.Context, path string) (*Explanation, error)
}

// Status is one node's view of the cluster, for operators. Its JSON form is public: `dfs status
// --json` and the node's HTTP status page print it. So renamed fields keep their old name in a tag.
type Status struct {
	Cluster string // the cluster's id; empty before the cluster is formed
	Node    NodeID // the responding node
	Version string
	Leader  NodeID // empty: unknown
	Term    uint64
	Quorum  bool   // the responding node has just verified that there is a leader
	Applied uint64 // Raft index up to which the responding node has applied the log
	Commit  uint64 // Raft index up to which the log is committed
	// Changed is the Raft index of the last entry that has changed the metadata, as far as the responding
	// node has applied the log; 0 from nodes of older versions.
	Changed  uint64 `json:"Changed"`
	Nodes    []NodeStatus
	Sessions []SessionStatus
	Blobs    BlobsStatus
	Inodes   uint64
	Level    uint64 // feature level of the metadata; it rises when all members have a newer version of dfs
	// LevelHeldBy lists members that keep Level from rising, because they have --max-feature-level or an
	// older version. Only the leader knows of other nodes than itself.
	LevelHeldBy []NodeID `json:"LevelHeldBy,omitempty"`
	Replicas    int      // how many copies a blob should have
	// MinReplicas is how many nodes must store a blob before its transaction can commit.
	// MinReplicasWanted is the configured number; MinReplicas is smaller while fewer nodes store
	// blobs.
	MinReplicas       int
	MinReplicasWanted int
	// Differing lists nodes whose metadata differs after the same log entry, when no majority tells
	// which copy is right. Only the leader knows.
	Differing []NodeID `json:"Differing"`
	// Relocation is zero unless the responding node is the leader.
	Relocation Relocation
	Repair     RepairSettings
	// Restores has the paths of the work directories of unfinished restores.
	Restores []string `json:",omitempty"`
	Mirror   Mirror   `json:",omitzero"`
	// Backups has the places to which "dfs backup" copies the cluster.
	Backups []BackupStatus `json:",omitempty"`
	// Standing has no texts, and is empty below feature level 16.
	Standing Standing `json:",omitempty"`
	// CertificateEnd is when the certificate of the responding node ends; 0 without TLS.
	CertificateEnd Time `json:",omitempty"`
	// AuthorityEnd is when the certificate authority ends, by that node's files; 0 without TLS.
	AuthorityEnd Time `json:",omitempty"`
	// EndingCertificates are those that the responding node has lately seen, the earliest end first. Only
	// operators and nodes get them.
	EndingCertificates []EndingCertificate `json:"-"`
	// AuditError says why the responding node cannot write its audit log.
	AuditError string `json:",omitempty"`
	// Probes says how the parts work that the responding node needs.
	Probes []Probe `json:",omitempty"`
	// Encrypted says that the responding node encrypts its disks.
	Encrypted bool `json:",omitempty"`
	// These describe only the responding node: its clock, and its work since it was started.
	Time     Time
	Activity Activity
	// Consumers are the busiest ones of all sessions, and only the leader knows them. They and RateLimits
	// are for operators, but others get the status as JSON, too.
	Consumers  []ConsumerLoad `json:"-"`
	RateLimits []RateLimit    `json:"-"`
	Upkeep     Upkeep
	Disks      []DiskStatus `json:"Disks"`
	// Certificates lists the names in the certificates that the responding node has seen since it was
	// started. Only operators get it; it is empty without TLS and from nodes of older versions.
	Certificates []string `json:",omitempty"`
	// Incidents are those that the responding node knows of.
	Incidents []Incident `json:"Incidents"`
	// Snapshots is zero from nodes of older versions.
	Snapshots SnapshotsStatus
	Space     SpaceStatus `json:",omitzero"`
	// CutOffMounts names mounts that reach the responding node, but have not reached its leader for a while.
	CutOffMounts []string `json:",omitempty"`
	// FailingReceivers have not taken their last message. Only the leader knows them.
	FailingReceivers []FailingReceiver `json:",omitempty"`
	// OnlyDamaged lists the lost copies of the responding node, if they are few, and it is known to have
	// all others.
	OnlyDamaged []BlobID `json:"-"`
}

// SpaceStatus says what the leader expects of the space for file data. Others know only TrashBytes.
type SpaceStatus struct {
	TrashBytes uint64 `json:",omitempty"`
	// GivesWay says that the disks are full, but writes only wait until deleted data is gone.
	GivesWay bool `json:",omitempty"`
	// FullInDays is when the disks will be full, if the data keeps growing; 0: unknown, or never.
	FullInDays uint32 `json:",omitempty"`
}

// FailingReceiver is an address for alerts that does not work.
type FailingReceiver struct {
	Name  string
	Error string // without secrets
}

// EndingCertificate is a certificate that a mount or a command still uses, long after its renewal was due.
type EndingCertificate struct {
	Name, Role string
	End        Time
}

// CatchingUp reports whether the responding node has yet to apply its log after a start. Its counts of
// inodes, blobs, replicas and snapshots mean nothing until then.
func (s *Status) CatchingUp() bool {
	return s.Cluster != "" && (s.Replicas == 0 || s.Quorum && s.Commit == 0)
}

// Electorate returns the number of voters, and how many of them can vote according to gossip.
func (s *Status) Electorate() (voters, alive int) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && n.Voter {
			voters++
			if n.State == NodeAlive && !n.VoteLost {
				alive++
			}
		}
	}
	return voters, alive
}

// NodeStatus describes one node in Status.
type NodeStatus struct {
	NodeInfo
	Voter  bool
	Member bool
	// Metadata says that the member holds the metadata: it is in Raft's configuration. The others only
	// store file data.
	Metadata bool
	Storing  bool // the node stores blobs, and so counts for MinReplicas
	// VoteLost says that the node's disk was replaced: it runs on another metadata directory than
	// the one that has the vote. Nobody can use this vote until the leader has replaced the member
	// in Raft's configuration.
	VoteLost bool
	Applied  uint64 // Raft index; 0: unknown
	Version  string
}

// SessionStatus describes one session in Status. Only the leader knows the fields from IdleMillis
// on; other nodes return -1 in IdleMillis and zero in the rest.
type SessionStatus struct {
	Session
	Mount      Mount
	Pins       int      // inodes that the session has pinned
	IdleMillis int64    // time since the last keepalive, milliseconds
	Activity   Activity // as of the last keepalive
	Leases     int      // leases that the session holds
	Recalls    int      `json:"Recalls"` // of these, revoked and not released yet
	// RecallMillis is the age of the oldest of these revocations, milliseconds. Flushing: the mount
	// is flushing data so that it can release the lease, and makes progress.
	RecallMillis int64 `json:"RecallMillis"`
	Flushing     bool
	// Away says that a courteous session has been silent for longer than its time-out. That is no
	// fault: the leader suspends or ends it as soon as somebody needs what it holds.
	Away bool
}

// BlobsStatus counts the blobs in the metadata.
type BlobsStatus struct {
	Count           uint64
	Bytes           uint64 // sum of the blobs' lengths; replicas are not counted
	LiveBytes       uint64 // bytes that files and snapshots still map
	UnderReplicated uint64 // blobs with fewer replicas than they should have
	Garbage         uint64 // blobs that no file or snapshot maps, and that will be deleted
	CodedBytes      uint64 // of Bytes, erasure-coded file data; without the parity
}

// Activity counts the requests that a node or a mount has served since it was started.
type Activity struct {
	Ops        uint64
	Errors     uint64 // requests that failed; "no such name" is no failure
	BusyNanos  uint64 // total time that the requests took, without waits for locks and limits, nanoseconds
	InFlight   uint64 // requests that are being served now
	ReadBytes  uint64 // file data
	WriteBytes uint64 // file data
	// LostFiles counts the files whose unsynced changes a mount has lost in the last 24 hours.
	LostFiles uint64
	// FailedCalls counts the recent calls of a mount that the cluster has not served. It is 0 if there
	// was none in the last 30 s.
	FailedCalls uint64 `json:",omitempty"`
}

// Since returns what was counted after before. ok is false if the counters have restarted in between.
// InFlight is the present value.
func (a Activity) Since(before Activity) (d Activity, ok bool) {
	if a.Ops < before.Ops || a.Errors < before.Errors || a.BusyNanos < before.BusyNanos ||
		a.ReadBytes < before.ReadBytes || a.WriteBytes < before.WriteBytes {
		return Activity{}, false
	}
	return Activity{Ops: a.Ops - before.Ops, Errors: a.Errors - before.Errors, BusyNanos: a.BusyNanos - before.BusyNanos,
		InFlight:  a.InFlight,
		ReadBytes: a.ReadBytes - before.ReadBytes, WriteBytes: a.WriteBytes - before.WriteBytes}, true
}

// Upkeep counts the work of a node's blob repair since the node was started. An inspection compares
// the node's own copies with the metadata.
type Upkeep struct {
	Repaired uint64 // copies that nodes made for this node, as the leader
	Healed   uint64 // own copies that were missing or damaged, and were restored
	Lost     uint64 // own copies that are missing or damaged now, and could not be restored; also from before the start
	Unknown  uint64 // own copies that the metadata does not list, at the last inspection
	Missing  uint64 // own copies found missing or damaged, not restored yet; an estimate until the inspection ends
	// Whole is the Raft index at the beginning of the last inspection that left no copy missing:
	// the node has all blobs that it should have had by then. 0: no such inspection since the
	// start, or since a disk has failed.
	Whole uint64 `json:"Whole"`
	// ScrubBegan is when the last check of all bytes began; ScrubDone is the share of the blobs that
	// it has reached, 0 … 1.
	ScrubBegan   Time
	ScrubDone    float64
	ScrubOverdue bool   // that check has not ended within --scrub-interval
	Collected    uint64 // garbage blobs that this node has deleted from the cluster, as the leader
	Dropped      uint64 // own copies that were deleted because the metadata does not need them here
	// LastHealed is when Healed has last risen, and LastDamaged when it did so for a copy with wrong bytes.
	LastHealed  Time `json:",omitempty"`
	LastDamaged Time `json:",omitempty"`
	// Code is the node's option --code, such as "4+2", or empty. Only that of the leader has an effect.
	Code string `json:",omitempty"`
}
