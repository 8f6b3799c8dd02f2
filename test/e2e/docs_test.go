package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// page has the sh blocks of a page of the manual that a test has not used yet, by their heading.
type page struct {
	t      *testing.T
	name   string
	blocks map[string][]string
}

func readPage(t *testing.T, name string) *page {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../docs", name))
	if err != nil {
		t.Fatal(err)
	}
	p := &page{t: t, name: name, blocks: map[string][]string{}}
	for section := range strings.SplitSeq(string(data), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, rest := range strings.Split(section, "```sh\n")[1:] {
			block, _, _ := strings.Cut(rest, "```")
			p.blocks[heading] = append(p.blocks[heading], block)
		}
	}
	return p
}

// next returns the first unused block below a heading.
func (p *page) next(heading string) string {
	p.t.Helper()
	left := p.blocks[heading]
	if len(left) == 0 {
		p.t.Fatalf("%s has no further commands below %q", p.name, heading)
	}
	p.blocks[heading] = left[1:]
	return left[0]
}

// wantAllUsed fails the test if the page has commands that the test has not run.
func (p *page) wantAllUsed() {
	p.t.Helper()
	for heading, left := range p.blocks {
		if len(left) > 0 {
			p.t.Errorf("no test runs these commands of %s, below %q: %q", p.name, heading, left)
		}
	}
}

// The demo has fixed ports and directories. So it runs in a network namespace, in a copy of the files
// that it needs, and with a make that takes the programs as built.
func TestManual_OneMachineWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "git")
	w := newTLSWorld(t)
	realMake, err := exec.LookPath("make")
	w.must(err, os.WriteFile(filepath.Join(w.root, "bin/make"), []byte("#!/bin/sh\nexec "+realMake+" -o build \"$@\"\n"), 0o755))
	clone := harness.MountPoint(t)
	harness.Shell(t, time.Minute, "../..", "cp -r Makefile README.md .ci docs "+clone)
	harness.Shell(t, time.Minute, clone, `git init -q && git add . && git -c user.name=test -c user.email=test@localhost commit -qm copy`)
	w.must(os.Symlink(filepath.Dir(harness.Program(t, "dfs")), filepath.Join(clone, "bin")))
	run := func(script string) string {
		t.Helper()
		return w.run("home", "cd "+clone+"\n"+script, "TMPDIR="+clone, "DFS_LOG_FILE="+filepath.Join(clone, "second.log"))
	}
	defer run("make demo-down")

	p := readPage(t, "one-machine.md")
	w.must(want(run(p.next("Start")), "quorum ok"))
	w.must(want(run(p.next("Use the mount")), "equal\n", "working tree clean", "committed"))
	run("until ls mnt/.snapshots/.trash; do sleep 0.1; done") // the feature level rises in the background
	w.must(want(run(p.next("Everyday work")), "FILES", "copy/", "back again\n", "the quota of /docs is set"))
	w.must(want(run(p.next("Kill a node")), "seen by n2"))
	w.must(want(run(p.next("Mount a second time")), "still works\nseen at once\n"))
	w.must(want(run(p.next("Use files without a mount")), "# dfs", "one-machine.md"))
	run(p.next("Stop") + "test ! -e mnt; test ! -e .demo")
	p.wantAllUsed()
}

func TestManual_ThreeMachinesWorkAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := newTLSWorld(t)
	p := readPage(t, "three-machines.md")
	w.startNodes(p.next("Start the nodes"), tlsNodes...)
	status := p.next("Check the cluster")
	w.await("ops", status, "quorum ok", "\na ", "\nb ", "\nc ")
	dir := harness.MountPoint(t)
	script := strings.ReplaceAll(p.next("Mount")+"cat /mnt/x/file; umount /mnt/x", "/mnt/x", dir)
	w.must(want(w.run("laptop", script, "DFS_LOG_FILE="+filepath.Join(w.root, "mount.log")), "hello"))
	w.startNodes(p.next("Add a node"), "d")
	w.await("ops", status, "\nd ")
	p.wantAllUsed()
}

// The cluster of docs/tls.md first loses two of its three nodes, and then all.
func TestManual_DisasterRecoveryWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w := newTLSWorld(t)
	setup := readPage(t, "tls.md")
	w.atAuthority(setup.next("Make the certificates"))
	w.startNodes(setup.next("Start the nodes"), tlsNodes...)
	ops := setup.next("Check the cluster") // the operator's variables
	w.await("ops", ops+"dfs status", "quorum ok", "\na ", "\nb ", "\nc ")
	local := filepath.Join(w.root, "numbers")
	w.run("ops", ops+"seq 100000 > "+local+"; dfs cp "+local+" dfs:/numbers\n"+setup.next("List and back up files"))
	compare := "dfs cat /numbers | cmp - " + local
	w.await("ops", ops+"dfs fsck --addr a", "1 blob with 3 copies", "the metadata of node a")

	p := readPage(t, "disaster-recovery.md")
	next := func() string { return p.next("A majority is lost") }
	w.nodes["b"].Kill()
	w.nodes["c"].Kill()
	w.await("ops", ops+"dfs status --addr a", "NO QUORUM")
	export, preview, _ := strings.Cut(next(), "\n")
	ops += export + "\n"
	w.must(want(w.run("ops", ops+preview), "1 of 3 voters answer", "Nothing was changed"))
	w.must(want(w.run("ops", ops+next()), "The cluster works again"))
	token := w.token(ops + next())
	w.startNodes(strings.Replace(next(), "TOKEN", token, 1), "d", "e")
	w.member("d")
	w.member("e")
	w.run("ops", ops+next())
	w.must(want(w.run("ops", ops+next()), "no problems"))
	w.run("ops", ops+compare+"; dfs cp "+local+" dfs:/after")

	for _, n := range []string{"a", "d", "e"} {
		w.nodes[n].Kill()
	}
	w.startNodes(p.next("All nodes are lost"), tlsNodes...)
	w.await("ops", ops+"dfs status", "quorum ok")
	w.run("ops", ops+p.next("All nodes are lost")+compare)
	p.wantAllUsed()
}
