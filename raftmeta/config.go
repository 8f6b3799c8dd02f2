package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/space"
)

// Config configures a Node. Zero values mean the defaults.
type Config struct {
	ID       fs.NodeID
	Dir      string // for the log, the state and the snapshots; no other node may use it
	AuditLog string // the path of a file, or "journal"; empty: there is none
	Addr     string // host:port at which nodes and mounts reach this one; must be the transport's address
	Zone     string
	Version  string // of dfsnode, for the status

	// RootUID and RootGID own the root directory of a cluster that this node forms.
	RootUID, RootGID uint32

	// Transport sends and receives Raft's messages. The Node closes it.
	Transport raft.Transport
	// Gossip returns the nodes that gossip knows. It must not block. It may be nil.
	Gossip func() []fs.NodeInfo
	// Details returns what else gossip knows about a node, for the status. It may be nil.
	Details func(fs.NodeID) NodeDetails
	// Staged returns the transactions whose blobs are still staged in the local blob store. It may be nil.
	Staged func() []fs.TxStatus

	Voters int // maximal number of voters: 5 (default) or 3; 1 is for tests
	// Metadata says whether this node is willing to hold the metadata.
	Metadata fs.MetadataWish
	// Reach returns nil if a member without metadata serves requests at its address. Nil: no such member
	// ever counts for min-replicas.
	Reach func(ctx context.Context, addr string) error
	// Doubts returns the members whose copies are not known to be there and readable, each with a sentence
	// that says why. A removal relies on none of them. Nil: the metadata is taken at its word.
	Doubts func(context.Context) (map[fs.NodeID]string, error)
	// Noted gets the acts of operators at this node, for the history. It must not block, and may be nil.
	Noted func(fs.HistoryEntry)
	// RunsAt reports whether another process replies at addr as this node of this cluster, with the
	// same metadata directory. Nil: nobody is asked.
	RunsAt  func(ctx context.Context, addr string, node fs.NodeInfo, cluster string) bool
	Timings Timings

	SnapshotEntries  uint64        // a snapshot is worth it after this many log entries; default 65536. See snapshotDue
	SnapshotBytes    int64         // … or this many bytes of them; default 256 MiB, less on a small disk
	SnapshotInterval time.Duration // how often the node checks this; default 20 s
	TrailingEntries  uint64        // log entries kept after a snapshot for slow followers; default 8192
	TrailingBytes    int64         // … but at most about this many bytes; default 64 MiB, less on a small disk

	// Space is the disk of Dir. If it is nil, Open opens it itself. Then Open fails if the disk is full,
	// where WaitForSpace would wait.
	Space *space.Disk

	Keys *keyring.Keys // encrypt everything in Dir; nil: nothing is encrypted

	// NoLease disables read leases: while this node leads, it proves that by messages for every
	// read. See consensus/DESIGN.md.
	NoLease bool

	// MaxLevel holds the feature level during an upgrade: the node reports no higher one, so the
	// cluster does not rise above it. Open fails if the metadata has a higher level already. 0: no limit.
	MaxLevel uint64

	// Trash lets this node, as the leader, start to keep deleted files. All later leaders go on with that.
	Trash bool
	// Backlog gets the data of small fsyncs while this node leads. It may be nil.
	Backlog leader.Backlog
	// LeaseBytes is about how much memory a leader uses for the leases of all sessions; 0: 256 MiB.
	LeaseBytes int64
	// Compacts says that the node frees the dead bytes in blobs when CompactionNeed asks for that.
	Compacts bool
	// RepairStuck reports whether blobs lack a copy that no node can take. It may be nil, and must not
	// block.
	RepairStuck func() bool
	// Relocation returns what the repair has yet to copy. It may be nil, and must not block.
	Relocation func() fs.Relocation

	Observer Observer
	Faults   fs.Faults
	Logger   *slog.Logger

	// For tests; see storage.Config.
	segmentSize    int
	stateTableSize int64
	logCacheBytes  int
	scrubPause     time.Duration // see storage.StateDB.Scrub; default 5 min

	beforeLevels bool // for tests: the node says and does what versions without feature levels do

	since func(time.Time) time.Duration // for tests; see consensus.Config.Since
}

// Observer gets durations for metrics. Its functions may be nil, and must not block.
type Observer struct {
	Synced    func(time.Duration) // of a write to the log, with its fsync
	Committed func(time.Duration) // from proposing a log entry on this node until it is committed and applied here
	Decided   func()              // this node has applied a transaction of a session
}

func (o *Observer) committed(d time.Duration) {
	if o.Committed != nil {
		o.Committed(d)
	}
}

// NodeDetails are details about a node that only gossip knows.
type NodeDetails struct {
	Applied uint64 // Raft index
	Version string
}

// Timings are the time-outs and periods of a node. Zero values mean the defaults.
type Timings struct {
	// Heartbeat is the time after which a follower gives up a silent leader. The leader sends heartbeats
	// about ten times as often. Default 600 ms. An election begins at most a quarter of it later. On a busy
	// machine a follower waits up to five times as long; see consensus/DESIGN.md, "Busy machines".
	Heartbeat time.Duration
	// Election limits one round of an election. Default: Heartbeat.
	Election time.Duration
	// LeaderLease is the time after which a leader that hears from no majority steps down. Default:
	// Heartbeat. It is longer on a busy machine, too.
	LeaderLease time.Duration
	// ReadLease is how long the leader may serve reads without messages after a majority has replied to a
	// heartbeat, counted from its sending. Default, and maximum: 3/4 of Heartbeat.
	ReadLease time.Duration
	// Commit is how long the leader waits, if nothing new is logged, before it tells the followers up to
	// where the log is committed. It may wait up to twice as long. Default 250 ms.
	Commit time.Duration
	// Operation limits every call at the leader, including the time until other mounts release their leases.
	// Default 5 s.
	Operation time.Duration
	// Expiry is added to a session's time-out before the leader ends the session. Default: a quarter of the
	// time-out.
	Expiry time.Duration
	// NodesInterval is the longest time between two reports of the nodes' health to mounts. Default 1 s.
	NodesInterval time.Duration
	// Reap is how long the leader keeps an orphan after it has found it, because a mount that has just looked
	// up its name may still open it. Default 2 s.
	Reap time.Duration
	// Steps is the longest time until the leader begins work that takes many commands: to count the
	// existing files for a new quota, and to update the blobs of a removed node.
	// Default 400 ms.
	Steps time.Duration
	// Stable is how long a learner must have been healthy before it may vote. Default 3 s.
	Stable time.Duration
	// Failed is how long a voter must have been unreachable before another node votes in its place. Default
	// 10 s.
	Failed time.Duration
	// Forsake is how long a member with metadata must have been unreachable before another one gets the
	// metadata in its place, if it does not vote. Default 10 min.
	Forsake time.Duration
	// Release is the shortest time between two members that give up the metadata although they work. Each
	// restarts parts of its process. Default 30 s.
	Release time.Duration
	// DiskHang is how long one write to the log may take. After that, the node stops, because its disk
	// hangs. Default 20 s.
	DiskHang time.Duration
}

func orElse[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

func (t *Timings) setDefaults() {
	orElse(&t.Heartbeat, 600*time.Millisecond)
	orElse(&t.Election, t.Heartbeat)
	orElse(&t.LeaderLease, t.Heartbeat)
	orElse(&t.ReadLease, t.Heartbeat*3/4)
	orElse(&t.Commit, 250*time.Millisecond)
	orElse(&t.Operation, 5*time.Second)
	orElse(&t.NodesInterval, time.Second)
	orElse(&t.Reap, 2*time.Second)
	orElse(&t.Steps, 400*time.Millisecond)
	orElse(&t.Stable, 3*time.Second)
	orElse(&t.Failed, 10*time.Second)
	orElse(&t.Forsake, 10*time.Minute)
	orElse(&t.Release, 30*time.Second)
	orElse(&t.DiskHang, 20*time.Second)
}

func (c *Config) setDefaults() {
	c.Timings.setDefaults()
	orElse(&c.Voters, 5)
	orElse(&c.SnapshotEntries, 65536)
	orElse(&c.SnapshotBytes, 256<<20)
	orElse(&c.SnapshotInterval, 20*time.Second)
	orElse(&c.TrailingEntries, 8192)
	orElse(&c.TrailingBytes, 64<<20)
	orElse(&c.scrubPause, 5*time.Minute)
	if c.Gossip == nil {
		c.Gossip = func() []fs.NodeInfo { return nil }
	}
	if c.Details == nil {
		c.Details = func(fs.NodeID) NodeDetails { return NodeDetails{} }
	}
	if c.Staged == nil {
		c.Staged = func() []fs.TxStatus { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// fit makes the node keep less of the log on a small disk; see space.Disk.Unit.
func (c *Config) fit(unit int64) {
	c.SnapshotBytes = min(c.SnapshotBytes, 4*unit)
	c.TrailingBytes = min(c.TrailingBytes, unit)
}

// Validate checks a Config. Open calls it, too.
func (c *Config) Validate() error {
	if err := consensus.CheckNode(fs.NodeInfo{ID: c.ID, Addr: c.Addr}); err != nil {
		return fmt.Errorf("raftmeta: Config.ID is %q, Config.Addr is %q: %w", c.ID, c.Addr, err)
	}
	switch {
	case c.Dir == "":
		return errors.New("raftmeta: Config.Dir is empty")
	case c.Transport == nil:
		return errors.New("raftmeta: Config.Transport is nil")
	case string(c.Transport.LocalAddr()) != c.Addr:
		return fmt.Errorf("raftmeta: Config.Addr is %s, but the transport's address is %s", c.Addr, c.Transport.LocalAddr())
	case c.Voters != 0 && c.Voters != 1 && c.Voters != 3 && c.Voters != 5:
		return fmt.Errorf("raftmeta: Config.Voters is %d, not 1, 3 or 5", c.Voters)
	}
	return c.Timings.validate()
}

func (t Timings) validate() error {
	given := t
	t.setDefaults()
	switch {
	case t.Heartbeat < 5*time.Millisecond:
		return fmt.Errorf("raftmeta: Timings.Heartbeat is %v, shorter than 5 ms", t.Heartbeat)
	case t.Election < t.Heartbeat:
		return fmt.Errorf("raftmeta: Timings.Election (%v) is shorter than Heartbeat (%v)", t.Election, t.Heartbeat)
	case t.LeaderLease > t.Heartbeat:
		return fmt.Errorf("raftmeta: Timings.LeaderLease (%v) is longer than Heartbeat (%v)", t.LeaderLease, t.Heartbeat)
	case t.ReadLease > t.Heartbeat*3/4:
		return fmt.Errorf("raftmeta: Timings.ReadLease (%v) is longer than 3/4 of Heartbeat (%v)", t.ReadLease, t.Heartbeat)
	}
	for _, d := range []time.Duration{given.Heartbeat, given.Election, given.LeaderLease, given.ReadLease, given.Commit,
		given.Operation, given.Expiry, given.NodesInterval, given.Reap, given.Steps, given.Stable, given.Failed,
		given.Forsake, given.Release, given.DiskHang} {
		if d < 0 {
			return fmt.Errorf("raftmeta: a negative time in Timings: %v", d)
		}
	}
	return nil
}
