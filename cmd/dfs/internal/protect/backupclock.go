package protect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// clockWaitMax bounds the wait for nodes that do not tell their time.
const clockWaitMax = 4 * time.Second

// clusterAhead returns the cluster's clock minus this machine's. It asks all nodes, because the command
// may run on one of them.
func clusterAhead(ctx context.Context, a *admin.Options) (ahead time.Duration, err error) {
	err = a.WithRole(ctx, pki.RoleMount, func(c *metarpc.Client, _ *pki.Credentials) error {
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return err
		}
		offsets := []time.Duration{time.Until(s.Time.Std())}
		s.Nodes = slices.DeleteFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == s.Node || n.State.IsGone() })
		ctx, cancel := context.WithTimeout(ctx, clockWaitMax)
		defer cancel()
		for _, n := range survey.AskMembers(ctx, c, s) {
			if n.Err == nil {
				offsets = append(offsets, n.Offset)
			}
		}
		ahead = majorityOffset(offsets)
		return nil
	})
	return ahead, err
}

// majorityOffset is small only if more than half of the offsets are.
func majorityOffset(offsets []time.Duration) time.Duration {
	slices.SortFunc(offsets, func(a, b time.Duration) int { return cmp.Compare(a.Abs(), b.Abs()) })
	return offsets[len(offsets)/2]
}

// dateNote returns what "dfs backup ls" adds to a name that is not the backup's time.
func dateNote(b backup.Backup) string {
	switch {
	case b.Made != "":
		return "  made " + b.Made
	case time.Until(b.Time()) > time.Hour:
		return "  dated in the future: a clock is or was wrong"
	}
	return ""
}
