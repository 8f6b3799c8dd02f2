// Package health has the commands that show the history of a cluster, accept findings, and say what may stop.
package health

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// examine collects the evidence within --timeout.
func examine(ctx context.Context, a *admin.Options, c *metarpc.Client) (x *diagnosis.Examination, err error) {
	err = a.Timed(ctx, func(ctx context.Context) error {
		s, err := c.Status(ctx)
		if err == nil {
			x = survey.Examine(ctx, c, s, a.Insecure)
		}
		return err
	})
	return x, err
}

var errNoHistory = errors.New(`this needs feature level 16; upgrade all nodes, and see "dfs status"`)

// note adds entries to the history, with the cluster's time and the user's name.
func note(ctx context.Context, c *metarpc.Client, s *fs.Status, entries []fs.HistoryEntry) error {
	if s.Quorum && !s.CatchingUp() && !diagnosis.HasHistory(s) {
		return errNoHistory
	}
	for batch := range slices.Chunk(entries, fs.HistoryBatchMax) {
		for i := range batch {
			batch[i].Time = s.Time
		}
		if err := c.NoteHistory(cluster.AsOperator(ctx), batch); errors.Is(err, fs.ErrTooLarge) {
			return errors.New(`the cluster can keep no more acceptances; take some back with "dfs accept --undo"`)
		} else if err != nil {
			return fmt.Errorf("tell the cluster: %w", err)
		}
	}
	return nil
}
