package coherence

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// startForInotify starts a cluster for a parallel test of dfsmount --inotify, which needs root.
func startForInotify(t *testing.T) *harness.Cluster {
	t.Helper()
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("dfsmount --inotify needs root")
	}
	return harness.StartCluster(t, 3)
}

func TestInotify_HearsWhatAnotherMountDoes(t *testing.T) {
	c := startForInotify(t)
	a, b := c.Mount(), c.Mount("--inotify")
	a.Sh(time.Minute, "mkdir d e plain; echo x > d/f; echo x > d/g; echo y > d/run; chmod 755 d/run; echo z > plain/far; mkdir d/old; sync .")
	n := rig.WatchPaths(t, map[string]string{"d": b.Path("d"), "e": b.Path("e"), "f": b.Path("d/f"),
		"far": b.Path("plain/far"), "g": b.Path("d/g")})
	n.Heard(a, "touch d/probe$$; sync d", "d create probe")

	a.Sh(time.Minute, "echo 1 > d/new; mkdir d/sub; ln -s x d/link; ln d/g d/hard; sync d/new d")
	n.Expect("d create new", "d create dir sub", "d create link", "d create hard", "d modify new", "d written new")
	a.Sh(time.Minute, "echo more >> d/f; sync d/f; chmod 600 d/f; echo >> d/run; sync d/run; echo >> plain/far; sync plain/far; sync d")
	n.Expect("d modify f", "f modify", "f written", "d attrib f", "f attrib", "d modify run", "d written run", "far modify")
	a.Sh(time.Minute, "mv d/new d/newer; mv d/sub e/sub; mv plain/far e/near; mv e/near plain/back; sync d e plain")
	n.Expect("d from new", "d to newer", "d from dir sub", "e to dir sub", "e to near", "e from near")
	a.Sh(time.Minute, "rm d/hard d/link d/newer; rmdir d/old; rm plain/back; echo n > d/tmp; mv d/tmp d/g; sync d plain")
	n.Expect("d delete hard", "d delete link", "d delete newer", "d delete dir old", "far gone", "d to g", "g gone")
	for _, bad := range []string{"gone", "probe"} {
		if strings.Contains(strings.Join(n.Got, "\n"), "f "+bad) {
			t.Errorf("unexpected events: %q", n.Got)
		}
	}

	// Both mounts must show the same files. For a change that b itself makes, there must be one
	// event only, from the kernel.
	if x, y := a.Sh(time.Minute, "find . -path ./.dfs -prune -o -printf '%p %y %s %n %i\\n' | sort"),
		b.Sh(time.Minute, "find . -path ./.dfs -prune -o -printf '%p %y %s %n %i\\n' | sort"); x != y {
		t.Errorf("the mounts differ. Mount a:\n%sMount b:\n%s", x, y)
	}
	n.Read()
	n.Got = nil
	b.Sh(time.Minute, "echo > d/own; sync d/own d")
	a.Sh(time.Minute, "echo > d/last; sync d/last d")
	n.Expect("d create last")
	if told := strings.Count(strings.Join(n.Got, "\n")+"\n", "d create own\n"); told != 1 {
		t.Errorf("there are %d events for b's own file, want one: %q", told, n.Got)
	}
	n.Close()
	b.Unmount()
}

// While changes are replayed, a process has directories of the mount open. umount(8) must succeed
// nevertheless.
func TestInotify_UnmountsWhileAnotherMountMakesChanges(t *testing.T) {
	c := startForInotify(t)
	a := c.Mount()
	a.Sh(time.Minute, "mkdir d; sync .")
	for range 2 {
		b := c.Mount("--inotify")
		n := rig.WatchPaths(t, map[string]string{"d": b.Path("d")})
		n.Heard(a, "touch d/probe$$; sync d", "d create probe")
		var changes sync.WaitGroup
		changes.Go(func() { a.Sh(time.Minute, "for i in $(seq 200); do echo $i > d/f$i; sync d/f$i; done") })
		n.Expect("d create f9")
		b.Unmount()
		changes.Wait()
		n.Close()
		a.Sh(time.Minute, "rm d/*")
	}
}

// Programs that follow a log file watch only the file, not its directory. The kernel reports that
// the file was removed when none of its names is cached any more.
func TestInotify_AFileWatchedAloneIsGone(t *testing.T) {
	c := startForInotify(t)
	a, b := c.Mount(), c.Mount("--inotify")
	a.Sh(time.Minute, "mkdir d; echo x > d/one; ln d/one d/two; ln d/one d/three; echo x > d/log; echo x > d/moved; echo x > 'd/x (deleted)'; sync .")
	b.Sh(time.Minute, "stat d/*")
	n := rig.WatchPaths(t, map[string]string{"one": b.Path("d/one"), "log": b.Path("d/log"), "moved": b.Path("d/moved"),
		"odd": b.Path("d/x (deleted)")})
	n.Heard(a, `for f in d/*; do echo x >> "$f"; done; sync d/*`, "one modify", "log modify", "moved modify", "odd modify")
	a.Sh(time.Minute, "rm d/one d/log 'd/x (deleted)'; mv d/moved d/elsewhere; sync d")
	n.Expect("log gone", "odd gone")
	n.Read()
	if told := strings.Join(n.Got, "\n"); strings.Contains(told, "one gone") || strings.Contains(told, "moved gone") {
		t.Errorf("a file that has other names is reported as removed: %q", n.Got)
	}
	a.Sh(time.Minute, "rm d/two d/three d/elsewhere; sync d")
	n.Expect("one gone", "moved gone")
	n.Close()
}

// inotify replay makes changes in the background while both mounts work in the watched directory,
// also with the same names. Programs must not notice these changes, and nothing may hang.
func TestInotify_ConfusesNobody(t *testing.T) {
	c := startForInotify(t)
	a, b := c.Mount("--inotify", "--log-level", "debug"), c.Mount("--inotify", "--log-level", "debug")
	a.Sh(time.Minute, "mkdir d; echo 0 > d/shared; sync d")
	n := rig.WatchPaths(t, map[string]string{"a": a.Path("d"), "b": b.Path("d"), "shared": b.Path("d/shared")})
	n.Heard(a, "touch d/probe$$; sync d", "b create probe")
	n.Heard(b, "touch d/probe$$; sync d", "a create probe")
	defer func() {
		if !t.Failed() {
			return
		}
		for line := range strings.Lines(a.Output() + b.Output()) {
			if strings.Contains(line, "replay") {
				t.Log(strings.TrimSpace(line))
			}
		}
	}()
	churn := func(m *harness.Mount, who string) chan harness.Result {
		done := make(chan harness.Result, 1)
		script := strings.ReplaceAll(`set -e; cd d
for i in $(seq 30); do
	echo $i > @$i; [ "$(cat @$i)" = $i ]; [ $(stat -c %h @$i) = 1 ]; mv @$i @v$i; [ ! -e @$i ]; ln @v$i @l$i; [ $(stat -c %h @v$i) = 2 ]; rm @v$i; [ "$(cat @l$i)" = $i ]
	mkdir @d; (cd @d; [ "$(/bin/pwd)" = "$PWD" ]; echo x > in; [ -e in ]; rm in); mv @d @d2; [ ! -e @d ]; rmdir @d2; [ ! -e @d2 ]
	echo @ >> shared
	exec 5> @open; rm @open; echo hello >&5; [ $(stat -L -c %s /proc/self/fd/5) = 6 ]; exec 5>&-
	rm @l$i
done`, "@", who)
		go func() {
			done <- harness.Command{Dir: m.Dir, Timeout: 3 * time.Minute, Argv: []string{"bash", "-xc", script}}.Exec()
		}()
		return done
	}
	ours, theirs := churn(a, "p"), churn(b, "q")
	for i := range 10 {
		a.Sh(time.Minute, "mkdir d/n")
		b.Sh(time.Minute, `cd d/n && [ "$(/bin/pwd)" = "$PWD" ] && touch z && [ -e z ] && rm z`)
		a.Sh(time.Minute, fmt.Sprintf("rmdir d/n; echo %d > d/n", i))
		b.Sh(time.Minute, fmt.Sprintf(`[ "$(cat d/n)" = %d ] && [ $(stat -c %%h d/n) = 1 ] && ln d/n d/m`, i))
		a.Sh(time.Minute, `rm d/n; [ $(stat -c %h d/m) = 1 ]`)
		b.Sh(time.Minute, `[ ! -e d/n ] && mv d/m d/n && echo more >> d/n`)
		a.Sh(time.Minute, `[ ! -e d/m ] && [ $(wc -l < d/n) = 2 ] && rm d/n`)
		b.Sh(time.Minute, `[ ! -e d/n ]`)
		n.Read()
	}
	for _, done := range []chan harness.Result{ours, theirs} {
		r := <-done
		if err := r.Failure(); err != nil {
			t.Error(err)
		}
	}
	if lines := strings.TrimSpace(b.Sh(time.Minute, "wc -l < d/shared")); lines != "61" {
		t.Errorf("the shared file has %s lines, want 61", lines)
	}
	const list = "find . -path ./.dfs -prune -o -printf '%p %y %s %n %i\\n' | sort"
	if x, y := a.Sh(time.Minute, list), b.Sh(time.Minute, list); x != y {
		t.Errorf("the mounts differ. Mount a:\n%sMount b:\n%s", x, y)
	}
	// The replayed events arrive a little later.
	n.Expect("b create p1", "a create q1", "b create p30", "a create q30", "b from dir pd", "a to dir qd2", "b delete dir pd2")
	n.Close()
	b.Kill() // its helper process must end, too
	detachDead(t, b.Dir)
	a.Unmount()
}

// detachDead unmounts the directory of a process that was killed, and waits until its helper
// process has ended.
func detachDead(t *testing.T, dir string) {
	t.Helper()
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		t.Error(err)
	}
	must.Eventually(t, 20*time.Second, func() error {
		for _, line := range strings.Split(harness.Run(t, "ps", "-eo", "pid,ppid,args"), "\n") {
			if strings.Contains(line, "dfsmount-echo") && strings.Fields(line)[1] == "1" {
				return fmt.Errorf("a helper process is still running: %s", line)
			}
		}
		return nil
	})
}
