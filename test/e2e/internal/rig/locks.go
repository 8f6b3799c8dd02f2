package rig

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

type listedLock struct {
	Kind, Type string
	Waiting    bool
	Path       string
}

// WaitForLockQueue waits until n lock requests are waiting, and returns all locks.
func WaitForLockQueue(t *testing.T, c *harness.Cluster, n int, args ...string) (list struct{ Locks []listedLock }) {
	t.Helper()
	must.Eventually(t, 30*time.Second, func() error {
		r := c.Dfs(c.Addrs(), append([]string{"lock", "ls", "--json"}, args...)...)
		if err := r.Failure(); err != nil {
			return err
		}
		list.Locks = nil
		if err := json.Unmarshal([]byte(r.Out), &list); err != nil {
			return err
		}
		waiting := 0
		for _, l := range list.Locks {
			if l.Waiting {
				waiting++
			}
		}
		if waiting != n {
			return fmt.Errorf("%d lock requests are waiting, want %d: %s", waiting, n, r.Out)
		}
		return nil
	})
	return list
}
