package backups

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A snapshot has everything that programs on any mount had written before the command, although they did
// not sync it, and nothing that they began to write afterwards.
func TestSnapshot_HasWhatWasWrittenBefore(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	mounts := []*harness.Mount{c.Mount(), c.Mount()}
	files := t.TempDir() + "/progress"
	for n, m := range mounts {
		m.Sh(time.Minute, fmt.Sprintf("mkdir w%d; echo 0 > w%d/log", n, n))
		writer := harness.Command{Argv: []string{"sh", "-c", fmt.Sprintf(`i=0; while [ $i -lt 3000 ] && ! [ -e stop ]; do
			i=$((i+1)); echo $i > %[1]s.begun%[2]d; echo $i >> w%[2]d/log; echo $i > w%[2]d/f$i; echo $i > %[1]s.done%[2]d; done`, files, n)}, Dir: m.Dir, Timeout: 3 * time.Minute}
		ended := make(chan harness.Result, 1)
		go func() { ended <- writer.Exec() }()
		t.Cleanup(func() {
			if err := (<-ended).Failure(); err != nil {
				t.Errorf("writer %d: %v", n, err)
			}
		})
	}
	t.Cleanup(func() { harness.Run(t, "touch", mounts[0].Path("stop")) })
	progress := func(what string, n int) int {
		out := harness.Shell(t, time.Minute, "/", fmt.Sprintf("cat %s.%s%d 2>/dev/null || echo 0", files, what, n))
		k, err := strconv.Atoi(strings.TrimSpace(out))
		if err != nil { // it is just being written
			return 0
		}
		return k
	}
	for round := range 5 {
		name := fmt.Sprintf("round%d", round)
		must.Eventually(t, time.Minute, func() error {
			if progress("done", 0) < 20*(round+1) || progress("done", 1) < 20*(round+1) {
				return fmt.Errorf("the writers are not that far")
			}
			return nil
		})
		before := []int{progress("done", 0), progress("done", 1)}
		rig.Operate(t, c, 0, "snapshot", "create", name)
		after := []int{progress("begun", 0), progress("begun", 1)}
		for n := range mounts {
			reader := mounts[(n+round)%2]
			dir := fmt.Sprintf(".snapshots/%s/w%d", name, n)
			last := rig.ParseNumber(t, reader, "tail -n 1 "+dir+"/log")
			if last < before[n] || after[n] > 0 && last > after[n] {
				t.Errorf("%s: the log of writer %d ends at %d; %d was written before, and %d had begun afterwards", name,
					n, last, before[n], after[n])
			}
			if lines := rig.ParseNumber(t, reader, "wc -l < "+dir+"/log"); lines != last+1 {
				t.Errorf("%s: the log of writer %d has %d lines and ends at %d", name, n, lines, last)
			}
			// What was written during the command may be there or not.
			if files := rig.ParseNumber(t, reader, "cat "+dir+"/f* | sort -n | tail -n 1"); files < before[n] ||
				after[n] > 0 && files > after[n] {
				t.Errorf("%s: the last file of writer %d is %d; %d was written before, and %d had begun afterwards", name,
					n, files, before[n], after[n])
			}
		}
	}
}

// A container with a read-only volume sees a read-only bind mount of a mount that can be changed. Its
// root user must not be able to have the mount change it.
func TestUndelete_ChangesNothingThroughAReadOnlyBindMount(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "unshare")
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Sh(time.Minute, "echo old >f")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	m.Sh(time.Minute, "rm f")
	script := `mount --bind "$1" /mnt && mount -o remount,bind,ro /mnt && ! "$2" undelete /mnt/f`
	r := harness.Command{Argv: []string{"unshare", "--mount", "sh", "-c", script, "sh", m.Dir, harness.Program(t, "dfs")},
		Timeout: time.Minute}.Exec()
	if got := m.Sh(time.Minute, "ls -A"); r.Failure() != nil || !strings.Contains(r.Err, "read-only") || got != "" {
		t.Errorf("%v: %s\nthe directory has %q", r.Failure(), r.Err, got)
	}
}

// A directory that is not complete must not look like the old one.
func TestUndelete_ThatIsInterruptedLeavesNothing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.MountWith([]string{"DFS_FAILPOINTS=stage.decide.before=sleep:300ms"}) // time for the interrupt
	m.SwitchTrashOff(".")                                                        // the files must come from the snapshot
	m.Sh(time.Minute, "mkdir docs docs/sub; cd docs; for i in $(seq 2000); do echo $i >sub/$i; done")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	for complete := true; complete; { // the interrupt came too late
		m.Sh(time.Minute, "rm -r docs; sync .; until [ $(df --output=iused . | tail -1) = 1 ]; do sleep 0.1; done")
		complete = interruptUndelete(t, m)
	}
	if got := m.Sh(time.Minute, "ls -A"); got != "" {
		t.Errorf("after an interrupt, the directory has %q", got)
	}
	harness.RunFor(t, time.Minute, harness.Program(t, "dfs"), "undelete", m.Path("docs"))
	if got := m.Sh(time.Minute, "cat docs/sub/* | wc -l"); got != "2000\n" {
		t.Errorf("another call brings %s files back", got)
	}
}

// interruptUndelete interrupts dfs undelete when it has begun to bring back docs. It reports whether the
// command was complete before.
func interruptUndelete(t *testing.T, m *harness.Mount) (complete bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	undelete := exec.CommandContext(ctx, harness.Program(t, "dfs"), "undelete", m.Path("docs"))
	before := inodes(t, m)
	if err := undelete.Start(); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, time.Minute, func() error {
		if now := inodes(t, m); now <= before {
			return fmt.Errorf("it has not begun: there are %d inodes", now)
		}
		return undelete.Process.Signal(os.Interrupt)
	})
	err := undelete.Wait()
	if ctx.Err() != nil {
		t.Fatalf("dfs undelete hangs: %v", err)
	}
	return err == nil
}

// inodes returns how many inodes the cluster has, also in copies that are not complete.
func inodes(t *testing.T, m *harness.Mount) int {
	return int(rig.ParseNumber(t, m, "df --output=iused . | tail -1"))
}

// metadataReads returns how many calls that read metadata the nodes serve while fn runs.
func metadataReads(t *testing.T, c *harness.Cluster, fn func()) int {
	counter := regexp.MustCompile(
		`dfs_rpc_seconds_count\{operation="(?:lookup|getattr|readdir|readlink|layout|\w+xattr)",service="meta"\} (\d+)`)
	count := func() (sum int) {
		for _, n := range c.Nodes {
			_, metrics := rig.HTTPGet(t, n.MetricsURL("/metrics"))
			for _, match := range counter.FindAllStringSubmatch(metrics, -1) {
				calls, _ := strconv.Atoi(match[1]) // only digits match
				sum += calls
			}
		}
		return sum
	}
	before := count()
	fn()
	return count() - before
}

func TestUndelete_BringsBackATreeAsItWas(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--garbage-grace", "1s")
	m := c.Mount("--snapshot-dirs")
	m.SwitchTrashOff(".") // the files must come from the snapshot
	m.Sh(time.Minute, `mkdir -p docs/sub docs/empty docs/many; head -c 9000000 /dev/urandom > docs/big; echo small > docs/sub/small; ln docs/big docs/sub/link
		ln -s sub/small docs/symlink; chmod 640 docs/sub/small; chown 12:34 docs/big; setfattr -n user.note -v hello docs/sub; touch -d 2001-02-03 docs/sub/small
		for i in $(seq 1500); do echo $i > docs/many/f$i; done`)
	const describe = `find docs -printf '%P %y %m %U %G %s %n %l %T@\n' | sort
		find docs -type f -print0 | sort -z | xargs -0 md5sum; getfattr -R -d docs`
	original := m.Sh(time.Minute, describe)
	rig.Operate(t, c, 0, "snapshot", "create", "first")
	m.Sh(time.Minute, "rm -rf docs; mkdir docs; echo later > docs/later")
	rig.Operate(t, c, 0, "snapshot", "create", "second")
	m.Sh(time.Minute, "rm -rf docs; mkdir other")

	undelete := func(path string) {
		harness.RunFor(t, time.Minute, harness.Program(t, "dfs"), "undelete", m.Path(path))
	}
	undelete("docs")
	if got := m.Sh(time.Minute, "ls docs; cat docs/later"); got != "later\nlater\n" {
		t.Errorf("from the newest snapshot came %q", got)
	}
	undelete("docs/sub/small") // only the first snapshot has it
	m.Sh(time.Minute, "rm -r docs")
	wantOneReadPerFile := func(program string, restore func()) {
		reads := metadataReads(t, c, restore)
		t.Logf("%s: %d reads of metadata", program, reads)
		// The kernel also looks up the snapshot again in each second, for up to a minute.
		if reads == 0 || reads > 1500+100+4*60 {
			t.Errorf("%s: want one read for each of the 1500 files, and a few for the directories", program)
		}
	}
	wantOneReadPerFile("cp", func() { m.Sh(time.Minute, "cp -a .snapshots/first/docs .") })
	if got := m.Sh(time.Minute, describe); got != original {
		t.Errorf("the tree is\n%s\nwant\n%s", got, original)
	}
	if got := rig.ParseNumber(t, m, "ls .snapshots/first/docs/many | wc -l"); got != 1500 {
		t.Errorf("the snapshot lists %d of 1500 files", got)
	}
	rig.Operate(t, c, 0, "snapshot", "rm", "second")
	m.Sh(time.Minute, "rm -r docs; setfacl -d -m u:1:rwx .; chgrp 5 .; chmod g+s .; if ls docs 2>&-; then exit 1; fi") // the kernel knows that it is gone
	wantOneReadPerFile("dfs undelete", func() { undelete("docs") })
	m.Sh(time.Minute, `setfacl -b .; chmod g-s .; test -z "$(getfacl -R --skip-base docs)"`)
	if got := m.Sh(time.Minute, describe); got != original {
		t.Errorf("dfs undelete has made the tree\n%s\nwant\n%s", got, original)
	}
	if got := rig.ParseNumber(t, m, "ls -A other/.snapshots | wc -l"); got != 0 {
		t.Errorf("a new directory is in %d snapshots", got)
	}
	for _, change := range []string{"echo x > .snapshots/first/docs/new", "rm .snapshots/first/docs/big",
		"mv .snapshots/first/docs/big .", "echo x >> .snapshots/first/docs/big", "chmod 777 .snapshots/first/docs"} {
		if r := (harness.Command{Argv: []string{"sh", "-c", change}, Dir: m.Dir,
			Timeout: time.Minute}).Exec(); !strings.Contains(r.Err, "Read-only file system") {
			t.Errorf("%s: %v: %s", change, r.Failure(), r.Err)
		}
	}
	// Locks there have no effect, also on the open files of the mount: their handles may have the same numbers.
	m.Sh(time.Minute, `for i in $(seq 30); do ( flock -x 9; sleep 5 ) 9> lock$i & done; sleep 1
		exec 8< .snapshots/first/docs/big 7< .dfs/status; flock -xn 8 && flock -xn 7 && flock -u 8 && flock -u 7
		for i in $(seq 30); do ! flock -xn lock$i true; done; wait`)
	rig.Operate(t, c, 0, "fsck")

	m.Sh(time.Minute, "rm -rf docs")
	rig.Operate(t, c, 0, "snapshot", "rm", "first")
	must.Eventually(t, time.Minute, func() error { return rig.Want(rig.Operate(t, c, 0, "status"), " 0 blobs of 0 B") })
	rig.Operate(t, c, 0, "fsck")
}
