package sessions

import (
	"bytes"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A program guards files with a lock file. Its mount is stopped, another mount gets the lock, and
// the program's calls wait in the kernel meanwhile.
func TestStoppedLockHolder_ChangesNothingOfItsSuccessor(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", rig.ShortSession.String())
	a, b := c.Mount(), c.Mount()
	aa, ba := agent.Start(t), agent.Start(t)
	old, now := []byte("OLD"), []byte("successor")
	late := map[string]agent.Request{
		"lock":      {Do: "pwrite", Handle: "lock", Data: old},
		"pwrite":    {Do: "pwrite", Handle: "pwrite", Data: old},
		"ftruncate": {Do: "ftruncate", Handle: "ftruncate"},
		"truncate":  {Do: "truncate", Path: "truncate/f"},
		"rewrite":   {Do: "write", Path: "rewrite/f", Data: old},
		"unlink":    {Do: "unlink", Path: "unlink/f"},
		"rename":    {Do: "rename", Path: "rename/tmp", To: "rename/f"},
	}
	for dir := range late {
		aa.Do(agent.In(a, agent.Request{Do: "mkdir", Path: dir}))
		aa.Do(agent.In(a, agent.Request{Do: "write", Path: dir + "/tmp", Data: old}))
		aa.Do(agent.In(a, agent.Request{Do: "open", Path: dir + "/f", To: dir, Flags: unix.O_RDWR | unix.O_CREAT}))
		aa.Do(agent.Request{Do: "fsync", Handle: dir})
	}
	aa.Do(agent.In(a, agent.Request{Do: "open", Path: "pwrite/f", To: "idle", Flags: unix.O_WRONLY}))
	aa.Do(agent.In(a, agent.Request{Do: "open", Path: "pwrite/f", To: "reader"}))
	aa.Do(agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})

	a.Signal(syscall.SIGSTOP)
	waiting := map[string]agent.Pending{}
	for dir, r := range late {
		waiting[dir] = aa.Begin(agent.In(a, r))
	}
	ba.Do(agent.In(b, agent.Request{Do: "open", Path: "lock/f", To: "lock", Flags: unix.O_RDWR}))
	ba.Do(agent.Request{Do: "flock", Handle: "lock", Flags: unix.LOCK_EX})
	for dir := range late {
		ba.Do(agent.In(b, agent.Request{Do: "write", Path: dir + "/f", Data: now}))
	}
	// These find that the kernel's names have expired, so each begins with a LOOKUP.
	waiting["late unlink"] = aa.Begin(agent.In(a, late["unlink"]))
	waiting["late rewrite"] = aa.Begin(agent.In(a, late["rewrite"]))
	must.Eventually(t, agent.WaitMax, func() error { return aa.WaitsIn(len(waiting)) })
	a.Signal(syscall.SIGCONT)

	for name, p := range waiting {
		if got := p.End(); got.Errno != unix.EIO {
			t.Errorf("%s: %q, want EIO", name, got.Err)
		}
	}
	for _, r := range []agent.Request{{Do: "pwrite", Data: old}, {Do: "ftruncate"}, {Do: "fsync"}, {Do: "close"}} {
		r.Handle = "idle"
		if got := aa.Begin(r).End(); got.Errno != unix.EIO {
			t.Errorf("%s of a file that was open for writing: %q, want EIO", r.Do, got.Err)
		}
	}
	for dir := range late {
		if got := ba.Do(agent.In(b, agent.Request{Do: "read", Path: dir + "/f"})); got != string(now) {
			t.Errorf("after %s the successor reads %q", dir, got)
		}
	}
	if got := aa.Do(agent.Request{Do: "pread", Handle: "reader", Len: 100}); got != string(now) {
		t.Errorf("a file that was open for reading has %q", got)
	}
	aa.Do(agent.In(a, agent.Request{Do: "write", Path: "new", Data: old}))
}

// HDF5 locks a file without waiting, and unlocks it by closing it.
func TestClosedFile_IsNotLockedAnyMore(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	a, b := c.Mount(), c.Mount()
	var steps []agent.Request
	use := func(m *harness.Mount, flags, how int, r agent.Request) {
		r.Handle = "f"
		steps = append(steps, agent.In(m, agent.Request{Do: "open", Path: "f", To: "f", Flags: flags}),
			agent.Request{Do: "flock", Handle: "f", Flags: how | unix.LOCK_NB}, r, agent.Request{Do: "close", Handle: "f"})
	}
	for _, m := range []*harness.Mount{a, a, b} {
		use(m, unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX, agent.Request{Do: "pwrite", Data: bytes.Repeat([]byte("x"), 300_000)})
	}
	for _, writer := range []*harness.Mount{a, b} { // the kernel is still reading ahead when the file is closed
		use(a, unix.O_RDONLY, unix.LOCK_SH, agent.Request{Do: "pread", Len: 70_000})
		use(writer, unix.O_RDWR, unix.LOCK_EX, agent.Request{Do: "pwrite", Data: []byte("y")})
	}
	agent.Start(t).Do(agent.Request{Do: "repeat", Len: 30, Steps: steps})
}
