package mounts

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

func TestSignalToOneProcess_LeavesTheMountWorking(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	c := harness.StartCluster(t, 1)
	harness.Shell(t, 2*time.Minute, c.Dir, rig.ProcessFunc+fmt.Sprintf(`
		await() { until eval "$1"; do sleep 0.05; done; }
		%s --pid-file pid --log-file m.log --flush-age 1m %s %s
		exec 7>m/f; echo a >&7
		old=$(process m); kill $old; await '[ "$(process m)" != $old ]'; echo b >&7
		for round in 1 2; do
			old=$(cat pid); kill -9 $old; echo c >&7; await '[ -s pid ] && [ "$(cat pid)" != $old ]'
		done
		mv m.log rotated; kill -HUP $(cat pid) $(process m); await '[ /proc/$(process m)/fd/2 -ef m.log ]'
		sync m/f; kill -9 $(process m); await 'grep -q "took over" m.log'; echo d >&7
		exec 7>&-; test "$(xargs <m/f)" = "a b c c d"
		kill $(cat pid); await '[ ! -e pid ]'; test ! -e m/f`, harness.Program(t, "dfsmount"), c.Addrs(), c.MountPoint("m")))
	c.Nodes[0].Signal(syscall.SIGHUP)
	c.Mount().Sh(time.Minute, "test -s f")
}

func TestCloseSync_KeepsClosedFilesIfTheMachineDies(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String())
	m := c.Mount("--flush-age=1m", "-oclose_sync")
	m.Sh(time.Minute, "ln -s f link; cp /etc/passwd f")
	m.Crash()
	c.Mount().Sh(time.Minute, "cmp /etc/passwd link")
}

func TestUnmountWithoutTheHelper_Commits(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root for umount(2)")
	}
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String())
	m := c.Mount("--flush-age=1m", "--block-device=false")
	m.Sh(time.Minute, fmt.Sprintf("echo kept >f; cd /; unshare --mount umount %q", m.Dir)) // the mount sees only STATFS
	m.Crash()
	c.Mount().Sh(time.Minute, "grep -q kept f")
}
