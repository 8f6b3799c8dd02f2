package nodes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// These tests kill processes during the two-phase commit, immediately before or after each step of
// the protocol. Afterwards
//   - the flush of a file must have happened completely or not at all;
//   - data that fsync has acknowledged must be there;
//   - no blob may remain staged, and none may have too few replicas.

// versions are two versions of a file's content, stored outside of the mount. One flush replaces
// one by the other.
type versions struct{ dir string }

func newVersions(t *testing.T) versions {
	t.Helper()
	v := versions{t.TempDir()}
	harness.Shell(t, time.Minute, v.dir, "head -c 1000K /dev/urandom > old; head -c 1000K /dev/urandom > new")
	return v
}

func (v versions) path(name string) string { return filepath.Join(v.dir, name) }

// put overwrites file with a version and fsyncs it. A version fits in one request of the kernel, so
// that makes one flush.
func (v versions) put(name, file string) harness.Result {
	argv := []string{"dd", "if=" + v.path(name), "of=" + file, "bs=1000K", "conv=notrunc,fsync", "status=none"}
	return harness.Command{Argv: argv, Timeout: 2 * time.Minute}.Exec()
}

// which returns the version that a file contains.
func (v versions) which(t *testing.T, file string) string {
	t.Helper()
	for _, name := range []string{"old", "new"} {
		r := harness.Command{Argv: []string{"cmp", "-s", v.path(name), file}, Timeout: time.Minute}.Exec()
		if r.Hung || r.Code > 1 {
			t.Fatalf("cannot read %s: %v", file, r.Failure())
		}
		if r.Code == 0 {
			return name
		}
	}
	return "a mixture"
}

func TestCoordinatorKilledAtEachArrow_AllOrNothing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", "3s", "--garbage-grace", "1s", "--sweep-interval", "1s")
	witness := c.Mount()
	v := newVersions(t)
	for _, arrow := range []struct{ step, want string }{
		{"flush.prepare.before", "old"},
		{"replica.stage.before", "old"},
		{"replica.stage.vote", "old"},
		{"replica.stage.after", "old"},
		{"flush.prepare.after", "old"},
		{"flush.decide.before", "old"},
		{"flush.decide.after", "new"}, // committed, although nobody got the answer
	} {
		t.Run(arrow.step, func(t *testing.T) {
			c.In(t)
			file := strings.ReplaceAll(arrow.step, ".", "-")
			if err := v.put("old", witness.Path(file)).Failure(); err != nil {
				t.Fatal(err)
			}
			m := c.MountWith([]string{"DFS_FAILPOINTS=" + arrow.step + "=kill"}, rig.LongFlush, "--supervise=false")
			if r := v.put("new", m.Path(file)); r.Code == 0 {
				t.Errorf("fsync succeeded although the mount was killed")
			}
			must.Eventually(t, 10*time.Second, func() error {
				if m.Alive() {
					return fmt.Errorf("the mount is still running: the step %s was never reached", arrow.step)
				}
				return nil
			})
			if got := v.which(t, witness.Path(file)); got != arrow.want {
				t.Errorf("the file has the version %s, want %s", got, arrow.want)
			}
			// Staged blobs of the dead session are dropped or become live.
			c.WaitSettled(time.Minute)
			if got := v.which(t, witness.Path(file)); got != arrow.want {
				t.Errorf("after WaitSettled the file has the version %s, want %s", got, arrow.want)
			}
		})
	}
}

func TestParticipantKilledAtEachArrow_NothingAcknowledgedIsLost(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", "3s", "--garbage-grace", "1s", "--sweep-interval", "1s")
	m := c.Mount(rig.LongFlush)
	v := newVersions(t)
	if err := v.put("old", m.Path("f")).Failure(); err != nil {
		t.Fatal(err)
	}
	next := map[string]string{"old": "new", "new": "old"}
	current := "old"
	for _, step := range []string{
		"stage.before", "batch.before", "batch.synced",
		"keeper.settle.commit.before", "keeper.settle.commit.after",
	} {
		t.Run(step, func(t *testing.T) {
			c.In(t)
			victim := c.Follower()
			victim.Kill()
			// It may reach the step at once, with blobs from before. It takes a while until the mount uses
			// a restarted node again.
			victim.Restart("DFS_FAILPOINTS=" + step + "=kill")
			must.Eventually(t, 30*time.Second, func() error {
				if !victim.Alive() {
					return nil
				}
				if err := v.put(next[current], m.Path("f")).Failure(); err != nil {
					t.Fatalf("fsync with one node killed: %v", err)
				}
				current = next[current]
				return fmt.Errorf("%s is still running: the step %s was never reached", victim.Name, step)
			})
			if got := v.which(t, m.Path("f")); got != current {
				t.Errorf("the file has the version %s, want %s", got, current)
			}
			victim.Restart()
			c.WaitFormed(3)
			c.WaitSettled(90 * time.Second)
		})
	}
	if got := v.which(t, c.Mount().Path("f")); got != current {
		t.Errorf("on another mount the file has the version %s, want %s", got, current)
	}
}

func TestLeaderKilledAtEachArrow_WorkGoesOn(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--session-timeout", "5s", "--garbage-grace", "1s", "--sweep-interval", "1s")
	m := c.Mount()
	restartAll := func(env ...string) {
		for _, n := range c.Nodes {
			n.Kill()
			n.Restart(env...)
		}
		c.WaitFormed(3)
	}
	for _, step := range []string{"propose.before", "propose.after", "apply.before", "apply.after"} {
		t.Run(step, func(t *testing.T) {
			c.In(t)
			restartAll("DFS_FAILPOINTS=" + step + "=kill@40") // the step happens on the leader, or for apply on all nodes
			restarted := c.Supervise()
			dir := strings.ReplaceAll(step, ".", "-")
			m.Sh(4*time.Minute, fmt.Sprintf(`mkdir -p %[1]s; cd %[1]s
				for i in $(seq 40); do echo $i > f$i.tmp; sync f$i.tmp; mv f$i.tmp f$i; ln f$i g$i; done`, dir))
			if n := restarted(); n == 0 {
				t.Errorf("no node was killed: the step %s was not reached 40 times", step)
			}
			restartAll() // a node that has not reached the step 40 times would die later
			got := m.Sh(time.Minute, fmt.Sprintf("cd %s; ls | wc -l; for i in $(seq 40); do test $(cat f$i) = $i; test f$i -ef g$i; done", dir))
			if strings.TrimSpace(got) != "80" {
				t.Errorf("there are %s names, want 80; each operation must happen exactly once", strings.TrimSpace(got))
			}
		})
	}
	c.WaitSettled(time.Minute)
}
