package mounts

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// importFolder is the directory "in", which mount a writes, and a program on mount b watches.
type importFolder struct {
	t      *testing.T
	c      *harness.Cluster
	a, b   *harness.Mount
	expect func(...string)
	events func() []string
	probes int
}

func newImportFolder(t *testing.T, nodes int) *importFolder {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("dfsmount --inotify needs root")
	}
	c := harness.StartCluster(t, nodes)
	f := &importFolder{t: t, c: c, a: c.Mount(), b: c.Mount("--inotify")}
	f.a.Sh(time.Minute, "mkdir in out; sync .")
	n := rig.WatchPaths(t, map[string]string{"in": f.b.Path("in")})
	n.Heard(f.a, "mkdir in/probe$$; sync in", "in create dir probe")
	f.expect, f.events = n.Expect, func() []string { n.Read(); return n.Got }
	return f
}

// hold runs a script whose descriptors stay open until the process is killed.
func (f *importFolder) hold(m *harness.Mount, script string) *harness.Process {
	f.probes++
	p := f.c.StartProgram(fmt.Sprint("writer", f.probes), "bash", "-ec", "cd "+m.Dir+"; "+script+"; echo ready; exec sleep 600")
	p.WaitPrinted(time.Minute, "ready")
	return p
}

// wantCloses checks how many closes of a file were reported. Two files that m writes afterwards show
// that b has asked m about its open files.
func (f *importFolder) wantCloses(m *harness.Mount, name string, want int) {
	f.t.Helper()
	event := "in written " + name
	if want > 0 {
		f.expect(event)
	}
	for range 2 {
		f.probes++
		m.Sh(time.Minute, fmt.Sprintf("echo > in/later%d; sync in/later%[1]d", f.probes))
		f.expect(fmt.Sprint("in written later", f.probes))
	}
	if got := slices.DeleteFunc(slices.Clone(f.events()), func(e string) bool { return e != event }); len(got) != want {
		f.t.Fatalf("%d closes of %s, want %d: %q", len(got), name, want, f.events())
	}
}

func TestCloseWrite_ComesOnceAfterTheLastWriterHasClosed(t *testing.T) {
	f := newImportFolder(t, 1)
	a, third := f.a, f.c.Mount()
	writer := f.hold(a, `exec 3>in/synced 4>in/empty 5>in/old 6>out/moved 7>in/program 8>in/shared 9>in/removed; chmod +x in/program
		for i in 1 2 3; do for fd in 3 5 6 7 8 9; do echo $i >&$fd; done; sync in/*; done
		mv in/old in/renamed; mv out/moved in/moved; rm in/removed; echo > out/whole; sync out/whole; mv out/whole in; sync in`)
	second := f.hold(third, "exec 3>>in/shared; echo more >&3; sync in/shared")
	f.hold(a, "exec 3<in/synced") // readers delay nothing
	f.hold(f.b, "exec 3<in/synced")
	f.expect("in modify synced", "in modify program")
	names := []string{"synced", "empty", "renamed", "moved", "program"}
	f.wantCloses(a, "shared", 0)
	for _, name := range names {
		if slices.Contains(f.events(), "in written "+name) {
			t.Errorf("%s is reported while it is open", name)
		}
	}
	writer.Kill()
	for _, name := range names {
		f.wantCloses(a, name, 1)
	}
	for _, name := range []string{"shared", "whole", "old", "removed"} {
		f.wantCloses(a, name, 0)
	}
	second.Kill()
	f.wantCloses(third, "shared", 1)
}

// An unprivileged O_TRUNC takes another path through the mount, because it clears the set-id bits.
func TestCloseWrite_WaitsForAFileThatIsOnlyTruncatedSoFar(t *testing.T) {
	f := newImportFolder(t, 1)
	f.b.Sh(time.Minute, "echo old > out/f; chmod 4644 out/f; sync out/f; ln out/f in/f; rm out/f; sync in")
	writer := f.hold(f.a, "exec setpriv --bounding-set -fsetid bash -ec 'exec 3>in/f; sync in/f; echo ready; exec sleep 600'")
	f.expect("in modify f")
	f.wantCloses(f.a, "f", 0)
	writer.Kill()
	f.wantCloses(f.a, "f", 1)
	if got := f.b.Sh(time.Minute, "stat -c '%a %s' in/f"); got != "644 0\n" {
		t.Errorf("mode and size are %s", got)
	}
}

func TestCloseWrite_OutlastsTakeoversAndElections(t *testing.T) {
	f := newImportFolder(t, 3)
	writer := f.hold(f.a, "exec 3>in/f; echo half >&3; sync in/f")
	f.expect("in modify f")
	for _, event := range []func(){
		func() { must.Succeed(t, f.a.Upgrade()) },
		func() { must.Succeed(t, f.b.Upgrade()) },
		f.a.KillWorker,
		f.b.KillWorker,
		func() { f.c.Leader().Kill() },
	} {
		event()
		f.wantCloses(f.a, "f", 0)
	}
	writer.Kill()
	f.wantCloses(f.a, "f", 1)
}

func TestCloseWrite_ComesWhenTheWritersMountDies(t *testing.T) {
	f := newImportFolder(t, 1)
	for name, die := range map[string]func(*harness.Mount){
		"session": (*harness.Mount).EndSession, "machine": (*harness.Mount).Crash,
	} {
		m := f.c.Mount()
		writer := f.hold(m, fmt.Sprintf("exec 3>in/%s; echo half >&3; sync in/%[1]s", name))
		f.wantCloses(m, name, 0)
		die(m)
		f.wantCloses(f.a, name, 1)
		writer.Kill()
	}
}

func TestCloseWrite_ComesForUploads(t *testing.T) {
	f := newImportFolder(t, 1)
	harness.NeedProgram(t, "curl")
	for name, url := range map[string]string{
		"rest":   f.c.Nodes[0].URL("/v1/fs/in/"),
		"webdav": "http://" + f.c.Serve(t, "webdav") + "/in/",
	} {
		for puts := 1; puts <= 2; puts++ { // the second one replaces the file
			harness.Run(t, "sh", "-ec", "head -c 3M /dev/zero | curl -sSf --limit-rate 2M -T - "+url+name)
			must.Eventually(t, time.Minute, func() error {
				if n := len(slices.DeleteFunc(slices.Clone(f.events()), func(e string) bool { return e != "in written "+name })); n < puts {
					return fmt.Errorf("%d closes after %d uploads: %q", n, puts, f.events())
				}
				return nil
			})
			f.wantCloses(f.a, name, puts)
		}
	}
}
