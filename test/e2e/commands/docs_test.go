package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// The demo has fixed ports and directories. So it runs in a network namespace, in a copy of the files
// that it needs, and with a make that takes the programs as built.
func TestManual_OneMachineWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "git")
	w := manual.NewSite(t)
	realMake, err := exec.LookPath("make")
	must.Succeed(w.T, err, os.WriteFile(filepath.Join(w.Root, "bin/make"), []byte("#!/bin/sh\nexec "+realMake+" -o build \"$@\"\n"), 0o755))
	clone := harness.MountPoint(t)
	harness.Shell(t, time.Minute, "../../..", "cp -r Makefile README.md .ci docs "+clone)
	harness.Shell(t, time.Minute, clone, `git init -q && git add . && git -c user.name=test -c user.email=test@localhost commit -qm copy`)
	must.Succeed(w.T, os.Symlink(filepath.Dir(harness.Program(t, "dfs")), filepath.Join(clone, "bin")))
	run := func(script string) string {
		t.Helper()
		return w.Run("home", "cd "+clone+"\n"+script, "TMPDIR="+clone, "DFS_LOG_FILE="+filepath.Join(clone, "second.log"))
	}
	defer run("make demo-down")

	p := manual.ReadPage(t, "one-machine.md")
	must.Succeed(w.T, rig.Want(run(p.Next("Start")), "quorum ok"))
	must.Succeed(w.T, rig.Want(run(p.Next("Use the mount")), "equal\n", "working tree clean", "committed"))
	run("until ls mnt/.snapshots/.trash; do sleep 0.1; done") // the feature level rises in the background
	must.Succeed(w.T, rig.Want(run(p.Next("Everyday work")), "FILES", "copy/", "back again\n", "the quota of /docs is set"))
	must.Succeed(w.T, rig.Want(run(p.Next("Kill a node")), "seen by n2"))
	must.Succeed(w.T, rig.Want(run(p.Next("Mount a second time")), "still works\nseen at once\n"))
	must.Succeed(w.T, rig.Want(run(p.Next("Use files without a mount")), "# dfs", "one-machine.md"))
	run(p.Next("Stop") + "test ! -e mnt; test ! -e .demo")
	p.WantAllUsed()
}

func TestManual_ClusterWithoutTLSWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := manual.NewSite(t)
	p := manual.ReadPage(t, "three-machines.md")
	start := p.Next("Without TLS")
	w.StartNodes(start, manual.Nodes...)
	status := p.Next("Without TLS")
	w.Await("ops", status, "quorum ok", "\na ", "\nb ", "\nc ")
	dir := harness.MountPoint(t)
	script := strings.ReplaceAll(p.Next("Without TLS")+"cat /mnt/x/file; umount /mnt/x", "/mnt/x", dir)
	must.Succeed(w.T, rig.Want(w.Run("laptop", script, "DFS_LOG_FILE="+filepath.Join(w.Root, "mount.log")), "hello"))
	w.StartNodes(strings.Replace(start, "--bootstrap-expect 3 ", "", 1), "d")
	w.Await("ops", status, "\nd ")
}

// The cluster of docs/tls.md first loses two of its three nodes, and then all.
func TestManual_DisasterRecoveryWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := manual.NewSite(t)
	setup := manual.ReadPage(t, "tls.md")
	w.AtAuthority(setup.Next("Make the certificates"))
	w.StartNodes(setup.Next("Start the nodes"), manual.Nodes...)
	ops := setup.Next("Check the cluster") // the operator's variables
	w.Await("ops", ops+"dfs status", "quorum ok", "\na ", "\nb ", "\nc ")
	local := filepath.Join(w.Root, "numbers")
	w.Run("ops", ops+"seq 100000 > "+local+"; dfs cp "+local+" dfs:/numbers\n"+setup.Next("List and back up files"))
	compare := "dfs cat /numbers | cmp - " + local
	w.Await("ops", ops+"dfs fsck --addr a", "1 blob with 3 copies", "the metadata of node a")

	p := manual.ReadPage(t, "disaster-recovery.md")
	next := func() string { return p.Next("A majority is lost") }
	w.Nodes["b"].Kill()
	w.Nodes["c"].Kill()
	w.Await("ops", ops+"dfs status --addr a", "NO QUORUM")
	export, preview, _ := strings.Cut(next(), "\n")
	ops += export + "\n"
	must.Succeed(w.T, rig.Want(w.Run("ops", ops+preview), "1 of 3 voters answer", "Nothing was changed"))
	must.Succeed(w.T, rig.Want(w.Run("ops", ops+next()), "The cluster works again"))
	token := w.Token(ops + next())
	w.StartNodes(strings.Replace(next(), "TOKEN", token, 1), "d", "e")
	w.Member("d")
	w.Member("e")
	w.Run("ops", ops+next())
	must.Succeed(w.T, rig.Want(w.Run("ops", ops+next()), "no problems"))
	w.Run("ops", ops+compare+"; dfs cp "+local+" dfs:/after")

	for _, n := range []string{"a", "d", "e"} {
		w.Nodes[n].Kill()
	}
	w.StartNodes(p.Next("All nodes are lost"), manual.Nodes...)
	w.Await("ops", ops+"dfs status", "quorum ok")
	w.Run("ops", ops+p.Next("All nodes are lost")+compare)
	p.WantAllUsed()
}
