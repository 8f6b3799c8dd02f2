package world

import (
	"context"
	"path/filepath"
	"time"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/sim/internal/storage"
)

// This file connects the runs that have the feature manyNodes to package storage.

// nodeFaults take the place of storeFaults.
var nodeFaults = []kind{
	{"disks-stall", 2, atNodes(storage.Fault.StallDisks)}, {"disks-fill", 1, atNodes(storage.Fault.FillDisks)},
	{"disk-fails", 3, atNodes(storage.Fault.ReplaceDisk)}, {"node-cut", 2, atNodes(storage.Fault.CutNode)},
	{"node-dies", 3, atNodes(storage.Fault.KillNode)}, {"node-drained", 3, atNodes(storage.Fault.DrainNode)},
	{"rot", 4, (*caller).rot}, {"redundancy", 3, (*caller).redundancy}, {"classes", 3, (*caller).classes},
	{"disks-flake", 2, atNodes(storage.Fault.FlakeDisks)}, {"disk-restarts", 2, atNodes(storage.Fault.RestartDisk)},
	{"node-lags", 3, atNodes(storage.Fault.Lag)}, {"address-swapped", 1, atNodes(storage.Fault.SwapAddress)},
	{"late-requests", 2, atNodes(storage.Fault.DelayRequests)}, {"recovery", 1, atNodes(storage.Fault.Recover)},
	{"disk-drained", 2, atNodes(storage.Fault.DrainDisk)}, {"compactor", 2, (*caller).compactor},
	{"disks-unplugged", 3, atNodes(storage.Fault.UnplugDisks)},
}

func (w *world) newNodes() *storage.Nodes {
	return storage.New(w.life, storage.Config{Count: 4 + int(w.plan.Seed%3), Disks: either(w, twoDisks, 2, 1),
		Zones: either(w, zones, 3, 1), Code: either(w, coding, stripe.Code{Data: 2, Parity: 2}, stripe.Code{}),
		ScrubEvery: either(w, scrubbing, 30*time.Second, 0), BalancedBytes: either(w, balancing, w.blocks.bytes(60), 0),
		Dir: filepath.Join(w.cfg.Dir, "nodes"), Failf: w.failf})
}

// atNodes returns a step for a fault that may make calls wait.
func atNodes(run func(storage.Fault)) func(*caller) {
	return func(c *caller) {
		if c.nodes == nil { // shrinking has removed the feature
			return
		}
		c.awaitUpkeep()
		defer c.NoteDelay(nil, 24*time.Hour).End()
		storage.Fault{Nodes: c.nodes, Pick: c.pick, Lasts: c.pickDuration()}.Run(run)
	}
}

// awaitUpkeep delays some faults. The calls of a plan often end before the keepers have begun to react.
func (c *caller) awaitUpkeep() {
	switch c.pick(3) {
	case 1:
		time.Sleep(time.Duration(c.pick(argsMax)) * 250 * time.Millisecond)
	case 2:
		c.nodes.AwaitUpkeep(15 * time.Second)
	}
}

// rot excuses no error, because each blob keeps a sound copy.
func (c *caller) rot() {
	if c.nodes != nil {
		c.awaitUpkeep()
		storage.Fault{Nodes: c.nodes, Pick: c.pick}.Run(storage.Fault.Rot)
	}
}

// compactor runs a round of the leader's compactor. This mount takes the place of the nodes' own sessions.
func (c *caller) compactor() {
	if c.nodes == nil || c.isSubtree() {
		return
	}
	c.awaitUpkeep()
	c.nodes.Compact(func(ctx context.Context, list []state.MappedExtent) (uint64, error) {
		c.gate.RLock()
		defer c.gate.RUnlock()
		return c.proc.Repack(ctx, list)
	})
}

// redundancy sets a policy that makes the nodes add, move, code or drop copies.
func (c *caller) redundancy() {
	if c.nodes == nil {
		return
	}
	c.awaitUpkeep()
	path := c.pickPath()
	policy := []fs.Policy{{Replicas: 2}, {Replicas: 4}, {Replicas: 2, Code: "2+1"}, {Code: "2+2"}, {Code: fs.PolicyOff},
		{Replicas: 2, Placement: "z0"}}[c.pick(6)]
	c.operate("SetPolicy", func(ctx context.Context, l *leader.Leader) error { return l.SetPolicy(ctx, path, policy) })
}

// classes sets a policy that moves data between classes of disks.
func (c *caller) classes() {
	if c.nodes == nil {
		return
	}
	c.awaitUpkeep()
	path, policy := c.pickPath(), storage.ClassPolicies[c.pick(len(storage.ClassPolicies))]
	c.operate("SetPolicy", func(ctx context.Context, l *leader.Leader) error { return l.SetPolicy(ctx, path, policy) })
}
