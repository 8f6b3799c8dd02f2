package work

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

// MovesMax is the largest number of moves in a task. Together they copy at most fs.BlobMax bytes.
const MovesMax = 64

// moveAll reads one blob after the other. It stages them concurrently, so that they share syncs.
func moveAll(ctx context.Context, env *task.Env, label blob.Tx, moves []blob.Move) (*blob.TaskResult, error) {
	if err := checkMoves(moves); err != nil {
		return nil, err
	}
	results, blobs := make([]blob.MoveResult, len(moves)), make([]*blob.Blob, len(moves))
	sources := sourcesOf(ctx, env, moves)
	var err error // of the last read
	for i, m := range moves {
		if m.Target == "" {
			continue
		}
		if !errors.Is(err, context.DeadlineExceeded) { // or a hung source would cost a time-out for each blob
			blobs[i], err = env.ReadWhole(ctx, "repair.read", &m.Blob, m.InStripe, sources[i])
		}
		results[i].ReadError = errorText(err)
	}
	var staging sync.WaitGroup
	for i, b := range blobs {
		if b != nil {
			staging.Go(func() {
				err := env.StagePaced(ctx, moves[i].Target, label, b)
				results[i].Staged, results[i].StageError = err == nil, errorText(err)
			})
		}
	}
	staging.Wait()
	for i, m := range moves {
		results[i].Confirmed = confirm(ctx, env, m, results[i].Staged)
	}
	return &blob.TaskResult{Moves: results}, ctx.Err()
}

// ownCopiesWait limits the search for own copies, because a disk may hang.
const ownCopiesWait = time.Second

// sourcesOf returns the node to read first for each move. If the target still has an unlisted copy, as
// on a disk that has returned, that copy is verified in place and needs no transfer.
func sourcesOf(ctx context.Context, env *task.Env, moves []blob.Move) []fs.NodeID {
	ctx, cancel := context.WithTimeout(ctx, ownCopiesWait)
	defer cancel()
	sources := make([]fs.NodeID, len(moves))
	for i, m := range moves {
		if sources[i] = m.Source; m.Target == env.Node {
			if _, err := env.Store.Get(ctx, &m.Blob, 0, 1); err == nil {
				sources[i] = env.Node
			}
		}
	}
	return sources
}

func checkMoves(moves []blob.Move) error {
	bytes := uint64(0)
	for _, m := range moves {
		if m.Target != "" {
			bytes += uint64(m.Blob.Length)
		}
	}
	if len(moves) > MovesMax || bytes > fs.BlobMax {
		return fmt.Errorf("a task with %d moves and %d bytes: %w", len(moves), bytes, fs.ErrTooLarge)
	}
	return nil
}

// confirm reports whether the blob has the wanted copies without those that are to be removed.
func confirm(ctx context.Context, env *task.Env, m blob.Move, staged bool) bool {
	switch {
	case m.Wanted == 0:
		return false
	case m.Target == "":
		return env.IsConfirmed(ctx, &m.Blob, m.Remove, m.Wanted)
	}
	return staged && env.IsConfirmed(ctx, &m.Blob, m.Remove, m.Wanted-1)
}

// errorText returns one line of bounded length, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprintf("%.500s", err), "\n", "; "), "?")
}
