// Package repair has the tasks that only the leader runs. [Collector] deletes garbage blobs.
// [Repairer] adds, moves and removes replicas. [Encoder] makes and dissolves erasure-coded stripes.
// The last two only decide, and have the nodes move the data; see package work.
//
// Each task works in rounds, which [Loop] runs. A round does nothing unless this node leads, and a
// task resets its state in each new leader term. Rounds of one task must not overlap.
package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

type Result int

const (
	Idle       Result = iota // there was nothing to do
	Progressed               // some work was done
	Blocked                  // there is work, but none of it can be done now
)

// blockedPauseMax is the longest pause between rounds of a task that cannot make progress.
const blockedPauseMax = 5 * time.Second

// Loop runs a round every period until ctx ends. It backs off while the rounds are Blocked.
func Loop(ctx context.Context, period time.Duration, round func(context.Context) Result) {
	for pause := period; retry.Sleep(ctx, pause) == nil; {
		if round(ctx) == Blocked {
			pause = min(2*pause, max(blockedPauseMax, period))
		} else {
			pause = period
		}
	}
}

// errRefused means that a command will never be applied.
var errRefused = errors.New("the replicas in the metadata were not changed")

// propose proposes a command as the step with the given name. The error wraps errRefused if the
// command will never be applied. After any other error it may still be applied.
func propose(ctx context.Context, env *task.Env, step string, term uint64, cmd command.Command) error {
	if err := checkTerm(env, term); err != nil {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	var reply state.Reply
	err := env.Step(step, func() (err error) {
		reply, err = env.Meta.ProposeIn(ctx, term, cmd)
		return err
	})
	if err == nil && reply.Err != fs.CodeOK {
		err = fmt.Errorf("%w: %w", errRefused, fs.FromCode(reply.Err))
	}
	return err
}

// checkTerm returns ErrNotLeader if this node does not lead in that term any more.
func checkTerm(env *task.Env, term uint64) error {
	if now, leads := env.Meta.Leader(); !leads || now != term {
		return fmt.Errorf("this node does not lead in term %d any more: %w", term, fs.ErrNotLeader)
	}
	return nil
}

// neededBlob returns the record of a blob, or nil if the blob is garbage or deleted, and the log
// position of that read.
func neededBlob(meta task.Metadata, id fs.BlobID) (needed *state.BlobRecord, at catalog.Position, err error) {
	err = meta.View(func(v state.View, p catalog.Position) error {
		at = p
		r, ok, err := v.BlobRecord(id)
		if ok && r.Needed() {
			needed = &r
		}
		return err
	})
	return needed, at, err
}
