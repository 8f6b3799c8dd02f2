package sessions

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// statusOf returns the status file of a mount.
func statusOf(m *harness.Mount) (string, error) {
	r := harness.Command{Argv: []string{"cat", m.Path(".dfs/status")}, Timeout: 10 * time.Second}.Exec()
	return r.Out, r.Failure()
}

func awaitStatus(t *testing.T, m *harness.Mount, parts ...string) (status string) {
	t.Helper()
	must.Eventually(t, agent.WaitMax, func() (err error) {
		if status, err = statusOf(m); err != nil {
			return err
		}
		return rig.Want(status, parts...)
	})
	return status
}

// awaitOutage waits until the status file says that a hard mount has waited for at least some time.
func awaitOutage(t *testing.T, m *harness.Mount, least time.Duration) (lasted time.Duration) {
	t.Helper()
	must.Eventually(t, agent.WaitMax, func() (err error) {
		status := awaitStatus(t, m, "for up to ")
		lasted, err = time.ParseDuration(regexp.MustCompile(`for up to (\w+)`).FindStringSubmatch(status)[1])
		if err == nil && lasted < least {
			err = errors.New(status)
		}
		return err
	})
	return lasted
}

func TestUmount_OfAMountWithoutWorkDoesNotWaitForTheCluster(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Sh(agent.WaitMax, "echo x >f; sync f .")
	c.Nodes[0].Kill()
	awaitStatus(t, m, "DOES NOT ANSWER")
	harness.Shell(t, agent.WaitMax, t.TempDir(), "umount "+m.Dir)
	if deviceAt(t, m.Dir) != "" {
		t.Error("it is still mounted")
	}
}

// Each blob has one replica, so reads must also wait for the node that comes back after the election.
func TestHardMount_SurvivesARestartOfTheWholeCluster(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "bash", "flock")
	c := harness.StartCluster(t, 3, "--replicas", "1")
	hard, other := c.Mount("-o", "op-timeout=1s,flush-age=1m"), c.Mount()
	local := t.TempDir()
	harness.Shell(t, agent.WaitMax, local, "head -c 300000 /dev/urandom >data")
	other.Sh(agent.WaitMax, "mkdir in out killed; for i in 1 2 3 4 5 6; do dd if="+local+"/data of=in/$i conv=fsync; done; touch out/lock")
	var first fs.Explanation
	if r := c.Dfs(c.Leader().RPC, "explain", "/in/1", "--json"); json.Unmarshal([]byte(r.Out), &first) != nil {
		t.Fatal(r.Out, r.Err)
	}
	late := c.Node(string(first.Blobs[0].Replicas[0]))

	type job struct {
		cue   func()
		ended <-chan error
	}
	jobs := map[string]job{}
	for name, script := range map[string][2]string{
		"read":  {":", "for i in 1 2 3 4 5 6; do cmp in/$i " + local + "/data; done"},
		"fsync": {":", "dd if=" + local + "/data of=out/synced conv=fsync"},
		"close": {"exec 3>out/closed; cat " + local + "/data >&3", "exec 3>&-; mv out/closed out/moved; sync out/moved"},
		"lock":  {":", "flock out/lock dd if=" + local + "/data of=out/locked"},
		"list":  {":", "test $(ls in | wc -l) = 6"},
	} {
		_, cue, ended := rig.StartOnCue(t, hard.Dir, script[0], script[1])
		jobs[name] = job{cue, ended}
	}
	// After the signal, this program still has to close a file with unflushed data.
	victim, cueVictim, victimEnded := rig.StartOnCue(t, hard.Dir, "exec 3>killed/f; echo x >&3", "exec sync killed/f")

	for _, n := range c.Nodes {
		n.Kill()
	}
	awaitStatus(t, hard, "DOES NOT ANSWER, still trying: no leader")
	cueVictim()
	for _, j := range jobs {
		j.cue()
	}
	lasted := awaitOutage(t, hard, 11*time.Second) // then the leases have expired, and many op-timeouts have passed
	// If this call took the kernel's lock on the root, nobody could look up .dfs.
	_, cueMkdir, mkdirEnded := rig.StartOnCue(t, local, ":", "exec mkdir "+hard.Path("top"))
	cueMkdir()
	jobs["mkdir"] = job{nil, mkdirEnded}
	awaitOutage(t, hard, lasted+2*time.Second)
	if err := victim.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-victimEnded:
	case <-time.After(agent.WaitMax):
		stack, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stack", victim.Pid))
		t.Fatalf("a program that waits for the cluster cannot be killed:\n%s", stack)
	}

	c.After(late).Restart()
	c.After(c.After(late)).Restart()
	awaitStatus(t, hard, "still trying: the storage nodes")
	late.Restart()
	for name, j := range jobs {
		rig.MustEnd(t, name, j.ended, agent.WaitMax)
	}
	awaitStatus(t, hard, "cluster: answers")
	hard.Unmount()
	if !hard.Logged("not responding, still trying") || !hard.Logged("cluster OK") {
		t.Errorf("the log lacks the outage:\n%s", hard.Tail(20))
	}
	other.Sh(agent.WaitMax, "for f in synced moved locked; do cmp out/$f "+local+"/data; done; test $(cat killed/f) = x")
}

func TestRefusedWork_IsSavedAndNamed(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String())
	a, b := c.MountThatSaves(rig.LongFlush), c.Mount()
	aa, ba := agent.Start(t), agent.Start(t)
	old := make([]byte, 300<<10)
	_, _ = rand.Read(old) // it never fails
	ba.Do(agent.In(b, agent.Request{Do: "mkdir", Path: "work"}))
	ba.Do(agent.In(b, agent.Request{Do: "write", Path: "work/log", Data: old}))
	for _, r := range []agent.Request{
		{Do: "open", Path: "work/log", To: "log", Flags: unix.O_WRONLY},
		{Do: "pwrite", Handle: "log", Off: int64(len(old)), Data: []byte("one more line")},
		{Do: "close", Handle: "log"},
		{Do: "mkdir", Path: "work/new"},
		{Do: "write", Path: "work/new/tmp", Data: []byte("chapter 1")},
		{Do: "rename", Path: "work/new/tmp", To: "work/new/thesis"},
	} {
		aa.Do(agent.In(a, r))
	}

	a.Signal(syscall.SIGSTOP)
	if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: "work/log"})); got != string(old) {
		t.Fatalf("the other mount reads %d bytes", len(got))
	}
	b.Sh(time.Minute, "chmod g+w work") // a change of what the stopped mount builds on
	a.Signal(syscall.SIGCONT)

	status := awaitStatus(t, a, "RESCUE: 2 unsynced files are saved in "+a.RescueDir)
	dir := regexp.MustCompile(`saved in (\S+);`).FindStringSubmatch(status)[1]
	for name, content := range map[string]string{"work/log": string(old) + "one more line", "work/new/thesis": "chapter 1"} {
		if got, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(os.Geteuid()), "files", name)); string(got) != content {
			t.Errorf("%s is saved with %d bytes, %.20q: %v", name, len(got), got, err)
		}
	}
	must.Eventually(t, agent.WaitMax, func() error {
		return rig.Dfs(c, c.Addrs(), 1, []string{"says where copies are saved"}, "doctor")
	})
	harness.Run(t, "umount", a.Dir)
	if code := a.Wait(agent.WaitMax); code != 1 || !a.Logged(`"dir":"`+dir) || rig.Want(a.Tail(3), "are saved in "+dir) != nil {
		t.Errorf("exit code %d:\n%s", code, a.Tail(20))
	}
}

// If Start waited for the mount, its child would keep the pipes of other tests' commands open meanwhile.
func TestCommandInAStoppedMount_EndsAtItsTimeout(t *testing.T) {
	harness.Parallel(t)
	m := harness.StartCluster(t, 1).Mount()
	m.Signal(syscall.SIGSTOP)
	defer m.Signal(syscall.SIGCONT)
	rig.MustEnd(t, "the command", rig.InBackground(func() error {
		if r := (harness.Command{Argv: []string{"true"}, Dir: m.Path("unknown"), Timeout: time.Second}).Exec(); !r.Hung {
			return fmt.Errorf("it has not hung: %w", r.Failure())
		}
		return nil
	}), agent.WaitMax)
}
