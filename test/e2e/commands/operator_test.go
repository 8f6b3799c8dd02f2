package commands

import (
	"encoding/json"
	"fmt"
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

func TestOperator_SeesWhatIsWrongWithoutAQuorumToo(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--zone", "r1")
	m := c.Mount()
	m.Sh(time.Minute, "mkdir d; head -c 100K /dev/urandom > d/f; sync d/f; ln -s f d/l; sync d; cat .dfs/version")
	c.WaitSettled(time.Minute)

	leader := c.Leader().RPC // a follower may be behind
	var e fs.Explanation
	if r := c.Dfs(leader, "explain", m.Path("d/f"), "--json"); r.Failure() != nil || json.Unmarshal([]byte(r.Out), &e) != nil {
		t.Fatal(r.Out, r.Err)
	}
	if e.Path != "/d/f" || e.Attr.Size != 100<<10 || len(e.Blobs) == 0 || e.Blobs[0].Index == 0 {
		t.Fatalf("%+v", e)
	}
	b := e.Blobs[0]
	for _, err := range []error{
		rig.Dfs(c, leader, 0, []string{"/d/f: file", b.ID.String(), b.Tx.String(), "zone r1"}, "explain", "/d/f"),
		rig.Dfs(c, leader, 0, []string{"symlink", `points to "f"`}, "explain", "/d/l"),
		rig.Dfs(c, leader, 1, []string{"no such file"}, "explain", "/d/none"),
		rig.Dfs(c, leader, 0, []string{fmt.Sprint("log index ", b.Index)}, "tx", "show", b.Tx.String()),
		rig.Dfs(c, c.Leader().RPC, 0, []string{"is leader in term", "n1", "n2", "n3", "voter"}, "raft", "status"),
		rig.Dfs(c, c.Addrs(), 0, []string{m.Dir, "ago"}, "mount", "ls"),
		rig.Dfs(c, c.Addrs(), 0, []string{"NODE", "n3", m.Dir}, "top", "--once", "--interval", "3s"),
	} {
		if err != nil {
			t.Error(err)
		}
	}

	keep := c.Follower()
	for _, n := range c.Nodes {
		if n != keep {
			n.Kill()
		}
	}
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	began := time.Now()
	must.Eventually(t, 20*time.Second, func() error {
		return rig.Dfs(c, keep.RPC, 0, []string{"! NO QUORUM", "is dead"}, "status")
	})
	t.Log("dfs status has reported the lost quorum after", time.Since(began))
	for _, err := range []error{
		rig.Dfs(c, keep.RPC, 1, []string{"NO QUORUM", "start the nodes that are down", "NODE n"}, "doctor"),
		rig.Dfs(c, keep.RPC, 0, []string{"NO QUORUM", "leader none"}, "raft", "status"),
		rig.Dfs(c, keep.RPC, 0, []string{"NO QUORUM", m.Dir}, "mount", "ls"),
		rig.Dfs(c, keep.RPC, 0, []string{"NO QUORUM", "/d/f: file", b.ID.String()}, "explain", "/d/f"),
		rig.Dfs(c, keep.RPC, 0, []string{"NO QUORUM"}, "top", "--once", "--interval", "200ms"),
		rig.Dfs(c, keep.RPC, 0, nil, "debug", "bundle", file, "--metrics", strings.TrimPrefix(keep.MetricsURL(""), "http://")),
	} {
		if err != nil {
			t.Error(err)
		}
	}
	if err := rig.Want(harness.Run(t, "tar", "tzf", file), "metrics-0.txt", "/status.json", "/raft.json", "doctor.txt"); err != nil {
		t.Error(err)
	}
	if _, body := rig.HTTPGet(t, keep.MetricsURL("/metrics")); rig.Want(body, "dfs_raft_quorum 0", "dfs_disk_total_bytes") != nil {
		t.Error(body)
	}
	must.Eventually(t, 30*time.Second, func() error { // these files come from the mount alone
		r := harness.Command{Argv: []string{"cat", ".dfs/status", ".dfs/nodes", ".dfs/config"}, Dir: m.Dir,
			Timeout: 10 * time.Second}.Exec()
		if err := r.Failure(); err != nil {
			return err
		}
		return rig.Want(r.Out, "DOES NOT ANSWER", "n1", "read-policy: p2c")
	})
}

// If the doctor probed the mounts of the tests that run beside it, they could not unmount meanwhile.
func TestDoctorInATest_DoesNotProbeMounts(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root for a mount namespace")
	}
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Kill()
	if r := c.Dfs(c.Addrs(), "doctor"); r.Out == "" || strings.Contains(r.Out, m.Dir+" has died") {
		t.Errorf("the doctor prints:\n%s%s", r.Out, r.Err)
	}
}
