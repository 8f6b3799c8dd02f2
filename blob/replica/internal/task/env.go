// Package task has what all tasks of a keeper share: the configuration, counters, failpoints, and
// reads of blobs from other nodes.
package task

import (
	"log/slog"
	"sync/atomic"

	"dfs/blob"
	"dfs/blob/replica/internal/damage"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/pace"
	"dfs/fs"
)

// Env is the environment of a keeper's tasks. It is safe for concurrent use.
type Env struct {
	KeeperConfig
	Pool     *nodeset.Pool // of Set
	Pacer    *pace.Pacer
	Log      *slog.Logger
	Counters Counters
	// Unreadable has the blobs that no task should ask for.
	Unreadable damage.Unreadable
	Proofs     Proofs

	// Semaphores for computations. Repairs have their own, so that they do not delay readers.
	computing, computingWhole chan struct{}
}

// Counters are the source of replica.Counts, which describes them.
type Counters struct {
	Committed, Dropped, Collected, Repaired, Healed, Lost, Coded, Computed atomic.Uint64
	Unknown, Missing, Whole, Inspected                                     atomic.Uint64
	LastHealed, LastDamaged                                                atomic.Int64 // fs.Time
}

func NewEnv(cfg KeeperConfig) *Env {
	return &Env{KeeperConfig: cfg, Pool: nodeset.PoolOf(cfg.Set), Log: cfg.Logger.With("node", cfg.Node),
		Unreadable: damage.Unreadable{Members: nodeset.PoolOf(cfg.Set).Members},
		Pacer:      pace.New(uint64(max(cfg.RepairBytesPerSecond, 0))),
		computing:  make(chan struct{}, computeMax), computingWhole: make(chan struct{}, computeWholeMax)}
}

// Step runs one step of a protocol, with a failpoint before and after it.
func (e *Env) Step(name string, f func() error) error {
	if err := e.Faults.At("keeper." + name + ".before"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return e.Faults.At("keeper." + name + ".after")
}

// StoreOf returns the store of a node. The keeper's own store needs no connection.
func (e *Env) StoreOf(n fs.NodeInfo) (blob.Store, error) {
	if n.ID == e.Node {
		return e.Store, nil
	}
	return e.Pool.Store(n)
}
