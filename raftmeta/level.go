package raftmeta

import (
	"cmp"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// This file raises the feature level of the cluster when all members know the new one, and keeps
// older nodes out afterwards. See DESIGN.md, "Feature levels".

// oldestHeldLevel is the lowest Config.MaxLevel: the level of the first release.
const oldestHeldLevel = state.LevelStorageOnly

// allowedLevel is the newest feature level that this version knows and the operator allows.
func (c *Config) allowedLevel() uint64 {
	return min(cmp.Or(c.MaxLevel, state.NewestLevel), state.NewestLevel)
}

// newestLevel is the feature level that this node reports.
func (c *Config) newestLevel() uint64 {
	if c.beforeLevels {
		return 0
	}
	return c.allowedLevel()
}

// Level returns the feature level that this node reports, and that belongs in its calls of Join.
func (n *Node) Level() uint64 { return n.cfg.newestLevel() }

// checkLevel returns an error if this node cannot run with the feature level of its state.
func (n *Node) checkLevel() error {
	allowed := n.cfg.allowedLevel()
	switch level, err := n.fsm.level(); { // other errors than ErrTooOld mean damage, see Recover
	case errors.Is(err, state.ErrTooOld):
		return err
	case allowed < oldestHeldLevel:
		return fmt.Errorf("--max-feature-level is %d, and must be at least %d: %w", allowed, oldestHeldLevel, fs.ErrInvalid)
	case err == nil && level > allowed:
		return fmt.Errorf("--max-feature-level is %d, but the cluster has level %d already, and a level never falls: "+
			"remove the option: %w", allowed, level, fs.ErrInvalid)
	}
	return nil
}

// raiseLevel raises the feature level to the newest one that all members know.
func (r *leaderTerm) raiseLevel() error {
	now, err := r.n.fsm.level()
	if err != nil || now >= r.n.cfg.newestLevel() {
		return err
	}
	ctx, cancel := r.n.bound(r.ctx)
	defer cancel()
	r.members.Lock() // so that no older node joins before the new level is committed
	defer r.members.Unlock()
	common := r.commonLevel()
	if common <= now {
		return nil
	}
	r.level = common // first, because the command may be committed although there is no answer
	if _, err := r.n.change(ctx, &command.RaiseLevel{Level: common}); err != nil {
		return err
	}
	r.n.logger.Info("all members know a newer feature level, and the cluster uses it from now on; older versions of dfsnode cannot take part any more",
		"level", common)
	return nil
}

// commonLevel returns the newest level that all members know, also those that do not vote. A member
// that does not answer this leader, or has not called it yet, counts as one that knows none.
func (r *leaderTerm) commonLevel() uint64 {
	common := r.n.cfg.newestLevel()
	for _, s := range r.n.adapter.Servers() {
		if s.ID == r.n.server {
			continue
		}
		_, last, _ := r.n.adapter.LastContact(r.term, s.ID)
		if !r.serverAnswers(s.ID) {
			return 0
		}
		common = min(common, last.Level)
	}
	holds := r.n.inRaft()
	for _, m := range r.n.members() {
		if !holds[m.ID] {
			last, _ := r.callers.get(m.ID)
			common = min(common, last.Level)
		}
	}
	return common
}

// refuseOlder returns fs.ErrNotSupported for a node that wants to join and does not know the
// feature level of the cluster, or the one that it is about to get. The caller holds members.
func (r *leaderTerm) refuseOlder(node fs.NodeInfo) error {
	now, err := r.n.fsm.level()
	if now = max(now, r.level); err != nil || node.Level >= now {
		return err
	}
	return fmt.Errorf("the cluster has feature level %d, and the version of dfs on node %s knows levels up to %d: install the version that the other nodes run, without a lower --max-feature-level: %w",
		now, node.ID, node.Level, fs.ErrNotSupported)
}
