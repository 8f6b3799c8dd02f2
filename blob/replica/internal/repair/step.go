package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"dfs/blob"
	"dfs/blob/replica/internal/work"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

var (
	// errUnconfirmed means that some of the nodes that should have a blob do not have it now.
	errUnconfirmed = errors.New("it keeps its replicas, because too few other nodes have shown that they have it")
	// errRead means that the blob is damaged, or that the worker does not reach its sources.
	errRead = errors.New("a node could not read it")
	// errWorker means that another worker may succeed.
	errWorker = errors.New("a node has failed")
)

// order is a batch in flight. Its goroutine must not use the batch's members, which Round changes.
type order struct {
	*batch
	to   fs.NodeID
	task *blob.Task
	errs []error // the outcome of each job
}

func newOrder(b *batch, term uint64, label blob.Tx) *order {
	o := &order{batch: b, to: b.worker.ID, task: &blob.Task{Term: term, Label: label},
		errs: make([]error, len(b.jobs))}
	for _, j := range b.jobs {
		m := blob.Move{Blob: j.blob.BlobInfo, InStripe: j.blob.InStripe()}
		if j.copyTo != nil {
			m.Target = o.to
		}
		if b.source != nil {
			m.Source = b.source.ID
		}
		if j.remove != nil {
			m.Remove, m.Wanted = j.remove, j.blob.Wanted
		}
		o.task.Moves = append(o.task.Moves, m)
	}
	return o
}

// carryOut has the worker run the task, and records the results in the metadata. It proposes them all
// at once, so they share log entries, while the state machine can still refuse each alone.
func (c *Copier) carryOut(ctx context.Context, o *order) {
	result, err := work.Send(ctx, c.Env, o.to, o.task)
	var proposing sync.WaitGroup
	defer proposing.Wait()
	for i, j := range o.jobs {
		copied := Copy{o.to, blob.Staged{ID: j.blob.ID, Tx: o.task.Label.ID}}
		proposing.Go(func() {
			if err != nil {
				o.errs[i] = fmt.Errorf("%w: %w", errWorker, err)
			} else {
				o.errs[i] = c.record(ctx, o.task.Term, &j.need, o.to, result.Moves[i])
			}
			switch err := o.errs[i]; {
			case j.copyTo == nil:
			case err == nil:
				c.noteAdded(copied)
			case errors.Is(err, errWorker) || errors.Is(err, errRefused): // otherwise the command may still be applied
				c.Abandon(copied)
			}
		})
	}
}

// record adds the new replica of a blob and removes the old ones, in one command.
func (c *Copier) record(ctx context.Context, term uint64, n *need, worker fs.NodeID, result blob.MoveResult) error {
	cmd := &command.SetReplicas{Blob: n.blob.ID}
	switch {
	case n.copyTo == nil:
	case result.ReadError != "":
		return fmt.Errorf("%w: %s", errRead, result.ReadError)
	case !result.Staged:
		return fmt.Errorf("%w: %s", errWorker, result.StageError)
	default:
		cmd.Add = []fs.NodeID{worker}
	}
	if result.Confirmed && c.isUnchanged(&n.blob) {
		cmd.Remove = n.remove
	}
	if cmd.Add == nil && cmd.Remove == nil {
		return errUnconfirmed
	}
	return propose(ctx, c.Env, "repair.propose", term, cmd)
}

// isUnchanged reports whether a blob still has and wants the replicas with which its step was planned.
func (c *Copier) isUnchanged(planned *state.BlobRecord) bool {
	now, _, err := neededBlob(c.Meta, planned.ID)
	return err == nil && now != nil && now.Wanted == planned.Wanted && slices.Equal(now.Replicas, planned.Replicas)
}
