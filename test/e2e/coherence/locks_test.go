package coherence

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// lockFile opens a file on a mount. This process may do that, because it does not serve the mount.
func lockFile(t *testing.T, m *harness.Mount) *os.File {
	t.Helper()
	f, err := os.OpenFile(m.Path("f"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() }) // fails if the mount was killed
	return f
}

// ofd locks one byte with an OFD lock. The lock belongs to the open file and not to the process, so
// one process can play several.
func ofd(f *os.File, cmd int, typ int16, at int64) error {
	return unix.FcntlFlock(f.Fd(), cmd, &unix.Flock_t{Type: typ, Start: at, Len: 1})
}

func TestFileLocks_HoldAcrossMounts(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "flock")
	c := harness.StartCluster(t, 3, "--session-timeout", "3s")
	ma, mb := c.Mount(), c.Mount()
	a, b := lockFile(t, ma), lockFile(t, mb)

	// A conflicting lock is refused, or waits until the first one is released.
	must.Succeed(t, unix.Flock(int(a.Fd()), unix.LOCK_EX|unix.LOCK_NB))
	if err := unix.Flock(int(b.Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("lock on the other mount: %v, want EAGAIN", err)
	}
	waits := rig.InBackground(func() error { return unix.Flock(int(b.Fd()), unix.LOCK_EX) })
	list := rig.WaitForLockQueue(t, c, 1, mb.Path("f"))
	if l := list.Locks; len(l) != 2 || l[0].Kind != "flock" || l[0].Type != "write" || l[0].Path != ma.Dir ||
		l[1].Path != mb.Dir {
		t.Errorf("%+v", l)
	}
	if out := c.Dfs(c.Addrs(), "lock", "ls").Out; !strings.Contains(out, "waiting") || !strings.Contains(out, ma.Dir) {
		t.Errorf("dfs lock ls:\n%s", out)
	}

	// The leader dies while one request holds the lock and another one waits.
	c.Leader().Kill()
	rig.WaitForLockQueue(t, c, 1)
	if err := unix.Flock(int(lockFile(t, ma).Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("lock with the next leader: %v, want EAGAIN", err)
	}
	must.Succeed(t, unix.Flock(int(a.Fd()), unix.LOCK_UN))
	rig.MustEnd(t, "the waiting lock", waits, 20*time.Second)
	must.Succeed(t, unix.Flock(int(b.Fd()), unix.LOCK_UN))

	// A deadlock across mounts is detected.
	must.Succeed(t, ofd(a, unix.F_OFD_SETLK, unix.F_WRLCK, 0))
	must.Succeed(t, ofd(b, unix.F_OFD_SETLK, unix.F_WRLCK, 1))
	waits = rig.InBackground(func() error { return ofd(a, unix.F_OFD_SETLKW, unix.F_WRLCK, 1) })
	rig.WaitForLockQueue(t, c, 1)
	completes := rig.InBackground(func() error { return ofd(b, unix.F_OFD_SETLKW, unix.F_WRLCK, 0) })
	// Either request may be refused: the one that waits is sent again when its mount has found the
	// next leader.
	select {
	case err := <-completes:
		if !errors.Is(err, unix.EDEADLK) {
			t.Errorf("the lock that would complete the deadlock: %v, want EDEADLK", err)
		}
		must.Succeed(t, ofd(b, unix.F_OFD_SETLK, unix.F_UNLCK, 1))
		rig.MustEnd(t, "the lock of byte 1", waits, 20*time.Second)
	case err := <-waits:
		if !errors.Is(err, unix.EDEADLK) {
			t.Errorf("the lock that was part of the deadlock: %v, want EDEADLK", err)
		}
		must.Succeed(t, ofd(a, unix.F_OFD_SETLK, unix.F_UNLCK, 0))
		rig.MustEnd(t, "the lock of byte 0", completes, 20*time.Second)
	case <-time.After(20 * time.Second):
		t.Fatal("the deadlock was not detected")
	}

	// The process that holds the lock dies. Its lock is released, and its data is visible.
	holder, _, ended := rig.StartOnCue(t, ma.Dir, "exec 9<> f; flock 9; echo written >&9", ":")
	waits = rig.InBackground(func() error { return unix.Flock(int(b.Fd()), unix.LOCK_EX) })
	rig.WaitForLockQueue(t, c, 1)
	must.Succeed(t, holder.Kill())
	rig.MustEnd(t, "the lock of a dead process", waits, 20*time.Second)
	<-ended
	buf := make([]byte, 8)
	if _, err := b.ReadAt(buf, 0); err != nil || string(buf) != "written\n" {
		t.Errorf("read %q, %v", buf, err)
	}
	must.Succeed(t, unix.Flock(int(b.Fd()), unix.LOCK_UN))

	// The mount that holds the lock dies. Its lock lapses after nine session time-outs.
	must.Succeed(t, unix.Flock(int(a.Fd()), unix.LOCK_EX|unix.LOCK_NB))
	waits = rig.InBackground(func() error { return unix.Flock(int(b.Fd()), unix.LOCK_EX) })
	rig.WaitForLockQueue(t, c, 1)
	ma.Kill()
	rig.MustEnd(t, "the lock of a dead mount", waits, (fs.LockTimeouts-1)*3*time.Second+20*time.Second)
}

func TestSQLite_OfTwoMountsAtOnceLosesNoRow(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "sqlite3")
	c := harness.StartCluster(t, 3)
	mounts := []*harness.Mount{c.Mount(), c.Mount()}
	for _, mode := range []string{"delete", "wal"} {
		t.Run(mode, func(t *testing.T) { insertFromAll(t, mounts, mode) })
	}
}

func insertFromAll(t *testing.T, mounts []*harness.Mount, mode string) {
	mounts[0].Sh(time.Minute, fmt.Sprintf("sqlite3 %s.db 'pragma journal_mode = %[1]s; create table t (who, n)'", mode))
	const rows = 30
	var done []<-chan error
	for i, m := range mounts {
		script := fmt.Sprintf(`for n in $(seq %d); do echo "insert into t values (%d, $n);"; done | sqlite3 -bail -cmd '.timeout 120000' %s.db`, rows, i, mode)
		done = append(done, rig.InBackground(func() error {
			return harness.Command{Argv: []string{"sh", "-eu", "-c", script}, Dir: m.Dir,
				Timeout: 4 * time.Minute}.Exec().Failure()
		}))
	}
	for _, d := range done {
		rig.MustEnd(t, "the inserts", d, 5*time.Minute)
	}
	for _, m := range mounts {
		got := m.Sh(time.Minute, fmt.Sprintf("sqlite3 -cmd '.timeout 60000' %s.db 'pragma integrity_check; select who, count(distinct n) from t group by who'", mode))
		if want := fmt.Sprintf("ok\n0|%d\n1|%[1]d\n", rows); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
