package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
)

// A program guards files with a lock file. Its mount is stopped, another mount gets the lock, and
// the program's calls wait in the kernel meanwhile.
func TestStoppedLockHolder_ChangesNothingOfItsSuccessor(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", shortSession.String())
	a, b := c.Mount(), c.Mount()
	aa, ba := newAgent(t), newAgent(t)
	old, now := []byte("OLD"), []byte("successor")
	late := map[string]request{
		"lock":      {Do: "pwrite", Handle: "lock", Data: old},
		"pwrite":    {Do: "pwrite", Handle: "pwrite", Data: old},
		"ftruncate": {Do: "ftruncate", Handle: "ftruncate"},
		"truncate":  {Do: "truncate", Path: "truncate/f"},
		"rewrite":   {Do: "write", Path: "rewrite/f", Data: old},
		"unlink":    {Do: "unlink", Path: "unlink/f"},
		"rename":    {Do: "rename", Path: "rename/tmp", To: "rename/f"},
	}
	for dir := range late {
		aa.do(in(a, request{Do: "mkdir", Path: dir}))
		aa.do(in(a, request{Do: "write", Path: dir + "/tmp", Data: old}))
		aa.do(in(a, request{Do: "open", Path: dir + "/f", To: dir, Flags: unix.O_RDWR | unix.O_CREAT}))
		aa.do(request{Do: "fsync", Handle: dir})
	}
	aa.do(in(a, request{Do: "open", Path: "pwrite/f", To: "idle", Flags: unix.O_WRONLY}))
	aa.do(in(a, request{Do: "open", Path: "pwrite/f", To: "reader"}))
	aa.do(request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})

	a.Signal(syscall.SIGSTOP)
	waiting := map[string]pending{}
	for dir, r := range late {
		waiting[dir] = aa.begin(in(a, r))
	}
	ba.do(in(b, request{Do: "open", Path: "lock/f", To: "lock", Flags: unix.O_RDWR}))
	ba.do(request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})
	for dir := range late {
		ba.do(in(b, request{Do: "write", Path: dir + "/f", Data: now}))
	}
	// These find that the kernel's names have expired, so each begins with a LOOKUP.
	waiting["late unlink"] = aa.begin(in(a, late["unlink"]))
	waiting["late rewrite"] = aa.begin(in(a, late["rewrite"]))
	harness.Eventually(t, waitMax, func() error { return aa.waitsIn(len(waiting)) })
	a.Signal(syscall.SIGCONT)

	for name, p := range waiting {
		if got := p.end(); got.Errno != unix.EIO {
			t.Errorf("%s: %q, want EIO", name, got.Err)
		}
	}
	for _, r := range []request{{Do: "pwrite", Data: old}, {Do: "ftruncate"}, {Do: "fsync"}, {Do: "close"}} {
		r.Handle = "idle"
		if got := aa.begin(r).end(); got.Errno != unix.EIO {
			t.Errorf("%s of a file that was open for writing: %q, want EIO", r.Do, got.Err)
		}
	}
	for dir := range late {
		if got := ba.do(in(b, request{Do: "read", Path: dir + "/f"})); got != string(now) {
			t.Errorf("after %s the successor reads %q", dir, got)
		}
	}
	if got := aa.do(request{Do: "pread", Handle: "reader", Len: 100}); got != string(now) {
		t.Errorf("a file that was open for reading has %q", got)
	}
	aa.do(in(a, request{Do: "write", Path: "new", Data: old}))
}

// waitsIn returns nil if so many threads of the agent wait in calls on files.
func (a *agent) waitsIn(calls int) error {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", a.cmd.Process.Pid))
	n := 0
	for _, thread := range threads {
		var number int
		text, _ := os.ReadFile(thread) // the thread may have ended
		if _, err := fmt.Sscan(string(text), &number); err == nil && slices.Contains(fileCalls, number) {
			n++
		}
	}
	if err == nil && n < calls {
		err = errorf("%d of %d calls wait in the kernel", n, calls)
	}
	return err
}

var fileCalls = []int{unix.SYS_PWRITE64, unix.SYS_FTRUNCATE, unix.SYS_TRUNCATE, unix.SYS_OPENAT,
	unix.SYS_UNLINKAT, unix.SYS_RENAMEAT}

// HDF5 locks a file without waiting, and unlocks it by closing it.
func TestClosedFile_IsNotLockedAnyMore(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	a, b := c.Mount(), c.Mount()
	var steps []request
	use := func(m *harness.Mount, flags, how int, r request) {
		r.Handle = "f"
		steps = append(steps, in(m, request{Do: "open", Path: "f", To: "f", Flags: flags}),
			request{Do: "flock", Handle: "f", Flags: how | unix.LOCK_NB}, r, request{Do: "close", Handle: "f"})
	}
	for _, m := range []*harness.Mount{a, a, b} {
		use(m, unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX, request{Do: "pwrite", Data: bytes.Repeat([]byte("x"), 300_000)})
	}
	for _, writer := range []*harness.Mount{a, b} { // the kernel is still reading ahead when the file is closed
		use(a, unix.O_RDONLY, unix.LOCK_SH, request{Do: "pread", Len: 70_000})
		use(writer, unix.O_RDWR, unix.LOCK_EX, request{Do: "pwrite", Data: []byte("y")})
	}
	newAgent(t).do(request{Do: "repeat", Len: 30, Steps: steps})
}
