package work

import (
	"context"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

// A move verifies the replicas that stay. The node that loses its replica needs the same evidence
// before it drops its copy, and must know how old that is. So the leader sends the task through that
// node, which times it by its own clock. No file data takes this way.

// sendThroughLoser sends a task through a working node that loses a replica by it. It returns nil if
// there is none, or after any failure: the node may be the one that cannot reach the target.
func sendThroughLoser(ctx context.Context, env *task.Env, t *blob.Task) (result *blob.TaskResult) {
	for _, n := range env.Pool.Members() {
		if !isRelayedBy(n.ID, t) || !n.State.Works() || !env.Pool.CheckHealth(n) {
			continue
		}
		var err error
		if n.ID == env.Node {
			result, err = relay(ctx, env, t)
		} else {
			result, err = sendTo(ctx, env, n.ID, t)
		}
		if err == nil {
			return result
		}
		env.Log.Debug("a task goes directly to its target, because it has failed on its way through another node",
			"through", n.ID, "err", err)
		break
	}
	return nil
}

// isRelayedBy reports whether a task has another node verify copies that a node needs to know of.
func isRelayedBy(node fs.NodeID, t *blob.Task) bool {
	return targetOf(t) != "" && targetOf(t) != node &&
		slices.ContainsFunc(t.Moves, func(m blob.Move) bool { return m.Wanted > 1 && slices.Contains(m.Remove, node) })
}

// targetOf returns the node that gets the new copies of a task, or "" if it makes none.
func targetOf(t *blob.Task) fs.NodeID {
	for _, m := range t.Moves {
		if m.Target != "" {
			return m.Target
		}
	}
	return ""
}

// relay has the target run a task, and remembers which copies it has verified.
func relay(ctx context.Context, env *task.Env, t *blob.Task) (*blob.TaskResult, error) {
	asked := time.Now()
	result, err := sendTo(ctx, env, targetOf(t), t)
	for i, m := range t.Moves {
		isRemoved := func(id fs.NodeID) bool { return slices.Contains(m.Remove, id) }
		staying := slices.DeleteFunc(slices.Clone(m.Blob.Replicas), isRemoved)
		// If more replicas stay than the target had to verify, its result does not say which it has read.
		if err == nil && result.Moves[i].Confirmed && len(staying) == oldCopiesWanted(m) && isRemoved(env.Node) {
			env.Proofs.Add(m.Blob.ID, staying, asked)
		} else {
			env.Proofs.Remove(m.Blob.ID)
		}
	}
	return result, err
}
