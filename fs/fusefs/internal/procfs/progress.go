package procfs

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// userTicksMin is by how many clock ticks a thread's time in user mode must grow. One may be rounding.
const userTicksMin = 2

// laterWaits are parts of the names of kernel functions that sleep uninterruptibly, and that FUSE does
// not call for a reply: they wait for a child, for a directory's lock, or to be thawed.
var laterWaits = []string{"clone", "vfork", "path_", "lookup", "walk_component", "filename_", "dirop", "unlink", "rmdir",
	"rename", "iterate_dir", "d_alloc_parallel", "chmod", "chown", "utimes", "xattr", "refrigerator"}

// Progress watches a thread after a reply with a name was written. The thread processes the reply when
// it runs again, and does not sleep interruptibly until then. The zero value is ready.
type Progress struct {
	enoughTicks atomic.Uint64
}

// HasProcessed returns true if the thread has certainly processed the reply: it has ended, sleeps
// elsewhere, or has run in user mode since the first call.
func (p *Progress) HasProcessed(proc string, thread uint32) bool {
	if _, err := unix.Getpgid(int(thread)); err == unix.ESRCH {
		return true
	}
	read := func(name string) []byte {
		text, _ := os.ReadFile(fmt.Sprintf("%s/%d/task/%[2]d/%s", proc, thread, name)) // empty after an error
		return text
	}
	state := field(read("status"), "State")
	switch {
	case state == "":
		return false
	case state[0] != 'R' && state[0] != 'D':
		return true
	case state[0] == 'D' && sleepsElsewhere(read):
		return true
	}
	times := stat(read("stat"))
	if len(times) == 0 {
		return false
	}
	ticks := times.number(utimeField)
	p.enoughTicks.CompareAndSwap(0, ticks+userTicksMin)
	return ticks >= p.enoughTicks.Load()
}

func sleepsElsewhere(read func(name string) []byte) bool {
	has := func(text []byte, parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return bytes.Contains(text, []byte(part)) })
	}
	if function := read("wchan"); has(function, laterWaits...) && !has(function, "fuse") {
		return true
	}
	stack := read("stack") // it may be wrong if the thread has woken up, but not twice in the same way
	isElsewhere := !has(stack, "fuse_") || has(stack, "request_wait_answer") && !has(stack, "revalidate")
	return len(stack) > 0 && isElsewhere && bytes.Equal(stack, read("stack"))
}

// ShowsProgress reports whether this process may see where a thread sleeps.
func ShowsProgress(thread uint32) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", thread)) // it needs the same right as "wchan"
	return err == nil
}
