package procfs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func writeProc(t *testing.T, proc, name, text string) {
	t.Helper()
	path := filepath.Join(proc, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestThreadThatWaitsForAProcessor_IsRecognizedOnceItSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proc := t.TempDir()
		writeProc(t, proc, "1/syscall", "running\n")
		time.AfterFunc(200*time.Millisecond, func() {
			writeProc(t, proc, "1/syscall", fmt.Sprintf("%d 0x1 0x7ffc00000000 0x401000\n", unix.SYS_RENAMEAT2))
		})
		if !Renames(proc, 1) {
			t.Error("the thread is not known to rename")
		}
	})
}

func TestSystemCall_OfAThreadIsReadFromProc(t *testing.T) {
	proc := t.TempDir()
	call := func(number int, stack uint64) string {
		return fmt.Sprintf("%d 0x1 0x2 0x3 0x4 0x5 0x6 %#x 0x401000\n", number, stack)
	}
	const high = 0x7ffc00000000
	for thread, c := range []struct {
		line             string
		rename, byHandle bool
	}{
		{call(unix.SYS_RENAMEAT2, high), true, false},
		{call(unix.SYS_OPENAT, high), false, false},
		{call(unix.SYS_OPEN_BY_HANDLE_AT, high), false, true},
		{call(unix.SYS_OPENAT, 0xffd00000), true, false}, // a 32-bit program
		{call(0, 0), true, true},                         // the NFS server
		{"running\n", true, false},
	} {
		writeProc(t, proc, fmt.Sprint(thread, "/syscall"), c.line)
		if r, h := MayRename(proc, uint32(thread)), OpensByHandle(proc, uint32(thread)); r != c.rename || h != c.byHandle {
			t.Errorf("%q: may rename %v, opens by handle %v", c.line, r, h)
		}
	}
}

func TestChangesNames_TellsACreatingOpenFromOthers(t *testing.T) {
	proc := t.TempDir()
	for thread, c := range []struct {
		number, flags int
		want          bool
	}{{unix.SYS_OPENAT, unix.O_CREAT | unix.O_WRONLY, true}, {unix.SYS_OPENAT, unix.O_CLOEXEC, false},
		{unix.SYS_UNLINKAT, 0, true}, {unix.SYS_RENAMEAT2, 0, true}, {unix.SYS_STATX, unix.O_CREAT, false}} {
		writeProc(t, proc, fmt.Sprint(thread, "/syscall"),
			fmt.Sprintf("%d 0x1 0x2 %#x 0x4 0x5 0x6 0x7ffc00000000 0x401000\n", c.number, c.flags))
		if ChangesNames(proc, uint32(thread)) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestStacks_AreNotUsedIfTheKernelLacksTheFunction(t *testing.T) {
	proc := t.TempDir()
	writeProc(t, proc, "kallsyms", "0000 t link_path_walk.part.0\n")
	if StacksTellRenames(proc) {
		t.Error("stacks that cannot be read are used")
	}
	writeProc(t, proc, "thread-self/stack", "[<0>] proc_pid_stack+0x1/0x2\n")
	if !StacksTellRenames(proc) {
		t.Error("good stacks are not used")
	}
	writeProc(t, proc, "kallsyms", "0000 t walk_the_path\n")
	if StacksTellRenames(proc) {
		t.Error("stacks without the function are used")
	}
}

func TestPendingKill_ParsesTheSignalMask(t *testing.T) {
	for status, want := range map[string]bool{
		"Name:\tx\nSigPnd:\t0000000000000100\nShdPnd:\t0000000000000000\n": true,
		"Name:\tx\nSigPnd:\t0000000000010100\n":                            true,
		"Name:\tx\nSigPnd:\t0000000000010000\nShdPnd:\t0000000000000100\n": false,
		"Name:\tx\nSigPnd:\t0000000000000000\n":                            false,
		"SigPnd:\tnonsense\n":                                              false,
		"":                                                                 false,
	} {
		if got := pendingKill([]byte(status)); got != want {
			t.Errorf("%q: %v", status, got)
		}
	}
}

func TestExiting_IsAThreadOfAProgramWithoutMemory(t *testing.T) {
	for status, want := range map[string]bool{"PPid:\t7\n": true, "PPid:\t2\nKthread:\t0\n": true, "PPid:\t2\n": false,
		"Kthread:\t1\n": false, "PPid:\t7\nVmSize:\t8 kB\n": false, "": false} {
		if isExiting([]byte(status)) != want {
			t.Errorf("%q: want %v", status, want)
		}
	}
}

func TestDying_DistinguishesLivingAndEndedThreads(t *testing.T) {
	if Dying(uint32(os.Getpid())) || Dying(0) {
		t.Error("this process, or one unknown, is taken for dying")
	}
	cmd := exec.Command("true")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if !Dying(uint32(cmd.ProcessState.Pid())) {
		t.Error("a process that has been is taken to live")
	}
}

func TestHoldsRenameLocks_IsReadFromProc(t *testing.T) {
	proc := t.TempDir()
	const waits = "[<0>] request_wait_answer+0x1/0x2\n[<0>] __fuse_simple_request+0x1/0x2\n"
	for thread, stack := range []string{
		waits + "[<0>] fuse_lookup+0x1/0x2\n[<0>] lookup_one_qstr_excl+0x1/0x2\n[<0>] do_renameat2+0x1/0x2\n",
		waits + "[<0>] fuse_permission+0x1/0x2\n[<0>] link_path_walk+0x1/0x2\n[<0>] do_renameat2+0x1/0x2\n",
		waits + "[<0>] fuse_lookup+0x1/0x2\n[<0>] path_openat+0x1/0x2\n",
		"", // it runs
	} {
		dir := filepath.Join(proc, fmt.Sprint(thread))
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "stack"), []byte(stack), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for thread, want := range []bool{true, false, false, false, false} { // the last has ended
		if got := HoldsRenameLocks(proc, uint32(thread)); got != want {
			t.Errorf("thread %d: %v", thread, got)
		}
	}
}
