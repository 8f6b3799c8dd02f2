package load

import (
	"context"
	"os"
	"time"

	"dfs/fs"
)

// PassOwn waits until the session's limits allow a use, and counts it. It is for a command of dfs that
// uses the cluster itself, without a front end.
func (g *Gate) PassOwn(ctx context.Context, calls, readBytes, writtenBytes uint64) error {
	u := Use{calls, readBytes, writtenBytes}
	if err := g.Wait(ctx, "", u); err != nil {
		return err
	}
	g.Count(time.Now(), fs.Consumer{UID: uint32(os.Geteuid()), Program: "dfs"}, u)
	g.changeTotals(func(a *fs.Activity) {
		a.Ops += calls
		a.ReadBytes += readBytes
		a.WriteBytes += writtenBytes
	})
	return nil
}
