package commands

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestOperator_CanWatchTheCluster(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--zone", "r1")
	m := c.Mount()
	m.Sh(time.Minute, "mkdir d; head -c 100K /dev/urandom > d/f; sync d/f")

	status := c.Dfs(c.Addrs(), "status")
	if err := status.Failure(); err != nil {
		t.Fatal(err)
	}
	if err := rig.Want(status.Out, "quorum ok", "n1", "n2", "n3", "leader", "voter", "r1", m.Dir,
		"3 replicas, at least 2"); err != nil {
		t.Error(err)
	}
	must.Eventually(t, 20*time.Second, func() error {
		for _, n := range c.Nodes { // every node must answer
			r := c.Dfs(n.RPC, "tx", "ls")
			if err := rig.Want(r.Out, "committed", "create", "write"); err != nil {
				return err
			}
		}
		return nil
	})
	var list []fs.TxStatus
	r := c.Dfs(c.Addrs(), "tx", "ls", "--json")
	if err := json.Unmarshal([]byte(r.Out), &list); err != nil || len(list) == 0 {
		t.Fatalf("%v\n%s%s", err, r.Out, r.Err)
	}
	shown := 0
	for _, tx := range list {
		if len(tx.Blobs) == 0 {
			continue
		}
		shown++
		show := c.Dfs(c.Addrs(), "tx", "show", tx.ID.String())
		if err := rig.Want(show.Out, "transaction "+tx.ID.String(), "blob", "checksum"); err != nil {
			t.Error(err)
		}
		for _, b := range tx.Blobs {
			// If a disk is slow, its vote may arrive too late. Two replicas are guaranteed at
			// commit; the third is added later.
			if len(b.Replicas) < 2 {
				t.Errorf("blob %s was committed with the replicas %v, want at least two", b.ID, b.Replicas)
			}
			for _, id := range b.Replicas {
				if c.Node(string(id)) == nil || !strings.Contains(show.Out, string(id)) {
					t.Errorf("the replica on %s is not a node, or not in the output:\n%s", id, show.Out)
				}
			}
		}
	}
	if shown == 0 {
		t.Error("dfs tx ls lists no transaction with a blob")
	}
	c.WaitSettled(time.Minute)
	if r := c.Dfs(c.Addrs(), "tx", "show", "999.1"); r.Code != 1 || !strings.Contains(r.Err, "999.1") {
		t.Errorf("dfs tx show of an unknown transaction: exit code %d, %q", r.Code, r.Err)
	}
}

func TestHTTP_TellsOfLifeAndLoad(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	n := c.Nodes[0]
	for url, wants := range map[string][]string{
		n.URL("/livez"):     {"ok"},
		n.URL("/readyz"):    {"ok"},
		n.URL("/v1/status"): {`"Quorum":true`, `"n1"`},
		n.MetricsURL("/metrics"): {"dfs_build_info{", "dfs_raft_is_leader 1", "dfs_disk_free_bytes", "dfs_raft_term",
			"dfs_rpc_seconds_bucket{", "go_goroutines"},
	} {
		code, body := rig.HTTPGet(t, url)
		if code != http.StatusOK {
			t.Errorf("%s: %d %s", url, code, body)
		}
		if err := rig.Want(body, wants...); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
	two := harness.StartClusterNamed(t, "q", 2)
	two.Nodes[0].Kill()
	must.Eventually(t, 20*time.Second, func() error {
		if code, body := rig.HTTPGet(t, two.Nodes[1].URL("/readyz")); code != http.StatusServiceUnavailable {
			return fmt.Errorf("/readyz without a quorum returns %d %s", code, body)
		}
		return nil
	})
}

func TestSimulation_PrintsShares(t *testing.T) {
	harness.Parallel(t)
	file := filepath.Join(t.TempDir(), "nodes.json")
	nodes := `[{"id":"a","disk_total":1000000000000,"disk_free":900000000000,"cpu":0.1},{"id":"b","disk_total":1000000000000,"disk_free":100000000000,"cpu":0.9}]`
	if err := os.WriteFile(file, []byte(nodes), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, policy := range []string{"random", "round-robin", "weighted", "p2c"} {
		out := harness.Run(t, harness.Program(t, "dfs"), "lb", "simulate", "--policy", policy, "--nodes", file, "--json")
		var shares []struct {
			ID    string
			Share float64
		}
		if err := json.Unmarshal([]byte(out), &shares); err != nil || len(shares) != 2 {
			t.Fatalf("%s: %v\n%s", policy, err, out)
		}
		better := shares[0].Share > 0.6
		if want := policy == "weighted" || policy == "p2c"; better != want {
			t.Errorf("%s: the node with more free space gets a share of %.2f", policy, shares[0].Share)
		}
	}
	if out := harness.Run(t, harness.Program(t, "dfs"), "lb", "simulate", "--nodes", file); !strings.Contains(out, "%") {
		t.Errorf("the output has no shares:\n%s", out)
	}
}

func TestFourthNode_JoinsAndServes(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	fourth := c.Add()
	fourth.Start("DFS_BOOTSTRAP_EXPECT=3")
	c.WaitFormed(4)
	// The mount may avoid the new node for a while if its first votes were slow. So the first files
	// need not reach it.
	round := 0
	must.Eventually(t, time.Minute, func() error {
		round++
		m.Sh(time.Minute, fmt.Sprintf("for i in $(seq 20); do head -c 50K /dev/urandom > f%d-$i; sync f%[1]d-$i; done", round))
		if used := rig.DiskUse(t, filepath.Join(fourth.Data, "blobs")); used < 100<<10 {
			return fmt.Errorf("the fourth node has only %d bytes, so it got no blobs", used)
		}
		return nil
	})
	m.Sh(time.Minute, "sha256sum f* > sums")
	// Any one of the four nodes may fail.
	c.Nodes[0].Kill()
	m.Sh(2*time.Minute, "echo after > after; sync after; sha256sum --quiet -c sums")
	s, err := c.Status(fourth)
	if err != nil || len(s.Nodes) != 4 {
		t.Errorf("%s", fmt.Sprint(s, err))
	}
}
