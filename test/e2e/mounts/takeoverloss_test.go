package mounts

import (
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/fusefs"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestWorkerCrash_LosesNoUnsyncedWork(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	for name, then := range map[string]func(*scene){
		"one crash":        func(*scene) {},
		"then an upgrade":  func(s *scene) { s.upgrade() },
		"then a new crash": func(s *scene) { s.a.KillWorker() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, c, nil)
			check := unsyncedWork(s)
			s.a.KillWorker()
			then(s)
			check()
		})
	}
}

// unsyncedWork makes changes on mount a and does not sync them. It returns the check for after a
// crash, which unmounts.
func unsyncedWork(s *scene) (check func()) {
	for _, name := range []string{"open", "closed", "clean", "removed", "moved", "mode"} {
		s.a.write(name, "synced")
	}
	s.a.sync()
	s.a.open("clean", "clean", unix.O_RDWR)
	s.a.open("open", "writer", unix.O_RDWR)
	s.a.open("open", "idle writer", unix.O_WRONLY)
	s.a.open("open", "reader", unix.O_RDONLY)
	s.a.must(agent.Request{Do: "mmap", Handle: "reader", To: "reader", Len: 6})
	s.a.must(pwriteOf("writer", 0, "UNSYNCED"))
	s.a.open("closed", "closed", unix.O_WRONLY)
	s.a.must(pwriteOf("closed", 0, "UNSYNCED"))
	s.a.must(closeOf("closed"))
	s.a.write("created", "UNSYNCED")
	s.a.must(agent.Request{Do: "unlink", Path: "removed"})
	s.a.must(agent.Request{Do: "rename", Path: "moved", To: "target"})
	s.a.must(agent.Request{Do: "chmod", Path: "mode", Flags: 0o700})
	looks := []agent.Request{peekOf("reader", 0, 6), preadOf("reader"), {Do: "fstat", Handle: "reader"}, {Do: "list", Path: "."}}
	for _, name := range []string{"open", "closed", "created", "removed", "moved", "target", "mode"} {
		looks = append(looks, agent.Request{Do: "stat", Path: name}, agent.Request{Do: "read", Path: name})
	}
	for _, look := range looks { // the kernel caches the unsynced work
		s.a.start(look).End()
	}
	return func() {
		s.b.open("open", "reader", unix.O_RDONLY)
		s.b.must(agent.Request{Do: "mmap", Handle: "reader", To: "reader", Len: 6})
		for _, look := range looks {
			ours, theirs := s.a.start(look).End(), s.b.start(look).End()
			if string(ours.Data) != string(theirs.Data) || ours.Errno != theirs.Errno {
				s.t.Errorf("%s %s%s: %q, error %q; on the other mount %q, error %q", look.Do, look.Path, look.Handle,
					ours.Data, ours.Err, theirs.Data, theirs.Err)
			}
		}
		for name, want := range map[string]string{"open": "UNSYNCED", "closed": "UNSYNCED", "created": "UNSYNCED", "target": "synced"} {
			s.b.has(name, want)
		}
		s.b.fails(unix.ENOENT, agent.Request{Do: "stat", Path: "removed"})
		s.b.fails(unix.ENOENT, agent.Request{Do: "stat", Path: "moved"})
		s.b.gets("6 700", agent.Request{Do: "stat", Path: "mode"})
		for _, r := range []agent.Request{pwriteOf("clean", 0, "SYNCED"), fsyncOf("clean"), pwriteOf("writer", 0, "un"),
			pwriteOf("idle writer", 2, "s"), fsyncOf("writer"), closeOf("writer"), closeOf("idle writer")} {
			s.a.must(r)
		}
		s.b.has("open", "unsYNCED")
		s.a.sync()
		s.a.Stop() // it has files open
		s.a.Unmount()
	}
}

// reportsLoss checks that mount a tells of the loss of files in all ways, and unmounts it.
func (s *scene) reportsLoss(names ...string) {
	s.t.Helper()
	_, lost, _ := strings.Cut(s.a.status(), fusefs.LostPrefix)
	for _, name := range names {
		if err := rig.Want(lost, s.a.dir+name); err != nil {
			s.t.Errorf(".dfs/status: %v", err)
		}
		if !s.a.Logged(s.a.dir + name) {
			s.t.Errorf("the log does not name %s", name)
		}
	}
	if s.a.trySync() == nil {
		s.t.Error("dfs sync does not report the loss")
	}
	if err := s.a.trySync(); err != nil {
		s.t.Errorf("the second dfs sync: %v", err)
	}
	s.a.Stop() // it has files open
	s.a.Signal(syscall.SIGTERM)
	if code := s.a.Wait(agent.WaitMax); code != 1 {
		s.t.Errorf("the exit code is %d, want 1", code)
	}
}

// The session of a stopped mount ends because another mount changes its files. No program has
// learnt of that when the mount is upgraded.
func TestMountUpgrade_KeepsErrorsThatAreNotReportedYet(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String()), nil)
	for _, name := range []string{"open", "closed"} {
		s.a.open(name, name, unix.O_WRONLY|unix.O_CREAT)
	}
	s.a.sync()
	s.a.must(pwriteOf("open", 0, "unsynced"))
	s.a.must(pwriteOf("closed", 0, "unsynced"))
	s.a.must(closeOf("closed"))
	s.a.Signal(syscall.SIGSTOP)
	s.b.has("open", "")
	s.b.write("open", "theirs")
	s.b.write("closed", "theirs")
	s.a.Signal(syscall.SIGCONT)
	must.Eventually(t, agent.WaitMax, func() error { return rig.Want(s.a.status(), s.a.dir+"open", s.a.dir+"closed") })

	s.upgrade()
	s.a.fails(unix.EIO, fsyncOf("open"))
	s.a.open("closed", "closed", unix.O_WRONLY)
	s.a.fails(unix.EIO, fsyncOf("closed"))
	s.a.must(fsyncOf("closed"))
	s.reportsLoss("open", "closed")
}

// Stores that the kernel has not written back are in no worker's memory. Another mount changes the
// same page.
func TestWorkerCrash_LosesNoStoreToAMapping(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), nil)
	for name, creator := range map[string]place{"alone": s.a, "with twins": s.b} {
		creator.write(name, largeContent)
		s.a.open(name, name, unix.O_RDWR)
		s.a.must(agent.Request{Do: "mmap", Handle: name, To: name, Len: len(largeContent), Flags: 1})
		s.a.must(pokeOf(name, 0, "stored"))
		s.a.KillWorker()
		s.b.open(name, name, unix.O_WRONLY)
		s.b.must(pwriteOf(name, 6, "theirs"))
		s.a.must(agent.Request{Do: "msync", Handle: name})
		s.b.has(name, "storedtheirs"+largeContent[12:])
		s.a.has(name, "storedtheirs"+largeContent[12:])
	}
}
