package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Remove removes a member. The leader cannot remove itself: it transfers its
// leadership, and the caller asks the next leader.
//
// First the state records the removal, so that no node can join with this name. Then the node
// leaves Raft's configuration. Until then it continues to run and vote, because Raft may need its
// vote for this change; dismiss tells it when to stop. If the leader crashes in between, the next
// one completes the removal.
//
// Without force it first counts the node's blobs, as Removal does. It relies only on nodes that are known
// to have their copies, before and after that count.
func (r *Manager) Remove(ctx context.Context, id fs.NodeID, force bool) (err error) {
	counted, reliedOn := &fs.Removal{}, []fs.NodeID(nil)
	votes := r.log.WatchVotes(id)
	defer votes.Close()
	if !force {
		// Commits and repairs in flight must not rely on the node. Seal notices those commits that still do.
		_, err = r.log.Change(ctx, &command.VoidVotes{Node: id})
		if err != nil && !errors.Is(err, fs.ErrNotSupported) {
			return err
		}
		if counted, reliedOn, err = r.countSure(ctx, id); err != nil {
			return err
		}
	}
	ctx, cancel := leader.WithTimeout(ctx, r.Timings.Operation)
	defer cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	plan, err := r.removal(ctx, id)
	if err != nil {
		return err
	}
	plan.Last, plan.Alive = counted.Last, plan.Alive || counted.Alive
	living := r.living()
	died := slices.DeleteFunc(reliedOn, func(id fs.NodeID) bool { return slices.Contains(living, id) })
	switch {
	case plan.Removed:
		return nil
	case !plan.Quorum():
		return fmt.Errorf("of the %d remaining voters only %d answer, which is no majority: %w", plan.VotersLeft,
			plan.VotersAlive, fs.ErrInvalid)
	case !force && len(plan.Objections()) > 0:
		return fmt.Errorf("%s: %w", strings.Join(plan.Objections(), "; "), fs.ErrBusy)
	case len(died) > 0:
		return fmt.Errorf("node %s has stopped working while the blobs were counted; try again: %w", died[0], fs.ErrBusy)
	case id == r.ID:
		r.log.TransferLeadership()
		return fmt.Errorf("it is the leader: %w", r.log.NotLeader())
	}
	if !force {
		if err := votes.Seal(); err != nil {
			return err
		}
	}
	if _, err := r.log.Change(ctx, &command.RemoveNode{Node: id}); err != nil {
		return err
	}
	r.Logger.Warn("node removed", "removed", id)
	if err := r.removeServers(ctx, id); err != nil {
		r.Logger.Warn("the removed node is still in the Raft configuration; the leader continues to remove it",
			"removed", id, "err", err)
	}
	return nil
}

// dismiss replies to a node that was removed. It returns fs.ErrRemoved after the node has left Raft's
// configuration.
func (r *Manager) dismiss(ctx context.Context, id fs.NodeID) error {
	if id == r.ID {
		r.log.TransferLeadership()
		return fmt.Errorf("it is the leader: %w", r.log.NotLeader())
	}
	if err := r.removeServers(ctx, id); err != nil {
		return err
	}
	return fs.ErrRemoved
}

// removeServers removes a node from Raft's configuration, if it is still there.
func (r *Manager) removeServers(ctx context.Context, id fs.NodeID) error {
	for _, s := range r.Adapter.Servers() {
		if consensus.NodeOf(s.ID) != id {
			continue
		}
		if err := r.removeServer(ctx, s.ID); err != nil {
			return err
		}
	}
	return nil
}

func (r *Manager) removeServer(ctx context.Context, id raft.ServerID) error {
	if err := r.Faults.At("remove.server.before"); err != nil {
		return err
	}
	if err := consensus.Await(ctx, r.Raft().RemoveServer(id, 0, r.Timings.Operation)); err != nil {
		return r.log.RaftError(err)
	}
	return nil
}

// finishRemovals removes nodes from Raft's configuration that the state records as removed. If the
// leader is one of them, it transfers its leadership.
func (r *Manager) finishRemovals(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.Adapter.Servers() {
		removed, err := r.Removed(consensus.NodeOf(s.ID))
		if err == nil && removed {
			err = r.dismiss(ctx, consensus.NodeOf(s.ID))
		}
		if err != nil && !errors.Is(err, fs.ErrRemoved) {
			return err
		}
	}
	return nil
}

// removal describes the removal of a node, apart from its blobs.
func (r *Manager) removal(ctx context.Context, id fs.NodeID) (*fs.Removal, error) {
	plan := &fs.Removal{Node: id}
	member := r.countVoters(plan)
	for plan.VotersAlive < plan.VotersLeft && r.isFresh() {
		if err := retry.Sleep(ctx, firstRepliesPoll); err != nil {
			return nil, err
		}
		plan = &fs.Removal{Node: id}
		member = r.countVoters(plan)
	}
	alive := r.Replies(id) || r.Heard()[id].State == fs.NodeAlive
	err := machine.Read(r.State, func(s *storage.ReadView) error {
		known, removed, err := countReplicas(s, plan)
		if err != nil {
			return err
		}
		if !known && !removed && !member {
			return fs.ErrNotExist
		}
		plan.Removed = removed
		plan.Alive = !plan.Removed && (r.isFresh() || alive)
		return nil
	})
	return plan, err
}

// firstRepliesPoll is how often a new leader looks whether the voters have replied to it.
const firstRepliesPoll = 10 * time.Millisecond

// isFresh reports whether the term is too young to tell which nodes are silent.
func (r *Manager) isFresh() bool { return time.Since(r.began) < r.Adapter.SilenceMax() }

// countVoters counts the other voters for plan. It reports whether the node is in Raft's
// configuration.
func (r *Manager) countVoters(plan *fs.Removal) (member bool) {
	for _, s := range r.Adapter.Servers() {
		voter := s.Suffrage == raft.Voter
		if consensus.NodeOf(s.ID) == plan.Node {
			member, plan.Voter = true, voter
			continue
		}
		if voter {
			plan.VotersLeft++
		}
		if voter && r.serverReplies(s.ID) {
			plan.VotersAlive++
		}
	}
	return member
}

// countReplicas adds to plan how many replicas a commit needs now, and after the removal.
func countReplicas(s *storage.ReadView, plan *fs.Removal) (known, removed bool, err error) {
	records, err := s.NodeRecords()
	if err != nil {
		return false, false, err
	}
	config, _, err := s.Config()
	if err != nil {
		return false, false, err
	}
	storing := 0
	for _, record := range records {
		known = known || record.ID == plan.Node
		if record.Storing && record.ID != plan.Node {
			storing++
		}
	}
	plan.MinReplicas = max(1, min(config.MinReplicas, storing))
	if plan.MinReplicasNow, err = s.MinReplicas(); err != nil {
		return false, false, err
	}
	removed, err = s.Removed(plan.Node)
	return known, removed, err
}

// living returns the members that work.
func (r *Manager) living() (ids []fs.NodeID) {
	heard := r.Heard()
	for _, m := range r.Members() {
		if r.Replies(m.ID) || heard[m.ID].State == fs.NodeAlive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// countSure is count without the nodes whose copies are in doubt. It returns ErrBusy if blobs
// depend on these.
func (r *Manager) countSure(ctx context.Context, id fs.NodeID) (plan *fs.Removal, reliedOn []fs.NodeID, err error) {
	before, err := r.doubts(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	doubted := fs.Doubted{Nodes: slices.Collect(maps.Keys(before))}
	if plan, reliedOn, err = r.count(ctx, id, doubted); err != nil || plan.Blobs == 0 {
		return plan, reliedOn, err
	}
	living := r.living() // the objections of the plan tell of dead nodes
	maps.DeleteFunc(before, func(other fs.NodeID, _ string) bool { return !slices.Contains(living, other) })
	if plan.Last > 0 && len(before) > 0 {
		return nil, nil, fmt.Errorf("%d blobs have no other copy that is known to be readable: %s: %w", plan.Last,
			strings.Join(slices.Sorted(maps.Values(before)), "; "), fs.ErrBusy)
	}
	after, err := r.doubts(ctx, id)
	for _, other := range reliedOn {
		if doubt, ok := after[other]; ok {
			return nil, nil, fmt.Errorf("%s; try again: %w", doubt, fs.ErrBusy)
		}
	}
	return plan, reliedOn, err
}

// doubts returns the Doubts about the members other than id. Those that seem dead may return at any moment.
func (r *Manager) doubts(ctx context.Context, id fs.NodeID) (map[fs.NodeID]string, error) {
	if r.Doubts == nil {
		return nil, nil
	}
	doubts, err := r.Doubts(ctx)
	delete(doubts, id)
	return doubts, err
}

// count is removal with the node's blobs, if the copies on some other nodes do not count either. It also
// returns the nodes on whose copies the result relies. It may take minutes, so the caller must not hold r.mu.
func (r *Manager) count(ctx context.Context, id fs.NodeID, d fs.Doubted) (plan *fs.Removal,
	living []fs.NodeID, err error) {
	if plan, err = r.removal(ctx, id); err != nil {
		return nil, nil, err
	}
	living = slices.DeleteFunc(r.living(), func(other fs.NodeID) bool { return slices.Contains(d.Nodes, other) })
	stop := func() error {
		if r.ctx.Err() != nil {
			return r.log.NotLeader()
		}
		return cmp.Or(r.Faults.At("remove.count"), context.Cause(ctx))
	}
	drain := space.NewDrain(r.Nodes(), id)
	err = machine.Read(r.State, func(s *storage.ReadView) error {
		return s.CountRemovalDoubting(plan, func(id fs.NodeID) bool { return slices.Contains(living, id) }, d.Copies, stop,
			func(b *state.BlobRecord) { drain.Add(b.Replicas, b.Wanted, b.Length) })
	})
	plan.LacksServers, plan.LacksBytes = drain.Lack()
	return plan, living, err
}

// Removal says what the removal of a node would mean, without the copies on some other nodes. It reads
// the records of all blobs of the node, for as long as ctx allows.
func (r *Manager) Removal(ctx context.Context, id fs.NodeID, d fs.Doubted) (*fs.Removal, error) {
	plan, _, err := r.count(ctx, id, d)
	if err != nil {
		return nil, err
	}
	ctx, cancel := leader.WithTimeout(ctx, r.Timings.Operation)
	defer cancel()
	return plan, r.log.ProveLeader(ctx, time.Now())
}
