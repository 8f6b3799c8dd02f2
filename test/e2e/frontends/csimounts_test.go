package frontends

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func (m *machine) health(t *testing.T, volume, dir string) string {
	t.Helper()
	r := ask(t, m.NodeGetVolumeHealth, &csi.NodeGetVolumeHealthRequest{VolumeId: volume,
		StagingTargetPath: m.staging(volume), VolumePublishPath: dir})
	var reasons []string
	for _, s := range r.VolumeHealth.HealthStatuses {
		reasons = append(reasons, s.Reason)
	}
	return strings.Join(reasons, ",")
}

// checkUnmounted fails the test if the machine has mounts, or a process that serves one.
func (m *machine) checkUnmounted(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(files, "/proc/self/mounts") {
		text, err := os.ReadFile(name)
		if err == nil && strings.Contains(string(text), m.dir+"/") {
			t.Errorf("%s is left: %q", name, text)
		}
	}
}

func TestCSI_DeadMountIsReportedAndReplaced(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	pid := filepath.Join(c.Dir, "mount.pid")
	m := k.machine(t, "-o", "pid-file="+pid)
	v := k.create(t, "v", nil)
	dir := m.publish(t, v, "pod", false)
	harness.Shell(t, time.Minute, dir, "echo saved >f; sync f")
	if got := m.health(t, v, dir); got != "" {
		t.Errorf("the health of a mount that works is %s", got)
	}
	harness.KillDetached(t, pid, syscall.SIGKILL)
	if got := m.health(t, v, dir); got != "MountDied" {
		t.Errorf("the health of a dead mount is %q", got)
	}
	if u, err := m.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: v, VolumePath: dir}); err == nil {
		t.Errorf("the usage of a dead mount is %v", u)
	}
	m.publish(t, v, "pod", false) // as Kubernetes does every minute
	if got := harness.Shell(t, time.Minute, dir, "cat f") + m.health(t, v, dir); got != "saved\n" {
		t.Errorf("after publishing the volume again: %q", got)
	}
	// The driver may end after it has mounted a volume for a pod, but before it has made it read-only.
	if got := harness.Shell(t, time.Minute, m.publish(t, v, "pod", true), "! touch x 2>&1"); !strings.Contains(got, "Read-only") {
		t.Errorf("a pod can change a volume that is read-only: %q", got)
	}
	harness.KillDetached(t, pid, syscall.SIGKILL)
	m.unpublish(t, v, "pod")
	m.checkUnmounted(t)
}

func TestCSI_MountHealsAndIsUpgradedUnderItsPod(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	m := k.machine(t)
	v := k.create(t, "v", nil)
	dir := m.publish(t, v, "pod", false)
	harness.Shell(t, time.Minute, dir, "echo saved >f; sync f")
	pod := agent.Start(t)
	pod.Do(agent.Request{Do: "open", Path: filepath.Join(dir, "f"), To: "f"})
	harness.Shell(t, time.Minute, dir, rig.ProcessFunc+"kill -9 $(process .)")
	crashed := harness.Shell(t, time.Minute, dir, rig.ProcessFunc+"process .")
	if got := m.health(t, v, dir); got != "" {
		t.Errorf("the health of a mount that has healed is %s", got)
	}
	m.Stop(time.Minute)
	m.start()
	m.WaitPrinted(time.Minute, "upgraded a mount")
	if harness.Shell(t, time.Minute, dir, rig.ProcessFunc+"process .") == crashed {
		t.Error("the old process still serves")
	}
	if got := pod.Do(agent.Request{Do: "pread", Handle: "f", Len: 6}); got != "saved\n" {
		t.Errorf("the pod reads %q", got)
	}
	pod.Do(agent.Request{Do: "close", Handle: "f"})
	m.unpublish(t, v, "pod")
	m.checkUnmounted(t)
}

// Containers that see all files of the machine, such as monitoring agents, keep copies of mounts.
func TestCSI_VolumeCanLeaveWhileAContainerHasACopyOfTheMount(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "unshare")
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	m := k.machine(t)
	v := k.create(t, "v", nil)
	dir := m.publish(t, v, "pod", false)
	ready := filepath.Join(c.Dir, "ready")
	ended := make(chan harness.Result, 1)
	go func() {
		ended <- harness.Command{Argv: []string{"unshare", "--mount", "--propagation", "private", "sh", "-c",
			"touch " + ready + "; until [ -e " + ready + ".end ]; do sleep 0.1; done"}}.Exec()
	}()
	must.Eventually(t, time.Minute, func() error { _, err := os.Stat(ready); return err })
	harness.Shell(t, time.Minute, dir, "echo written >f")
	m.unpublish(t, v, "pod")
	m.checkUnmounted(t)
	if got := c.Mount().Sh(time.Minute, "cat volumes/v/f"); got != "written\n" {
		t.Errorf("the file has %q", got)
	}
	harness.Run(t, "touch", ready+".end")
	if err := (<-ended).Failure(); err != nil {
		t.Error(err)
	}
}

// When a container ends, everything in its cgroup is killed.
func TestCSI_MountsSurviveTheContainerOfTheDriver(t *testing.T) {
	harness.Parallel(t)
	container, mounts := cgroup(t, "container"), cgroup(t, "mounts")
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	m := k.machine(t, "--cgroup", mounts)
	if err := os.WriteFile(filepath.Join(container, "cgroup.procs"), []byte(strconv.Itoa(m.PID())), 0); err != nil {
		t.Fatal(err)
	}
	v := k.create(t, "v", nil)
	dir := m.publish(t, v, "pod", false)
	if err := os.WriteFile(filepath.Join(container, "cgroup.kill"), []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	m.Wait(time.Minute)
	harness.Shell(t, time.Minute, dir, "echo alive >f")
	m.start()
	if got := harness.Shell(t, time.Minute, m.publish(t, v, "pod", false), "cat f"); got != "alive\n" {
		t.Errorf("after a restart of the driver, the file has %q", got)
	}
	m.unpublish(t, v, "pod")
	m.checkUnmounted(t)
}

// cgroup creates a cgroup (version 2).
func cgroup(t *testing.T, name string) string {
	t.Helper()
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		dir := filepath.Join(root, fmt.Sprintf("dfs-test-%d-%s", os.Getpid(), name))
		if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err != nil || os.Mkdir(dir, 0o755) != nil {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, "cgroup.kill")); err != nil {
			_ = os.Remove(dir) // the test is skipped
			continue
		}
		t.Cleanup(func() {
			must.Eventually(t, time.Minute, func() error { // killed processes remain for a moment
				if err := os.Remove(dir); !errors.Is(err, os.ErrNotExist) {
					return err
				}
				return nil
			})
		})
		return dir
	}
	t.Skip("needs a cgroup (version 2) with cgroup.kill, and root")
	return ""
}
