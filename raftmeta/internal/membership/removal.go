package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/storage"
)

// Remove removes a member. The leader cannot remove itself: it transfers its
// leadership, and the caller asks the next leader.
//
// First the state records the removal, so that no node can join with this name. Then the node
// leaves Raft's configuration. Until then it continues to run and vote, because Raft may need its
// vote for this change; dismiss tells it when to stop. If the leader crashes in between, the next
// one completes the removal.
func (r *Manager) Remove(ctx context.Context, id fs.NodeID, force bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	plan, err := r.removal(ctx, id, !force)
	switch {
	case err != nil:
		return err
	case plan.Removed:
		return nil
	case !plan.Quorum():
		return fmt.Errorf("of the %d remaining voters only %d answer, which is no majority: %w", plan.VotersLeft,
			plan.VotersAlive, fs.ErrInvalid)
	case !force && len(plan.Objections()) > 0:
		return fmt.Errorf("%s: %w", strings.Join(plan.Objections(), "; "), fs.ErrBusy)
	case id == r.ID:
		r.log.TransferLeadership()
		return fmt.Errorf("it is the leader: %w", r.log.NotLeader())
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

// removal describes the removal of a node. Counting its blobs takes a second for some millions of them.
func (r *Manager) removal(ctx context.Context, id fs.NodeID, count bool) (*fs.Removal, error) {
	plan := &fs.Removal{Node: id}
	member := r.countVoters(plan)
	for plan.VotersAlive < plan.VotersLeft && r.isFresh() {
		if err := retry.Sleep(ctx, firstRepliesPoll); err != nil {
			return nil, err
		}
		plan = &fs.Removal{Node: id}
		member = r.countVoters(plan)
	}
	heard := r.Heard()
	alive := func(id fs.NodeID) bool { return r.Replies(id) || heard[id].State == fs.NodeAlive }
	err := machine.Read(r.State, func(s *storage.ReadView) error {
		known, removed, err := countReplicas(s, plan)
		if err != nil {
			return err
		}
		if !known && !removed && !member {
			return fs.ErrNotExist
		}
		plan.Removed = removed
		plan.Alive = !plan.Removed && (r.isFresh() || alive(id))
		if !count {
			return nil
		}
		return countBlobs(ctx, s, plan, alive)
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

const blobsPage = 4096

// countBlobs adds to plan how many blobs are stored on the node, and how many blobs the other living
// nodes can neither read nor compute without it.
func countBlobs(ctx context.Context, s *storage.ReadView, plan *fs.Removal, alive func(fs.NodeID) bool) error {
	for past := (fs.BlobID{}); ; {
		page, err := s.Blobs(past, blobsPage)
		if err != nil {
			return err
		}
		for i := range page {
			b := &page[i]
			past = b.ID
			if b.Needed() && slices.Contains(b.Replicas, plan.Node) {
				plan.Blobs++
				plan.Bytes += uint64(b.Length)
			}
			if last, err := s.DependsOn(b, plan.Node, alive); err != nil {
				return err
			} else if last {
				plan.Last++
			}
		}
		if len(page) < blobsPage {
			plan.Last = min(plan.Last, plan.Blobs) // several blobs may need the same parity
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// Removal says what the removal of a node would mean. It reads the whole blob table.
func (r *Manager) Removal(ctx context.Context, id fs.NodeID) (*fs.Removal, error) {
	plan, err := r.removal(ctx, id, true)
	if err == nil {
		err = r.log.ProveLeader(ctx, time.Now())
	}
	return plan, err
}
