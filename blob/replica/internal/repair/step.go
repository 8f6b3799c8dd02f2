package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"dfs/blob"
	"dfs/blob/catalog"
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
		m := blob.Move{Blob: j.blob.Info(), InStripe: j.blob.InStripe()}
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
				o.errs[i] = c.record(ctx, o, &j.need, result.Moves[i])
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
func (c *Copier) record(ctx context.Context, o *order, n *need, result blob.MoveResult) error {
	cmd := &command.SetReplicas{Blob: n.blob.ID, CheckedAfter: c.checkedAfter(uint64(o.task.Label.Epoch))}
	switch {
	case n.copyTo == nil:
	case result.ReadError != "":
		return fmt.Errorf("%w: %s", errRead, result.ReadError)
	case !result.Staged:
		return fmt.Errorf("%w: %s", errWorker, result.StageError)
	default:
		cmd.Add = []fs.NodeID{o.to}
	}
	if result.Confirmed && c.isUnchanged(&n.blob) {
		cmd.Remove = n.remove
	}
	if cmd.Add == nil && cmd.Remove == nil {
		return errUnconfirmed
	}
	return propose(ctx, c.Env, "repair.propose", o.task.Term, cmd)
}

// hasAllReplicas has one of a blob's nodes confirm that all of them have it.
func (c *Copier) hasAllReplicas(ctx context.Context, term uint64, b fs.BlobInfo) bool {
	if len(b.Replicas) == 0 || c.Unreadable.Has(b.ID) || !c.ReachesAll(&b) {
		return false
	}
	label := blob.Tx{ID: fs.TxID{Session: blob.RepairSession}} // nothing is staged
	result, err := work.Send(ctx, c.Env, b.Replicas[0], &blob.Task{Term: term, Label: label,
		Moves: []blob.Move{{Blob: b, Wanted: len(b.Replicas)}}})
	if err == nil && !result.Moves[0].Confirmed {
		c.Diagnose(ctx, b.ID)
	}
	return err == nil && result.Moves[0].Confirmed
}

// checkedAfter returns the index at which an act was planned, or 0 while some member is too old for
// command.SetReplicas.CheckedAfter.
func (c *Copier) checkedAfter(planned uint64) (index uint64) {
	_ = c.Meta.View(func(v state.View, _ catalog.Position) error { // a node that cannot read its state stops
		level, err := v.Level()
		if level >= state.LevelVoidVotes {
			index = planned
		}
		return err
	})
	return index
}

// isUnchanged reports whether a blob still has and wants the replicas with which its step was planned.
func (c *Copier) isUnchanged(planned *state.BlobRecord) bool {
	now, _, err := neededBlob(c.Meta, planned.ID)
	return err == nil && now != nil && now.Wanted == planned.Wanted && slices.Equal(now.Replicas, planned.Replicas)
}
