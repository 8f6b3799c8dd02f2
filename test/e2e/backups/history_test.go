package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestBackup_IsDurableOnAFUSEMountOfAnOldKernel(t *testing.T) {
	harness.Parallel(t)
	c, target := harness.StartCluster(t, 1), harness.StartCluster(t, 1)
	c.Mount().Sh(time.Minute, "seq 100000 >f; sync f")
	m := target.MountWith([]string{rig.OldKernel}, rig.LongFlush)
	rig.Operate(t, c, 0, "backup", m.Path("backups"))
	const names = "find backups | sort"
	want := m.Sh(time.Minute, names)
	m.Crash()
	if got := target.Mount().Sh(time.Minute, names); got != want {
		t.Errorf("after a crash of the mount, the backup has\n%s\nwant\n%s", got, want)
	}
}

// The mount would keep the files for a minute, and another program writes all the time.
func TestBackup_HasClosedFilesThatWereNotSynced(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m, dir := c.Mount("--flush-age", "1m"), filepath.Join(t.TempDir(), "backups")
	stop, writer := filepath.Join(t.TempDir(), "stop"), make(chan error, 1)
	go func() {
		const write = `mkdir busy; n=0; while [ ! -e "$STOP" ]; do n=$((n + 1)); head -c 300000 /dev/urandom > busy/$((n % 50)); done`
		writer <- harness.Command{Argv: []string{"sh", "-eu", "-c", write}, Env: []string{"STOP=" + stop}, Dir: m.Dir,
			Timeout: 5 * time.Minute}.Exec().Failure()
	}()
	const sums = "find . -type f | sort | xargs sha256sum"
	want := m.Sh(time.Minute, "mkdir -p new/a/b; cd new; head -c 5M /dev/urandom > a/dump; for n in $(seq 100); do echo $n > a/b/$n; done;"+sums)
	rig.Operate(t, c, 0, "backup", dir, "--addr", c.Follower().RPC)
	if err := os.WriteFile(stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := <-writer; err != nil {
		t.Fatal(err)
	}
	m.Sh(time.Minute, "rm -r new")
	rig.Operate(t, c, 0, "restore", dir, "--path", filepath.Join(m.Dir, "new"))
	if got := m.Sh(time.Minute, "cd new;"+sums); got != want {
		t.Errorf("the restored files differ:\n%s", differences(want, got))
	}
	rig.Operate(t, c, 1, "restore", dir, "--path", "/new")
	rig.Operate(t, c, 2, "restore", dir, "--path", "")
}

func TestBackup_CommandsTellOfDamageAndOfAnOlderRestore(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, dir := c.Mount(), filepath.Join(t.TempDir(), "backups")
	m.Sh(time.Minute, "head -c 1M /dev/urandom > f")
	rig.Operate(t, c, 0, "backup", dir)
	rig.Operate(t, c, 0, "backup", "verify", dir)
	m.Sh(time.Minute, "for f in $(find "+dir+"/blobs -type f); do printf damage | dd of=$f conv=notrunc status=none; done")
	if out := rig.Operate(t, c, 1, "backup", "verify", dir); !strings.Contains(out, `"/f"`) {
		t.Errorf("verify does not name the file:\n%s", out)
	}
	if out := rig.Operate(t, c, 0, "backup", dir, "--check", "0%"); !strings.Contains(out, "DAMAGED and copied again") {
		t.Errorf("the backup does not tell of the damage:\n%s", out)
	}
	rig.Operate(t, c, 0, "backup", "verify", dir)

	m.Sh(time.Minute, "cd "+dir+"/metadata; touch $(ls | tail -n 1).incomplete")
	rig.Operate(t, c, 1, "restore", dir, "--path", "/f", "--to", "/older")
	m.Sh(time.Minute, "cmp f older")
}

// The schedule makes the snapshots, with an hour in five seconds.
func TestDrain_LeavesAutomaticSnapshots(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4)
	for _, n := range c.Nodes {
		n.Kill()
		n.Restart("DFS_FAILPOINTS=schedule.hurry=error")
	}
	c.WaitFormed(4)
	m := c.Mount()
	hourly := func(n int) {
		t.Helper()
		must.Eventually(t, time.Minute, func() error {
			if got := strings.Count(m.Sh(time.Minute, "ls .snapshots/*/report 2>/dev/null || true"), "hourly-"); got < n {
				return fmt.Errorf("%d hourly snapshots have the file, want %d", got, n)
			}
			return nil
		})
	}
	rig.Operate(t, c, 0, "snapshot", "schedule", "--hourly", "500")
	rig.Operate(t, c, 0, "snapshot", "create", "hourly-by-hand")
	m.Sh(time.Minute, "head -c 1M /dev/urandom > report; sync report")
	hourly(2)
	m.Sh(time.Minute, "head -c 1M /dev/urandom > report; sync report")
	rig.Operate(t, c, 0, "node", "drain", c.Follower().Name)
	hourly(1 + strings.Count(rig.Operate(t, c, 0, "snapshot", "ls"), "hourly-"))
	if out := rig.Operate(t, c, 0, "status"); strings.Contains(out, "was removed") {
		t.Errorf("the status is\n%s", out)
	}

	rig.Operate(t, c, 0, "snapshot", "schedule", "--hourly", "0", "--daily", "0")
	must.Eventually(t, time.Minute, func() error {
		if out := rig.Operate(t, c, 0, "status"); !strings.Contains(out, "1 manual and 0 automatic") ||
			!strings.Contains(out, "because the schedule keeps the last 0") {
			return fmt.Errorf("the status is\n%s", out)
		}
		return nil
	})
}
