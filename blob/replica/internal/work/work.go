// Package work runs the leader's tasks on the nodes that have the file data, or are to get it. [Send]
// is the leader's side, and [Do] the node's. blob.Task describes the tasks.
//
// A move or an encoding only reads and stages. The leader changes the metadata after it has the result.
// So a task that is lost, late or repeated leaves at most a staged copy.
//
// Caveat: the leader runs the tasks of a node of an older version itself.
package work

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/retry"
)

// timeout ends a task on a node that still responds. At the lowest limit, a task takes minutes.
const timeout = 15 * time.Minute

// Send has a node run a task, and waits for the result.
func Send(ctx context.Context, env *task.Env, to fs.NodeID, t *blob.Task) (result *blob.TaskResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = env.Step("task.send", func() error {
		if result = sendThroughLoser(ctx, env, t); result != nil {
			return nil
		}
		result, err = sendTo(ctx, env, to, t)
		if errors.Is(err, fs.ErrNotSupported) || errors.Is(err, fs.ErrPermission) {
			result, err = run(ctx, env, t)
		}
		return err
	})
	return result, err
}

// sendTo returns ErrNotSupported or ErrPermission if this node has to run the task.
func sendTo(ctx context.Context, env *task.Env, to fs.NodeID, t *blob.Task) (*blob.TaskResult, error) {
	node, err := env.Member(to)
	if err != nil {
		return nil, err
	}
	store, err := env.StoreOf(node)
	if err != nil {
		return nil, err
	}
	worker, ok := store.(blob.Worker)
	if !ok {
		return nil, fs.ErrNotSupported
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	watching.Go(func() { stop(awaitSilence(running, store, env.Pool.StageTimeout/2)) })
	result, err := worker.Do(running, t)
	if err != nil && running.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("node %s has stopped responding: %w: %w", to, fs.ErrUnavailable, context.Cause(running))
		env.Pool.RecordFailure(to, err)
	}
	if err == nil && (len(result.Moves) != len(t.Moves) || len(result.Sums)+len(result.Parity) != len(t.Encoding)) {
		err = fmt.Errorf("the result of node %s does not match its task: %w", to, fs.ErrInternal)
	}
	return result, err
}

// awaitSilence returns when a node fails to respond within a period. The duration of a task says
// nothing about its node, because the task gives way to users.
func awaitSilence(ctx context.Context, store blob.Store, period time.Duration) (err error) {
	for err == nil {
		if err = retry.Sleep(ctx, period); err == nil {
			asking, cancel := context.WithTimeout(ctx, period)
			_, err = store.Usage(asking)
			cancel()
		}
	}
	return err
}

// Do runs a task that this node has received. It refuses with ErrNotLeader if it knows a later term.
func Do(ctx context.Context, env *task.Env, t *blob.Task) (*blob.TaskResult, error) {
	o, err := env.Catalog.Overview(ctx, env.Node)
	if err != nil {
		return nil, err
	}
	if t.Term < o.At.Term {
		return nil, fmt.Errorf("the task is from term %d, but term %d has begun: %w", t.Term, o.At.Term, fs.ErrNotLeader)
	}
	if isRelayedBy(env.Node, t) {
		return relay(ctx, env, t)
	}
	return run(ctx, env, t)
}

func run(ctx context.Context, env *task.Env, t *blob.Task) (*blob.TaskResult, error) {
	switch {
	case len(t.Repack) > 0:
		return repack(ctx, env, t.Repack)
	case t.Label.ID.Session != blob.RepairSession:
		return nil, fmt.Errorf("the task does not have the label of a repair: %w", fs.ErrInvalid)
	case t.Encoding != nil:
		return encode(ctx, env, t.Label, t.Encoding)
	}
	return moveAll(ctx, env, t.Label, t.Moves)
}
