package sessions

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/fs/mounttable"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// startBeforeItsCluster starts a mount, and waits until it has covered its mount point.
func startBeforeItsCluster(t *testing.T, c *harness.Cluster, dir string, flags ...string) *harness.Process {
	argv := append([]string{harness.Program(t, "dfsmount"), "--foreground", "--connect-timeout", "1h", c.Addrs(), dir}, flags...)
	p := harness.Start(t, filepath.Join(t.TempDir(), "log"), []string{"DFS_RESCUE_DIR=none"}, argv...)
	p.WaitPrinted(agent.WaitMax, "calls on the mount point wait")
	return p
}

func deviceAt(t *testing.T, dir string) (device string) {
	for _, m := range must.Get(mounttable.Read(mounttable.Self)) {
		if m.Mountpoint == dir {
			device = m.Device()
		}
	}
	return device
}

func TestMountThatStartsBeforeItsCluster_LetsProgramsWait(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	other := c.Mount()
	other.Sh(agent.WaitMax, "echo data >f; sync f")
	c.Nodes[0].Kill()
	dir, stopped := c.MountPoint("early"), c.MountPoint("stopped")
	mount, impatient := startBeforeItsCluster(t, c, dir), startBeforeItsCluster(t, c, stopped)

	begin := func(script string) (*os.Process, <-chan error) {
		p, cue, ended := rig.StartOnCue(t, t.TempDir(), ":", script)
		cue()
		return p, ended
	}
	_, job := begin("test $(cat " + dir + "/f) = data; echo result >" + dir + "/out; sync " + dir + "/out")
	victim, killed := begin("exec ls " + dir)
	_, failed := begin("! ls " + stopped)
	select {
	case err := <-job:
		t.Fatalf("a job has ended without a cluster: %v", err)
	case err := <-killed:
		t.Fatalf("a listing has ended without a cluster: %v", err)
	case <-time.After(2 * time.Second):
	}
	must.Succeed(t, victim.Signal(syscall.SIGTERM))
	select {
	case <-killed:
	case <-time.After(agent.WaitMax):
		t.Fatal("a program that waits for the mount cannot be killed")
	}

	impatient.Signal(syscall.SIGTERM) // as at a shutdown
	rig.MustEnd(t, "a listing of the mount that was stopped", failed, agent.WaitMax)
	must.Happen(t, agent.WaitMax, "it has unmounted", func() bool { return !impatient.Alive() && deviceAt(t, stopped) == "" })

	killedEarly := startBeforeItsCluster(t, c, stopped, "--supervise=false")
	killedEarly.Kill()
	unmounted := startBeforeItsCluster(t, c, stopped) // it replaces the dead cover
	must.Succeed(t, syscall.Unmount(stopped, syscall.MNT_DETACH))
	must.Happen(t, agent.WaitMax, "a mount whose cover is unmounted ends", func() bool { return !unmounted.Alive() })

	c.Nodes[0].Restart()
	rig.MustEnd(t, "the job", job, agent.WaitMax)
	other.Sh(agent.WaitMax, "test $(cat out) = result")
	mount.Signal(syscall.SIGTERM)
	must.Happen(t, agent.WaitMax, "the mount has ended", func() bool { return !mount.Alive() })
}
