package task

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/damage"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// KeeperConfig configures a Keeper. Zero durations and rates mean the defaults.
type KeeperConfig struct {
	Node  fs.NodeID
	Store LocalStore // the store of this node
	// Disks is the same store, if it has several disks. It may be nil.
	Disks ClassedDisks
	// Set gives access to all nodes, including this one. The Keeper does not close it.
	Set *nodeset.Set
	// Catalog serves the tasks of every node, also of nodes without metadata. The tasks of the
	// leader read Meta.
	Catalog catalog.Catalog
	Meta    Metadata

	SweepEvery   time.Duration // period of settling all staged copies; default 30 s
	LeadEvery    time.Duration // period of the leader's tasks; default 1 s
	Grace        time.Duration // delay before a garbage blob is deleted; default 30 s
	InspectEvery time.Duration // period of comparing store and metadata; default 10 min
	ScrubEvery   time.Duration // period of verifying all bytes in the store; default 7 days
	ReplaceAfter time.Duration // delay before the replicas of a dead node or a failed disk move; default 10 min

	// RepairParallel limits concurrent heals, Delete calls for garbage, and the tasks in which one node
	// takes part: half as the source, and half as the target. Default 8.
	RepairParallel       int
	RepairBytesPerSecond int64 // of this node, unless fs.RepairSettings has a limit; default: none
	ScrubBytesPerSecond  int64 // maximum; default: what the size of the store needs

	// Repack copies parts of files into a new blob when the leader asks for it; see vfs.FS.Repack. It may
	// be nil.
	Repack func(context.Context, []state.MappedExtent) (used uint64, err error)

	// Code returns the erasure code of a blob whose policy names none, or the zero Code to keep it
	// replicated. If Code is nil, only policies choose codes. Only the leader calls it.
	Code               func(*state.BlobRecord) stripe.Code
	CodeAfter          time.Duration // minimum age of a blob to be coded; default 1 h
	CodeBytesPerSecond int64         // read rate for coding, of all nodes together; default: no limit
	// CodeBytesMin is the minimum length of a coded blob; default 1 MiB. Shorter ones save little,
	// and each stripe costs a record.
	CodeBytesMin int

	// KeepUnlisted keeps copies of blobs that are not in the metadata, because older metadata, which
	// was set aside, may list them.
	KeepUnlisted bool
	// IsDisputed reports whether a member has another history of the metadata, which the operator may
	// still choose. Until then, unlisted copies and garbage stay. It may be nil.
	IsDisputed func() bool
	// Term is the Raft term of the metadata that the node had or followed at its start, or 0 for a
	// new member.
	Term uint64
	// ScrubFile stores the position of the scrub. If it is empty, a restart begins a new scrub.
	ScrubFile string
	// Damage is the list of the copies that the Keeper cannot heal. The Keeper updates and saves
	// it. If it is nil, a restart forgets them until the next scrub.
	Damage *damage.List

	Faults fs.Faults
	Logger *slog.Logger // may be nil
}

// Validate checks c and fills in the defaults.
func (c *KeeperConfig) Validate() error {
	if c.Node == "" || c.Store == nil || c.Set == nil || c.Catalog == nil || c.Meta == nil {
		return fmt.Errorf("keeper: Node, Store, Set, Catalog and Meta must be set: %w", fs.ErrInvalid)
	}
	setDefault(&c.SweepEvery, 30*time.Second)
	setDefault(&c.LeadEvery, time.Second)
	setDefault(&c.Grace, 30*time.Second)
	setDefault(&c.InspectEvery, 10*time.Minute)
	setDefault(&c.ScrubEvery, 7*24*time.Hour)
	setDefault(&c.ReplaceAfter, 10*time.Minute)
	setDefault(&c.CodeAfter, time.Hour)
	setDefault(&c.RepairParallel, 8)
	setDefault(&c.CodeBytesPerSecond, math.MaxInt64)
	setDefault(&c.CodeBytesMin, 1<<20)
	if c.IsDisputed == nil {
		c.IsDisputed = func() bool { return false }
	}
	c.Damage = cmp.Or(c.Damage, &damage.List{})
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

func setDefault[T ~int | ~int64](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// LocalStore is the store of a node, for its Keeper.
type LocalStore interface {
	blob.Store
	// Staged returns all staged blobs, without scanning the live ones.
	Staged(ctx context.Context) ([]blob.Entry, error)
	// Compress compresses or decompresses blobs. It skips unknown ids and blobs that need no
	// change. It is throttled, ends with ctx, and may be repeated. After ErrNoSpace only some blobs
	// have changed.
	Compress(ctx context.Context, ids []fs.BlobID, on bool) error
}

// ClassedDisks are the disks of a node, which have classes; see disks.Set.
type ClassedDisks interface {
	Classes(ctx context.Context) fs.NodeClasses
	Place(ctx context.Context, info *fs.BlobInfo, class string) (moved bool, err error)
}

// Metadata is the node's own replica of the cluster's metadata, and the way to change the metadata.
type Metadata interface {
	// View runs fn on a read view of the metadata. Only the leader's tasks call it, because other
	// nodes may not have the metadata.
	View(fn func(v state.View, at catalog.Position) error) error
	// Leader reports whether this node is the leader and has applied everything that earlier
	// leaders have committed. It also returns the term; 0: unknown.
	Leader() (term uint64, leads bool)
	// GiveUpReplicas tells the leader that this node does not have intact copies of these blobs, and
	// cannot store them. The leader removes the node from their replicas, unless it is the last one.
	GiveUpReplicas(ctx context.Context, blobs []fs.BlobID) error
	// ProposeIn proposes a command in a term that Leader has returned. The command enters the log
	// in that term or not at all, even if ProposeIn returns an error. A refusal is reported in the
	// reply. ErrNotLeader means that the term is over.
	ProposeIn(ctx context.Context, term uint64, cmd command.Command) (state.Reply, error)
}
