package commands

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/user"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func eventuallyDfs(t *testing.T, c *harness.Cluster, code int, want string, args ...string) {
	t.Helper()
	must.Eventually(t, time.Minute, func() error { return rig.Dfs(c, c.Addrs(), code, []string{want}, args...) })
}

func hasMetric(n *harness.Node, series string) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	reply, err := client.Get(n.MetricsURL("/metrics"))
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if text, err := io.ReadAll(reply.Body); err != nil || !strings.Contains(string(text), series) {
		return fmt.Errorf("node %s has no %s: %v", n.Name, series, err)
	}
	return nil
}

// An operator accepts two replicas, takes a node down for longer than --replace-after, and reads the history
// after all nodes have restarted.
func TestMaintenance_IsSafeQuietAndRemembered(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--replicas", "2", "--replace-after", "2s")
	m := c.Mount()
	rig.WriteFiles(m, 12)
	eventuallyDfs(t, c, 0, "BELOW THREE", "status")
	eventuallyDfs(t, c, 0, "redundancy replicas is accepted", "accept", "redundancy", "replicas")
	eventuallyDfs(t, c, 0, "yes", "accept")

	down := c.Follower()
	other := c.After(down)
	rig.Operate(t, c, 0, "node", "ok-to-stop", down.Name, "--wait", "1m")
	eventuallyDfs(t, c, 1, "no quorum", "node", "ok-to-stop", down.Name, other.Name)
	rig.Operate(t, c, 0, "node", "ok-to-stop", "--each", "--wait", "1m")
	rig.Operate(t, c, 2, "node", "ok-to-stop", "--each", down.Name)
	eventuallyDfs(t, c, 1, "no node", "node", "ok-to-stop", "mistyped")
	rig.Operate(t, c, 0, "node", "maintenance", down.Name)
	down.Kill()
	must.Eventually(t, time.Minute, func() error {
		return hasMetric(c.Leader(), fmt.Sprintf(`dfs_finding{finding="node-down",severity="accepted",subject=%q} 1`, down.Name))
	})
	eventuallyDfs(t, c, 1, "no quorum", "node", "ok-to-stop", other.Name)
	eventuallyDfs(t, c, 1, "no quorum", "node", "ok-to-stop", "--each")
	eventuallyDfs(t, c, 0, "NO VOTER TO SPARE", "events") // so it has been down for eight seconds
	eventuallyDfs(t, c, 0, "is down for maintenance", "repair")
	rig.Operate(t, c, 0, "node", "maintenance", down.Name, "--end")
	must.Eventually(t, time.Minute, func() error {
		if out := rig.Operate(t, c, 0, "repair"); strings.Contains(out, "is down") {
			return fmt.Errorf("the repair says %s", out)
		}
		return nil
	})

	rig.Operate(t, c, 0, "snapshot", "create", "monday")
	eventuallyDfs(t, c, 0, "made the snapshot monday", "events")
	other.Kill()
	must.Eventually(t, time.Minute, func() error {
		r := c.Dfs(c.Addrs(), "events")
		return cmp.Or(r.Failure(), rig.Want(r.Err, "has no quorum"), rig.Want(r.Out, "is under maintenance"))
	})
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Restart()
	}
	operator := cmp.Or(os.Getenv("SUDO_USER"), must.Get(user.Current()).Username)
	for _, want := range []string{"is accepted (" + operator + ")", "is under maintenance", "ended NODE " + down.Name + " is dead", "leads, in term", "made the snapshot monday"} {
		must.Eventually(t, time.Minute, func() error {
			out := strings.Join(strings.Fields(c.Dfs(c.Addrs(), "events").Out), " ")
			if !strings.Contains(out, want) {
				return fmt.Errorf("the events are: %s", out)
			}
			return nil
		})
	}
}
