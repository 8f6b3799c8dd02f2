package work

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	sources, began := sourcesOf(ctx, env, moves), time.Now()
	var err error // of the last read
	for i, m := range moves {
		if m.Target == "" {
			continue
		}
		if !errors.Is(err, context.DeadlineExceeded) { // or a hung source would cost a time-out for each blob
			blobs[i], sources[i], err = env.ReadToMove(ctx, &m, sources[i])
		}
		results[i].ReadError = errorText(err)
	}
	var staging sync.WaitGroup
	for i, b := range blobs {
		if b != nil {
			b.Class = moves[i].Blob.WantedClass
			staging.Go(func() {
				err := env.StagePaced(ctx, moves[i].Target, label, b)
				results[i].Staged, results[i].StageError = err == nil, errorText(err)
			})
		}
	}
	staging.Wait()
	for i, m := range moves {
		verified := fs.NodeID("")
		if blobs[i] != nil && task.IsRecent(began) {
			verified = sources[i]
		}
		results[i].Confirmed = m.Wanted > 0 && (m.Target == "" || results[i].Staged) && confirm(ctx, env, m, verified)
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

// confirm reports whether enough old copies are sound, without those that are to be removed. The move has
// just read the whole copy of the node verified, which may be empty.
func confirm(ctx context.Context, env *task.Env, m blob.Move, verified fs.NodeID) bool {
	except, want := m.Remove, oldCopiesWanted(m)
	if slices.Contains(m.Blob.Replicas, verified) && !slices.Contains(except, verified) {
		except, want = append(slices.Clone(except), verified), want-1
	}
	return env.IsConfirmed(ctx, &m.Blob, except, want)
}

// oldCopiesWanted returns how many replicas a move must verify. A new copy counts by its vote.
func oldCopiesWanted(m blob.Move) int {
	if m.Target == "" {
		return m.Wanted
	}
	return m.Wanted - 1
}

// errorText returns one line of bounded length, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprintf("%.500s", err), "\n", "; "), "?")
}
