// Package health has the commands that show the history of a cluster, accept findings, and say what may stop.
package health

import (
	"context"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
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
