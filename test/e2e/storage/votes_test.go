package storage

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A mount sleeps between the vote for a blob and its commit, and the only copy is lost meanwhile.
func TestBlobLostBeforeItsCommit_IsStagedAgain(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewDisk(t, 1<<30)
	c := harness.StartCluster(t, 1, "--store", disk.Dir, "--session-timeout", "2m")
	n := c.Nodes[0]
	harness.Shell(t, time.Minute, c.Dir, "seq 100000 >data")
	for _, lose := range []func(){
		disk.Pull,
		func() {
			n.Kill()
			disk.Pull()
			n.Restart()
		},
	} {
		rig.AwaitDisk(t, c, n, disk.Dir, "works", func(d fs.DiskStatus) bool { return d.State == fs.DiskWorks })
		m := c.MountWith(rig.StopAt("flush.prepare.after"), "--hard", rig.LongFlush)
		worker := m.WorkerPID()
		synced := rig.InBackground(func() error {
			return harness.Command{Dir: m.Dir, Argv: []string{"dd", "if=../data", "of=f", "bs=1M", "conv=fsync"}}.Exec().Failure()
		})
		must.Happen(t, time.Minute, "the mount has the vote", func() bool { return rig.IsStopped(worker) })
		lose()
		rig.AwaitDisk(t, c, n, disk.Dir, "has failed", func(d fs.DiskStatus) bool { return d.State == fs.DiskFailed })
		disk.Replace()
		told := strings.Count(n.Output(), "unfinished writes")
		rig.Operate(t, c, 0, "node", "disk", "open", n.Name, disk.Dir, "--new")
		must.Happen(t, time.Minute, "the leader knows", func() bool { return strings.Count(n.Output(), "unfinished writes") > told })
		m.Signal(syscall.SIGCONT)
		rig.MustEnd(t, "fsync", synced, time.Minute)
		m.Unmount()
		m.Start(nil)
		m.Sh(time.Minute, "cmp ../data f")
		m.Unmount()
	}
}
