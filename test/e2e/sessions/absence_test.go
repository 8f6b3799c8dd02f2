package sessions

import (
	"bytes"
	"flag"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

var absence = flag.Duration("absence", 2*rig.ShortSession, "for how long the tests of absences keep a mount away")

// laptop is a mount with work in the directory "home" that nobody else knows of: unsynced files, a
// lock, and a removed file that is open. It has cached the directory "shared".
type laptop struct {
	agent.Side
	cluster *harness.Cluster
}

// thesis is too large to be stored in the metadata.
var thesis = bytes.Repeat([]byte("thesis "), 50_000)

// startWork does the work of a laptop on a mount. other makes the files that both know.
func startWork(t *testing.T, c *harness.Cluster, m *harness.Mount, other agent.Side) laptop {
	t.Helper()
	l := laptop{agent.Side{Mount: m, Agent: agent.Start(t)}, c}
	other.Sh(agent.WaitMax, "mkdir shared home && touch lock && sync . && sync lock")
	l.Opened("lock", unix.O_RDWR)
	l.Do(agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})
	l.Opened("home/removed", unix.O_RDWR|unix.O_CREAT)
	l.Do(agent.Request{Do: "pwrite", Handle: "home/removed", Data: thesis})
	l.Do(agent.Request{Do: "fsync", Handle: "home/removed"})
	l.Does(agent.Request{Do: "unlink", Path: "home/removed"})
	l.Sh(agent.WaitMax, "sync home")
	// After this the laptop has at most shared leases outside of home.
	l.Does(agent.Request{Do: "list", Path: "shared"})
	other.Sh(agent.WaitMax, "stat . shared lock; test ! -e shared/new")
	l.Sh(agent.WaitMax, "test ! -e shared/new; test ! -e new")
	l.Does(agent.Request{Do: "write", Path: "home/closed", Data: thesis})
	l.Opened("home/open", unix.O_RDWR|unix.O_CREAT)
	l.Do(agent.Request{Do: "pwrite", Handle: "home/open", Data: []byte("unsynced")})
	return l
}

// awaitAway waits until the leader has not heard of the laptop for some time, and shows it as away.
func (l laptop) awaitAway(silence time.Duration) {
	l.Agent.T.Helper()
	must.Eventually(l.Agent.T, silence+agent.WaitMax, func() error {
		s, err := l.cluster.Status(l.cluster.Leader())
		if err == nil && !slices.ContainsFunc(s.Sessions, func(m fs.SessionStatus) bool {
			return m.Mount.Path == l.Dir && m.Away && m.IdleMillis >= silence.Milliseconds()
		}) {
			err = fmt.Errorf("the mount is not away for %v: %+v", silence, s.Sessions)
		}
		return err
	})
}

// hasLostNothing checks, after the laptop is back, that all its work is there.
func (l laptop) hasLostNothing(t *testing.T, other agent.Side) {
	t.Helper()
	l.Do(agent.Request{Do: "fsync", Handle: "home/open"})
	if got := l.Do(agent.Request{Do: "pread", Handle: "home/removed", Len: len(thesis)}); got != string(thesis) {
		t.Errorf("the removed file has %d bytes", len(got))
	}
	for name, want := range map[string]string{"home/closed": string(thesis), "home/open": "unsynced"} {
		if got := other.Does(agent.Request{Do: "read", Path: name}); got != want {
			t.Errorf("%s has %d bytes, want %d", name, len(got), len(want))
		}
	}
	other.Opened("lock", unix.O_RDWR)
	try := agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX | unix.LOCK_NB}
	if got := other.Begin(try).End(); got.Errno != unix.EAGAIN {
		t.Errorf("the laptop's lock is requested: %q, want EAGAIN", got.Err)
	}
	l.Do(agent.Request{Do: "close", Handle: "lock"})
	other.Do(try)
	if l.Logged("fenced") {
		t.Error("the laptop has lost its session")
	}
}

// awaitContact waits until the leader has heard of the laptop again, and its calls succeed.
func (l laptop) awaitContact() {
	l.Agent.T.Helper()
	must.Eventually(l.Agent.T, agent.WaitMax, func() error {
		if !l.cluster.Leader().Logged("session is back") {
			return fmt.Errorf("the leader does not log that the session is back")
		}
		return harness.Command{Argv: []string{"stat", "home"}, Dir: l.Dir, Timeout: agent.WaitMax}.Exec().Failure()
	})
}

func TestStoppedMount_LosesNothingIfNobodyNeedsIt(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String(), "--garbage-grace", "1s", "--sweep-interval", "1s")
	other := agent.NewSide(t, c)
	l := startWork(t, c, c.Mount(rig.LongFlush), other)
	l.Signal(syscall.SIGSTOP)
	other.Sh(agent.WaitMax, "echo > new; echo > shared/new; ls > /dev/null")
	l.awaitAway(*absence)
	for _, args := range [][]string{{"lock", "ls"}, {"lock", "ls", "/lock"}, {"snapshot", "create", "s"}} {
		if err := c.Dfs(c.Addrs(), args...).Failure(); err != nil {
			t.Error(err)
		}
	}
	if out := c.Dfs(c.Addrs(), "status").Out; !strings.Contains(out, "away for") || strings.Contains(out, "MOUNT SILENT") {
		t.Errorf("dfs status:\n%s", out)
	}
	l.Signal(syscall.SIGCONT)

	l.awaitContact()
	l.Sh(agent.WaitMax, "test -e new; test -e shared/new; test $(ls shared) = new")
	l.hasLostNothing(t, other)
	if !c.Nodes[0].Logged("session is away") {
		t.Error("the leader's log does not tell of the absence")
	}
}

// The mount goes on running, so its flushes fail again and again.
func TestMountCutOff_LosesNothingIfNobodyNeedsIt(t *testing.T) {
	t.Parallel()
	c, fabric := harness.StartNetnsCluster(t, 1, "--session-timeout", rig.ShortSession.String(), "--sweep-interval", "1s")
	other := agent.NewSide(t, c)
	l := startWork(t, c, c.MountAt("laptop", rig.LongFlush, "-o", "soft,op-timeout=6s"), other)
	fabric.CutHost("laptop")
	if got := l.Begin(agent.Request{Do: "fsync", Handle: "home/open"}).End(); got.Err == "" {
		t.Error("fsync succeeds without a network")
	}
	other.Sh(agent.WaitMax, "echo > shared/new")
	if got := l.Begin(agent.In(l.Mount, agent.Request{Do: "stat", Path: "shared/new"})).End(); got.Errno != unix.EHOSTUNREACH {
		t.Errorf("stat on the mount that is cut off: %q, want EHOSTUNREACH", got.Err)
	}
	l.awaitAway(*absence)
	fabric.HealHost("laptop")

	l.awaitContact()
	l.Sh(agent.WaitMax, "test -e shared/new")
	l.hasLostNothing(t, other)
}

func TestStoppedMount_SurvivesARestartOfTheCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String(), "--garbage-grace", "1s")
	other := agent.NewSide(t, c)
	l := startWork(t, c, c.Mount(rig.LongFlush), other)
	other.Unmount()
	l.Signal(syscall.SIGSTOP)
	c.Nodes[0].Kill()
	c.Nodes[0].Restart()
	c.WaitFormed(1)
	l.awaitAway(*absence)
	l.Signal(syscall.SIGCONT)

	l.awaitContact()
	l.Sh(agent.WaitMax, "sync home/closed") // another mount may come only when this one has told the leader what it holds
	l.hasLostNothing(t, agent.NewSide(t, c))
}

func TestMountThatIsAway_DoesNotHoldUpOthers(t *testing.T) {
	tier.Timing.Test(t)
	t.Parallel()
	// The time-out is long, so that a wait for it differs from a slow machine.
	const timeout = 6 * time.Second
	c := harness.StartCluster(t, 1, "--session-timeout", timeout.String())
	other := agent.NewSide(t, c)
	writer, locker := agent.NewSide(t, c, rig.LongFlush), agent.NewSide(t, c)
	other.Sh(agent.WaitMax, "echo -n synced > file; touch lock; sync . file")
	locker.Opened("lock", unix.O_RDONLY)
	locker.Do(agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})
	other.Opened("lock", unix.O_RDONLY)
	writer.Opened("file", unix.O_RDWR)
	writer.Do(agent.Request{Do: "pwrite", Handle: "file", Data: []byte("unsynced")})
	writer.Signal(syscall.SIGSTOP)
	locker.Signal(syscall.SIGSTOP)
	laptop{writer, c}.awaitAway(*absence)
	laptop{locker, c}.awaitAway(max(*absence, fs.LockTimeouts*timeout+time.Second))

	began := time.Now()
	if got := other.Does(agent.Request{Do: "read", Path: "file"}); got != "synced" {
		t.Errorf("the other mount reads %q", got)
	}
	other.Do(agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX | unix.LOCK_NB})
	took := time.Since(began)
	if t.Logf("the read and the lock took %v", took); took > timeout {
		t.Errorf("the other mount has waited for %v", took)
	}
	writer.Signal(syscall.SIGCONT)
	locker.Signal(syscall.SIGCONT)
	if got := writer.Begin(agent.Request{Do: "fsync", Handle: "file"}).End(); got.Errno != 0 ||
		other.Does(agent.Request{Do: "read", Path: "file"}) != "unsynced" {
		t.Errorf("the data that another mount has only read is lost: %q", got.Err)
	}
	if got := locker.Begin(agent.Request{Do: "pread", Handle: "lock", Len: 1}).End(); got.Errno != unix.EIO {
		t.Errorf("a read under the lost lock: %q, want EIO", got.Err)
	}
	if node := c.Nodes[0]; !node.Logged("needs a lease on inode") || !node.Logged("needs a lock on inode") {
		t.Error("the leader's log does not say who needed what")
	}
}

func TestKilledMountOnAnotherHost_DoesNotKeepTheClusterFromSettling(t *testing.T) {
	harness.Parallel(t)
	c, _ := harness.StartNetnsCluster(t, 1, "--session-timeout", "3s")
	m := c.Mount()
	m.Kill()
	for _, away := range []bool{true, false} {
		must.Eventually(t, time.Minute, func() error {
			s, err := c.Status()
			if err == nil && slices.ContainsFunc(s.Sessions, func(s fs.SessionStatus) bool { return s.Away }) != away {
				err = fmt.Errorf("the sessions are %+v", s.Sessions)
			}
			return err
		})
		c.WaitSettled(time.Minute)
	}
	m.Start(nil)
}
