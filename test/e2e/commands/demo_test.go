package commands

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// demoIn copies the demo into a path with a space, and returns a function that runs scripts there.
func demoIn(t *testing.T, fabric *harness.Fabric) func(script string, texts ...string) {
	dir := filepath.Join(harness.MountPoint(t), "my dfs")
	must.Succeed(t, os.Mkdir(dir, 0o755), os.Symlink(filepath.Dir(harness.Program(t, "dfs")), filepath.Join(dir, "bin")))
	harness.Run(t, "cp", "-r", "../../../README.md", "../../../.ci", dir)
	run := func(script string, texts ...string) {
		t.Helper()
		r := fabric.Shell("home", `cd "$DEMO"; `+script, "DEMO="+dir)
		must.Succeed(t, r.Failure(), rig.Want(r.Out, texts...))
	}
	fabric.Address("home") // creates the host now, so that it is still there for the cleanup
	t.Cleanup(func() { run(".ci/demo down; test ! -e mnt") })
	return run
}

func TestDemo_CopesWithTakenPortsAndWithoutFUSE(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	fabric := harness.NewFabric(t)
	first, second := demoIn(t, fabric), demoIn(t, fabric)
	first(".ci/demo up; touch mnt/first", "is mounted", ":7480/")
	first("kill -9 $(cat .demo/n1.pid); .ci/demo up; test -e mnt/first", "is mounted", ":7480/")

	// The namespace drops its copies of the other tests' mounts.
	second(`unshare --mount sh -c 'umount -alc -t fuse.dfs,fuseblk.dfs; mount --bind -o nodev /dev/fuse /dev/fuse && .ci/demo up'
		test ! -e mnt`, "NOTHING IS MOUNTED", ":7580/")
	second(`eval "$(.ci/demo up | grep export)"; bin/dfs cat /demo-copy.md | cmp - mnt/demo-copy.md; test ! -e mnt/first`)
}

func TestDemoThatFails_LeavesNothingRunning(t *testing.T) {
	harness.Parallel(t)
	demoIn(t, harness.NewFabric(t))(`mkdir .demo; touch .demo/n3
		.ci/demo up 2>&1 && exit 1
		test -z "$(ss -Hltn)"`, "n3 did not start", "make demo-down")
}
