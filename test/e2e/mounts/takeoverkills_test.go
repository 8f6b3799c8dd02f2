package mounts

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// The worker dies after the cluster has committed an append, and before it has replied.
func TestWorkerCrash_AppliesNoRequestTwice(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), []string{"DFS_FAILPOINTS=flush.decide.after=stop@1"})
	s.b.write("log", "old ")
	s.a.open("log", "log", unix.O_WRONLY|unix.O_APPEND)
	s.a.must(agent.Request{Do: "put", Handle: "log", Data: []byte("new")})
	fsync := s.a.start(fsyncOf("log"))
	s.kill(s.awaitStopped(0))
	fsync.OK()
	s.b.has("log", "old new")
	s.a.has("log", "old new")
}

func TestWorkerCrash_ServesInterruptedRequestsAgain(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), nil)
	s.b.must(agent.Request{Do: "mkdir", Path: "dir"})
	for _, name := range []string{"read", "mapped", "log", "dir/f"} {
		s.b.write(name, largeContent)
	}
	s.b.sync()
	s.a.open("read", "read", unix.O_RDONLY)
	s.a.open("mapped", "mapped", unix.O_RDONLY)
	s.a.must(agent.Request{Do: "mmap", Handle: "mapped", To: "mapped", Len: len(largeContent)})
	s.a.open("log", "log", unix.O_WRONLY|unix.O_APPEND)
	s.a.open("dir", "dir", unix.O_RDONLY|unix.O_DIRECTORY)
	s.b.write("dir/g", "") // mount a has no lease on the directory any more
	worker, node := s.a.WorkerPID(), s.cluster.Nodes[0]

	node.Signal(syscall.SIGSTOP)
	repeated := map[string]agent.Pending{ // by their results
		"0123":       s.a.start(peekOf("mapped", 0, 4)),
		largeContent: s.a.start(preadOf("read")),
		"f g":        s.a.start(agent.Request{Do: "getdents", Handle: "dir", Len: 4096}),
		"0 755":      s.a.start(agent.Request{Do: "stat", Path: "dir/g"}),
	}
	appended := s.a.start(agent.Request{Do: "put", Handle: "log", Data: []byte("new")})
	must.Eventually(t, agent.WaitMax, func() error { return s.a.AwaitsReplies(len(repeated) + 1) })
	s.a.status() // the worker reads requests in their order
	s.kill(worker)
	node.Signal(syscall.SIGCONT)
	for want, call := range repeated {
		if got := call.OK(); got != want {
			t.Errorf("%s: %.20q, want %.20q", call.R.Do, got, want)
		}
	}
	appended.OK()
	if got := s.b.must(agent.Request{Do: "read", Path: "log"}); got != largeContent+"new" {
		t.Errorf("after the append the file ends with %q", got[len(got)-20:])
	}
}

// A thread of the worker waits in the kernel for a page that is locked until the worker has replied to
// its READ. SIGKILL does not end that thread, so the successor must not wait for the process to end.
func TestWorkerCrash_WhileItDropsAPageThatIsBeingRead(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartClusterWith(t, []string{"DFS_FAILPOINTS=get.found=sleep:1h@1"}, 1, endlessSession)
	s := newScene(t, c, nil, "--op-timeout=1h")
	s.b.write("f", largeContent)
	s.b.sync()
	s.b.open("f", "f", unix.O_WRONLY)
	s.a.open("f", "f", unix.O_RDONLY)
	s.a.must(agent.Request{Do: "mmap", Handle: "f", To: "f", Len: len(largeContent)})
	s.a.must(agent.Request{Do: "fstat", Handle: "f"}) // gets the lease
	worker := s.a.WorkerPID()
	fault := s.a.start(peekOf("f", 1, 3))
	must.Eventually(t, agent.WaitMax, func() error { return s.a.AwaitsReplies(1) })
	s.a.status() // the worker reads requests in their order
	s.b.must(pwriteOf("f", 0, "n"))
	must.Eventually(t, agent.WaitMax, func() error {
		if agent.ThreadsIn(worker, "folio", "page") == 0 {
			return fmt.Errorf("the worker does not wait for the page")
		}
		return nil
	})
	s.kill(worker)
	if got := fault.OK(); got != "123" {
		t.Errorf("the mapping has %q", got)
	}
	s.a.gets("n123", peekOf("f", 0, 4))
	must.Eventually(t, agent.WaitMax, func() error {
		if _, err := os.Stat(fmt.Sprint("/proc/", worker)); err == nil {
			return fmt.Errorf("the killed worker still exists")
		}
		return nil
	})
}

func TestWorkerCrash_WhileTheClusterIsDown(t *testing.T) {
	harness.Parallel(t)
	s := newScene(t, harness.StartCluster(t, 1, endlessSession), nil)
	s.b.write("f", largeContent)
	s.b.sync()
	s.a.open("f", "f", unix.O_RDONLY)
	s.upgrade("-o", "soft,op-timeout=1s")
	worker, node := s.a.WorkerPID(), s.cluster.Nodes[0]
	node.Kill()
	s.kill(worker)
	if status := s.a.status(); !strings.Contains(status, "process: ") || strings.Contains(status, fmt.Sprintf("process: %d\n", worker)) {
		t.Errorf("the status is not that of a new worker:\n%s", status)
	}
	s.a.fails(unix.EHOSTUNREACH, preadOf("f"))
	node.Restart()
	must.Eventually(t, agent.WaitMax, func() error {
		if got := s.a.start(preadOf("f")).End(); string(got.Data) != largeContent {
			return fmt.Errorf("read of %d bytes: %s", len(got.Data), got.Err)
		}
		return nil
	})
}

// successorSteps are the failpoints that a new worker passes after its predecessor has left or died.
var successorSteps = []string{"takeover.start", "takeover.mount.before", "takeover.mount.after"}

func TestWorkerCrash_DuringTheRecoveryFromACrash(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	for _, step := range successorSteps {
		t.Run(step, func(t *testing.T) {
			s := newScene(t, c, rig.StopAt(step))
			check := unsyncedWork(s)
			s.kill(s.a.WorkerPID())
			first := s.awaitStopped(0)
			s.kill(first)
			if err := syscall.Kill(s.awaitStopped(first), syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}
			check()
		})
	}
}

// Whichever process dies during an upgrade, the data and the lock stay.
func TestWorkerCrash_DuringAnUpgrade(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	for _, kill := range []struct {
		step string
		old  bool // the old worker dies, and not the new one
	}{
		{"takeover.prepared", false},
		{"flush.decide.after", true},
		{"takeover.left", true},
		{"takeover.start", false},
		{"takeover.mount.before", false},
		{"takeover.mount.after", false},
	} {
		t.Run(kill.step, func(t *testing.T) {
			env := map[bool][]string{kill.old: rig.StopAt(kill.step)}
			s := newScene(t, c, env[true])
			s.b.write("f", "old")
			s.b.open("f", "f", unix.O_RDWR)
			s.a.open("f", "reader", unix.O_RDONLY)
			s.a.open("f", "f", unix.O_RDWR)
			s.a.must(flockKind.try("f", unix.F_WRLCK))
			s.a.must(pwriteOf("f", 0, "new"))
			upgrade := rig.InBackground(func() error {
				t.Logf("the result of the upgrade: %v", s.a.UpgradeWith(env[false]))
				return nil
			})
			s.kill(s.awaitStopped(0))
			rig.MustEnd(t, "the upgrade", upgrade, agent.WaitMax)
			s.a.gets("new", preadOf("reader"))
			s.b.has("f", "new")
			s.b.fails(unix.EAGAIN, flockKind.try("f", unix.F_WRLCK))
			s.a.must(fsyncOf("f"))
		})
	}
}

// The script has no fsync, and checks no result but by "set -e".
func TestWorkerCrash_AScriptNoticesNothing(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, endlessSession)
	a, b, local := c.Mount(), c.Mount(), t.TempDir()
	const script = `
		step() (cd "$1"; mkdir -p d$(($2 % 7)); cd d$(($2 % 7)); echo $2 >>log; seq $(($2 % 11 * 3000)) >new; mv new f$(($2 % 5))
			ln -s log l$2; mkdir sub; rmdir sub; rm l$2; flock lock sh -c "echo $2 >>../log")
		n=0; until [ -e "$LOCAL/stop" ]; do n=$((n + 1)); step . $n; step "$LOCAL/tree" $n; echo $n >"$LOCAL/done"; done`
	must.Succeed(t, os.Mkdir(local+"/tree", 0o755))
	ended := rig.InBackground(func() error {
		return harness.Command{Argv: []string{"bash", "-euc", script}, Env: []string{"LOCAL=" + local}, Dir: a.Dir,
			Timeout: 5 * time.Minute}.Exec().Failure()
	})
	for range 8 {
		before, _ := os.ReadFile(local + "/done") // it may not exist yet
		must.Happen(t, agent.WaitMax, "the script goes on", func() bool {
			now, _ := os.ReadFile(local + "/done")
			return len(now) > 0 && string(now) != string(before) || len(ended) > 0
		})
		a.KillWorker()
	}
	must.Succeed(t, os.WriteFile(local+"/stop", nil, 0o644))
	rig.MustEnd(t, "the script", ended, agent.WaitMax)
	b.Sh(agent.WaitMax, fmt.Sprintf("diff -r . %q", local+"/tree"))
	a.Unmount()
}
