package mounts

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fusefs"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// holding is something that a program has in a mount. prepare acquires it on mount a, and returns
// the check for after the takeover.
type holding struct {
	name    string
	prepare func(s *scene) (check func())
}

// holdings outlive upgrades and crashes.
var holdings = []holding{
	{"open files", holdOpenFiles},
	{"removed files", holdRemovedFiles},
	{"removed files without a trash", holdRemovedFilesWithoutTrash},
	{"O_APPEND", holdAppend},
	{"O_TMPFILE", holdTmpfile},
	{"directory position", holdDirectoryPosition},
	{"working directory", holdWorkingDirectory},
	{"shared mapping", holdSharedMapping},
	{"private mapping", holdPrivateMapping},
	{"running program", holdProgram},
	{"inotify watch", holdWatch},
	{"snapshot", holdSnapshot},
	{"status file", holdStatusFile},
	{"inner mount", holdInnerMount},
	{"kernel caches", holdCaches},
}

// mountVariants are the ways in which mount a runs.
var mountVariants = []struct {
	name       string
	env, flags []string
}{
	{name: "plain"},
	{"old kernel and inotify", []string{rig.OldKernel}, []string{"--inotify"}},
}

func TestMountUpgrade_ProgramsKeepWhatTheyHold(t *testing.T) {
	keepsHoldings(t, func(s *scene) {
		s.upgrade()
		s.upgrade("--flush-age=49s") // this worker hands over what it has inherited and not used
		if err := rig.Want(s.a.Does(agent.Request{Do: "read", Path: ".dfs/config"}), "flush-age: 49s\n"); err != nil {
			s.t.Error(err)
		}
	})
}

// The kernel lowers its size of a file only if it accepts the reply to a GETATTR.
func TestMountUpgrade_TheFirstCallSeesATruncation(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), nil)
	s.a.write("f", "content")
	s.a.sync()
	s.a.open("f", "f", unix.O_RDONLY)
	s.a.gets("content", preadOf("f"))
	s.upgrade()
	s.b.must(agent.Request{Do: "truncate", Path: "f", Off: 3})
	s.a.gets("3", agent.Request{Do: "seekend", Handle: "f"})
	s.a.gets("con", preadOf("f"))
}

// The file is longer than the read-ahead, so no short READ tells the kernel of the truncation.
func TestTakeover_ASeekAfterAPageFaultSeesATruncation(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	const size = 32 << 20
	upgrade := func(s *scene) { s.upgrade() }
	crash := func(s *scene) { s.a.KillWorker() }
	truncateAndFault := func(s *scene) {
		s.b.must(agent.Request{Do: "truncate", Path: "f", Off: size})
		s.a.gets("content", peekOf("f", 0, 7))
	}
	for name, steps := range map[string][]func(*scene){
		"after an upgrade":  {upgrade, truncateAndFault},
		"before an upgrade": {truncateAndFault, upgrade},
		"after a crash":     {crash, truncateAndFault},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, c, nil)
			s.b.write("f", "content")
			s.b.must(agent.Request{Do: "truncate", Path: "f", Off: 2 * size})
			s.a.open("f", "f", unix.O_RDONLY)
			s.a.must(agent.Request{Do: "mmap", Handle: "f", To: "f", Len: 7})
			for _, step := range steps {
				step(s)
			}
			s.a.gets(fmt.Sprint(size), agent.Request{Do: "seekend", Handle: "f"})
		})
	}
}

func TestWorkerCrash_ProgramsKeepWhatTheyHold(t *testing.T) {
	keepsHoldings(t, func(s *scene) {
		s.a.KillWorker()
		s.a.KillWorker()
	})
}

func keepsHoldings(t *testing.T, takeOver func(*scene)) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, for --inotify and to follow moved directories")
	}
	c, all := harness.StartCluster(t, 1, endlessSession), slices.Concat(holdings, lockHoldings())
	for _, variant := range mountVariants {
		t.Run(variant.name, func(t *testing.T) {
			s := newScene(t, c, variant.env, append([]string{"--snapshot-dirs"}, variant.flags...)...)
			s.replays = slices.Contains(variant.flags, "--inotify")
			var scenes []*scene
			var checks []func()
			for _, h := range all {
				scenes = append(scenes, s.below(h.name))
			}
			for i, h := range slices.Backward(all) { // the snapshot syncs all that is prepared before it
				checks = slices.Insert(checks, 0, h.prepare(scenes[i]))
			}
			takeOver(s)
			for i, h := range all {
				scenes[i].run(h.name, checks[i])
			}
			s.a.sync()
			if status := s.a.status(); strings.Contains(status, fusefs.LostPrefix) {
				t.Errorf("the mount reports a loss:\n%s", status)
			}
		})
	}
}

// largeContent is content that needs a blob and several pages.
var largeContent = strings.Repeat("0123456789abcdef", 5000)

func holdOpenFiles(s *scene) func() {
	s.b.write("read", largeContent)
	s.a.open("read", "reader", unix.O_RDONLY)
	s.a.gets("0123", agent.Request{Do: "take", Handle: "reader", Len: 4})
	s.a.open("written", "writer", unix.O_RDWR|unix.O_CREAT)
	s.a.must(pwriteOf("writer", 0, largeContent))
	s.a.write("closed", "content")
	return func() {
		s.a.gets(largeContent[4:], agent.Request{Do: "take", Handle: "reader", Len: 1 << 20})
		s.a.must(pwriteOf("writer", 0, "new"))
		s.a.gets("new"+largeContent[3:], preadOf("writer"))
		s.a.open("closed", "later", unix.O_RDONLY) // must not get the number of an inherited handle
		s.a.must(closeOf("later"))
		s.a.must(fsyncOf("writer"))
		s.a.must(closeOf("writer"))
		s.a.must(closeOf("reader"))
		s.b.has("written", "new"+largeContent[3:])
		s.b.has("closed", "content")
	}
}

// holdRemovedFilesWithoutTrash holds files whose data only their descriptors keep.
func holdRemovedFilesWithoutTrash(s *scene) func() {
	s.b.SwitchTrashOff(s.b.dir)
	return holdRemovedFiles(s)
}

func holdRemovedFiles(s *scene) func() {
	removers := map[string]place{"here": s.a, "there": s.b}
	for _, name := range []string{"here", "there", "later"} {
		s.a.open(name, name, unix.O_RDWR|unix.O_CREAT)
		s.a.must(pwriteOf(name, 0, largeContent))
		if remover, ok := removers[name]; ok {
			remover.must(agent.Request{Do: "unlink", Path: name})
		}
	}
	return func() {
		s.b.must(agent.Request{Do: "unlink", Path: "later"})
		s.b.sync()
		for _, name := range []string{"here", "there", "later"} {
			s.a.fails(unix.ENOENT, agent.Request{Do: "stat", Path: name})
			s.a.must(pwriteOf(name, 0, "new"))
			s.a.must(fsyncOf(name))
			s.a.gets("new"+largeContent[3:], preadOf(name))
			s.a.must(closeOf(name))
		}
	}
}

func holdAppend(s *scene) func() {
	for _, p := range []place{s.b, s.a} {
		p.open("log", "log", unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT)
		p.must(agent.Request{Do: "put", Handle: "log", Data: []byte("1")})
	}
	return func() {
		s.b.must(agent.Request{Do: "put", Handle: "log", Data: []byte("b")})
		s.a.must(agent.Request{Do: "put", Handle: "log", Data: []byte("a")})
		s.b.has("log", "11ba")
	}
}

func holdTmpfile(s *scene) func() {
	s.a.open(".", "tmp", unix.O_RDWR|unix.O_TMPFILE)
	s.a.must(pwriteOf("tmp", 0, largeContent))
	return func() {
		s.a.must(agent.Request{Do: "link", Handle: "tmp", Path: "named"})
		s.a.must(closeOf("tmp"))
		s.b.has("named", largeContent)
	}
}

func holdDirectoryPosition(s *scene) func() {
	var names []string
	for i := range 20 {
		names = append(names, fmt.Sprintf("f%02d", i))
		s.a.write(names[i], "")
	}
	s.a.open(".", "dir", unix.O_RDONLY|unix.O_DIRECTORY)
	next := func() []string {
		return strings.Fields(s.a.must(agent.Request{Do: "getdents", Handle: "dir", Len: 200}))
	}
	listed := next()
	return func() {
		s.b.must(agent.Request{Do: "unlink", Path: listed[0]}) // a position that counts entries would skip one now
		for more := next(); len(more) > 0 && len(listed) <= len(names); more = next() {
			listed = append(listed, more...)
		}
		if slices.Sort(listed); !slices.Equal(listed, names) {
			s.t.Errorf("the listing has %q", listed)
		}
	}
}

func holdWorkingDirectory(s *scene) func() {
	for _, dir := range []string{"old", "new", "old/job", "old/job/deep"} {
		s.a.must(agent.Request{Do: "mkdir", Path: dir})
		s.a.write(dir+"/mark", dir)
	}
	s.a.must(agent.Request{Do: "chdir", Path: "old/job/deep"})
	return func() {
		s.b.must(agent.Request{Do: "rename", Path: "old/job", To: "new/job"})
		for path, want := range map[string]string{"mark": "old/job/deep", "../../mark": "new"} {
			if got := s.a.Do(agent.Request{Do: "read", Path: path}); got != want {
				s.t.Errorf("%s has %q, want %q", path, got, want)
			}
		}
		s.a.Do(agent.Request{Do: "write", Path: "made", Data: []byte("x")})
		s.b.has("new/job/deep/made", "x")
	}
}

func holdSharedMapping(s *scene) func() {
	s.b.write("f", largeContent)
	s.a.open("f", "f", unix.O_RDWR)
	s.a.must(agent.Request{Do: "mmap", Handle: "f", To: "f", Len: len(largeContent), Flags: 1})
	s.a.must(closeOf("f")) // only the mapping keeps the handle
	s.a.must(pokeOf("f", 0, "before"))
	return func() {
		s.a.must(pokeOf("f", 64000, "after"))
		s.a.must(agent.Request{Do: "msync", Handle: "f"})
		s.b.has("f", "before"+largeContent[6:64000]+"after"+largeContent[64005:])
		s.b.open("f", "f", unix.O_WRONLY)
		s.b.must(pwriteOf("f", 0, "theirs"))
		s.a.gets("theirs", peekOf("f", 0, 6))
	}
}

func holdPrivateMapping(s *scene) func() {
	s.b.write("f", largeContent)
	s.a.open("f", "f", unix.O_RDONLY)
	s.a.must(agent.Request{Do: "private", Handle: "f", To: "f", Len: len(largeContent), Flags: 1})
	s.a.must(closeOf("f"))
	s.a.must(pokeOf("f", 0, "mine"))
	return func() {
		s.a.gets("mine"+largeContent[4:], peekOf("f", 0, len(largeContent)))
		s.b.has("f", largeContent)
	}
}

func holdProgram(s *scene) func() {
	path, err := exec.LookPath("cat")
	if err != nil {
		s.t.Fatal(err)
	}
	code, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	s.b.write("cat", string(code))
	cat := exec.Command(s.a.path("cat"))
	in, err := cat.StdinPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	out, err := cat.StdoutPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	if err := cat.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = in.Close() }) // fails after the check
	echo := func() error {
		if _, err := fmt.Fprintln(in, "line"); err != nil {
			return err
		}
		_, err := bufio.NewReader(out).ReadString('\n')
		return err
	}
	rig.MustEnd(s.t, "the program", rig.InBackground(echo), agent.WaitMax)
	return func() {
		s.b.open("cat", "cat", unix.O_WRONLY)
		s.b.must(pwriteOf("cat", 0, string(code[:1]))) // the kernel must read the program again
		rig.MustEnd(s.t, "the program", rig.InBackground(echo), agent.WaitMax)
		_ = in.Close() // Wait reports the result
		rig.MustEnd(s.t, "the end of the program", rig.InBackground(cat.Wait), agent.WaitMax)
	}
}

func holdWatch(s *scene) func() {
	s.a.write("f", "")
	s.a.must(agent.Request{Do: "chmod", Path: "f", Flags: 0o644}) // a change of a program is replayed as one of attributes
	n := rig.WatchPaths(s.t, map[string]string{"dir": s.a.path("."), "f": s.a.path("f")})
	return func() {
		n.T = s.t
		s.a.write("own", "")
		s.a.write("f", "x")
		n.Expect("dir create own", "f modify")
		if !s.replays {
			return
		}
		n.Got = nil
		n.Heard(s.b.Mount, fmt.Sprintf("cd %q; touch probe$$; echo >> f; sync f .", s.b.dir), "dir create probe", "f modify")
	}
}

func holdSnapshot(s *scene) func() {
	s.b.write("f", largeContent)
	s.b.write("g", "")
	name := fmt.Sprint("s", s.a.PID())
	if err := s.cluster.Dfs(s.cluster.Addrs(), "snapshot", "create", name).Failure(); err != nil {
		s.t.Fatal(err)
	}
	s.b.write("f", "newer")
	s.a.open(".snapshots/"+name+"/f", "f", unix.O_RDONLY)
	s.a.open(".snapshots/"+name, "dir", unix.O_RDONLY|unix.O_DIRECTORY)
	s.a.open(".snapshots", "all", unix.O_RDONLY|unix.O_DIRECTORY)
	return func() {
		s.a.gets(largeContent, preadOf("f"))
		s.a.gets("f g", agent.Request{Do: "getdents", Handle: "dir", Len: 4096})
		s.a.gets(name, agent.Request{Do: "getdents", Handle: "all", Len: 4096})
		s.a.has(".snapshots/"+name+"/f", largeContent)
		for _, handle := range []string{"f", "dir", "all"} {
			s.a.must(closeOf(handle))
		}
	}
}

func holdStatusFile(s *scene) func() {
	version := s.a.Does(agent.Request{Do: "read", Path: ".dfs/version"})
	s.a.Opened(".dfs/version", unix.O_RDONLY)
	s.a.Opened(".dfs/sync", unix.O_RDONLY)
	head := s.a.Do(agent.Request{Do: "take", Handle: ".dfs/version", Len: 2})
	return func() {
		if got := head + s.a.Do(agent.Request{Do: "take", Handle: ".dfs/version", Len: 4096}); got != version {
			s.t.Errorf("the open file has %q, want %q", got, version)
		}
		s.a.Do(fsyncOf(".dfs/sync"))
		s.a.Do(closeOf(".dfs/version"))
	}
}

// holdCaches fills the kernel's caches. After the takeover the other mount acts first, so the new
// worker has not heard of these files when their leases are revoked.
func holdCaches(s *scene) func() {
	old := strings.Repeat("o", 8192)
	s.b.must(agent.Request{Do: "mkdir", Path: "list"})
	for _, name := range []string{"data", "size", "gone", "old name", "list/one", "mapped", "closed"} {
		s.b.write(name, old)
	}
	s.b.sync()
	for _, name := range []string{"data", "size", "mapped"} {
		s.a.open(name, name, unix.O_RDONLY)
	}
	s.a.must(agent.Request{Do: "mmap", Handle: "mapped", To: "mapped", Len: len(old)})
	all := append(agent.Changes(),
		agent.Change{Name: "mapped", Make: pwriteOf("mapped", 0, "n"),
			Looks: []agent.Request{peekOf("mapped", 0, 1)}, Stale: agent.Is("o")},
		agent.Change{Name: "closed", Make: pwriteOf("closed", 0, "n"),
			Looks: []agent.Request{{Do: "read", Path: "closed"}}, Stale: agent.Is(old)})
	for range 2 { // the first calls may get no lease
		for _, c := range all {
			for _, look := range c.Looks {
				s.a.start(look).End()
			}
		}
	}
	return func() {
		s.b.open("mapped", "mapped", unix.O_WRONLY)
		s.b.open("closed", "closed", unix.O_WRONLY)
		for _, c := range all {
			s.b.must(c.Make)
			for _, look := range c.Looks {
				if got := s.a.start(look).End(); c.Stale(got) || got.Err != "" && !agent.IsMissing(got) {
					s.t.Errorf("%s: %s returns %.20q, error %q", c.Name, look.Do, got.Data, got.Err)
				}
			}
		}
	}
}

func holdInnerMount(s *scene) func() {
	s.b.must(agent.Request{Do: "mkdir", Path: "inner"})
	s.b.sync()
	dir := s.a.Dir + "/" + s.a.dir + "inner"
	harness.Shell(s.t, time.Minute, "/", fmt.Sprintf("mount -t tmpfs none %q", dir))
	s.a.write("inner/f", "local")
	return func() {
		defer unix.Unmount(dir, unix.MNT_DETACH)
		s.b.write("beside", "")
		s.a.has("inner/f", "local")
	}
}
