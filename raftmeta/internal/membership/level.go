package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
)

// This file raises the feature level of the cluster when all members know the new one, and keeps
// older nodes out afterwards. See DESIGN.md, "Feature levels".

// RaiseLevel raises the feature level to the newest one that all members know.
func (r *Manager) RaiseLevel(ctx context.Context) error {
	now, err := machine.Level(r.State)
	if err != nil || now >= r.Level {
		return err
	}
	r.mu.Lock() // so that no older node joins before the new level is committed
	defer r.mu.Unlock()
	common := r.CommonLevel()
	if common <= now {
		return nil
	}
	r.proposed = common // first, because the command may be committed although there is no reply
	if err := r.log.RaiseLevel(ctx, common); err != nil {
		return err
	}
	r.Logger.Info("all members know a newer feature level, and the cluster uses it from now on; "+
		"older versions of dfsnode cannot take part any more", "level", common)
	return nil
}

// CommonLevel returns the newest level that all members know, also those that do not vote.
func (r *Manager) CommonLevel() uint64 { return slices.Min(slices.Collect(maps.Values(r.levels()))) }

// levels returns the level that each member reports. It is 0 for a member that does not reply to this
// leader, or has not called it yet.
func (r *Manager) levels() map[fs.NodeID]uint64 {
	levels := map[fs.NodeID]uint64{}
	for _, m := range r.Members() {
		last, _ := r.callers.get(m.ID)
		levels[m.ID] = last.Level
	}
	for _, s := range r.Adapter.Servers() {
		_, last, _ := r.Adapter.LastContact(r.term, s.ID)
		if !r.serverReplies(s.ID) {
			last.Level = 0
		}
		levels[consensus.NodeOf(s.ID)] = last.Level
	}
	levels[r.ID] = r.Level
	return levels
}

// refuseOlder returns fs.ErrNotSupported for a node that wants to join and does not know the
// feature level of the cluster, or the one that it is about to get. The caller holds mu.
func (r *Manager) refuseOlder(node fs.NodeInfo) error {
	now, err := machine.Level(r.State)
	if now = max(now, r.proposed); err != nil || node.Level >= now {
		return err
	}
	return fmt.Errorf("the cluster has feature level %d, and the version of dfs on node %s knows levels up to %d: "+
		"install the version that the other nodes run, without a lower --max-feature-level: %w", now, node.ID, node.Level,
		fs.ErrNotSupported)
}

// LevelHeldBy returns the members that have reported to this leader that they allow no level above now.
func (r *Manager) LevelHeldBy(now uint64) (ids []fs.NodeID) {
	for id, level := range r.levels() {
		if level <= now && level > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
