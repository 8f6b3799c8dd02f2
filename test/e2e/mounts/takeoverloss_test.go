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

func TestWorkerCrash_NoLossIsSilent(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	for name, then := range map[string]func(*scene){
		"one crash":        func(*scene) {},
		"then an upgrade":  func(s *scene) { s.upgrade() },
		"then a new crash": func(s *scene) { s.a.KillWorker() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, c, nil)
			check := loseWork(s)
			s.a.KillWorker()
			then(s)
			check()
		})
	}
}

// loseWork makes changes on mount a and does not sync them. It returns the check for after a crash,
// which unmounts.
func loseWork(s *scene) (check func()) {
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
		s.b.has("open", "synced")
		s.b.has("closed", "synced")

		s.a.fails(unix.EIO, pwriteOf("clean", 0, "bad"))
		s.a.must(agent.Request{Do: "new job"})
		for _, r := range []agent.Request{pwriteOf("writer", 0, "bad"), preadOf("writer"), fsyncOf("writer"), fsyncOf("writer"),
			pwriteOf("idle writer", 0, "bad"), closeOf("writer"), closeOf("idle writer")} {
			s.a.fails(unix.EIO, r)
		}
		s.a.must(pwriteOf("clean", 0, "SYNCED"))
		s.a.must(fsyncOf("clean"))
		s.a.open("closed", "closed", unix.O_WRONLY)
		s.a.fails(unix.EIO, fsyncOf("closed"))
		s.a.must(fsyncOf("closed"))
		s.a.write("open", "again")
		s.b.has("open", "again")
		s.reportsLoss("open", "closed")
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

// The session of a stopped mount ends because another mount needs its files. No program has learnt of
// that when the mount is upgraded.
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
	s.a.Signal(syscall.SIGCONT)
	must.Eventually(t, agent.WaitMax, func() error { return rig.Want(s.a.status(), s.a.dir+"open", s.a.dir+"closed") })

	s.upgrade()
	s.a.fails(unix.EIO, fsyncOf("open"))
	s.a.open("closed", "closed", unix.O_WRONLY)
	s.a.fails(unix.EIO, fsyncOf("closed"))
	s.a.must(fsyncOf("closed"))
	s.reportsLoss("open", "closed")
}

// Stores that the kernel has not written back are in no worker's memory. They must arrive, or fail.
func TestWorkerCrash_LosesNoStoreToAMappingSilently(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), nil)
	s.b.write("f", largeContent)
	s.a.open("f", "f", unix.O_RDWR)
	s.a.must(agent.Request{Do: "mmap", Handle: "f", To: "f", Len: len(largeContent), Flags: 1})
	s.a.must(pokeOf("f", 0, "stored"))
	s.a.KillWorker()
	content := largeContent
	if got := s.a.start(agent.Request{Do: "msync", Handle: "f"}).End(); got.Err == "" {
		content = "stored" + largeContent[6:]
	}
	s.b.has("f", content)
	s.a.has("f", content)
}
