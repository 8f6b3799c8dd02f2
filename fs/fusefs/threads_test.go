package fusefs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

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
		if r, h := mayRename(proc, uint32(thread)), opensByHandle(proc, uint32(thread)); r != c.rename || h != c.byHandle {
			t.Errorf("%q: may rename %v, opens by handle %v", c.line, r, h)
		}
	}
}

func TestStacks_AreNotUsedIfTheKernelLacksTheFunction(t *testing.T) {
	proc := t.TempDir()
	writeProc(t, proc, "kallsyms", "0000 t link_path_walk.part.0\n")
	if stacksTellRenames(proc) {
		t.Error("stacks that cannot be read are used")
	}
	writeProc(t, proc, "thread-self/stack", "[<0>] proc_pid_stack+0x1/0x2\n")
	if !stacksTellRenames(proc) {
		t.Error("good stacks are not used")
	}
	writeProc(t, proc, "kallsyms", "0000 t walk_the_path\n")
	if stacksTellRenames(proc) {
		t.Error("stacks without the function are used")
	}
}
