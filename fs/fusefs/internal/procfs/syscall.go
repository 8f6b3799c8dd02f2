// Package procfs asks /proc about the thread that waits for the reply to a FUSE request: its system
// call, kernel stack, signals and groups. The request itself says none of this. A parameter proc is
// the path of /proc.
//
// Caveat: a thread in another PID namespace has the id 0, and nothing is known about it.
package procfs

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pauseMax is the longest pause before a file about a running thread is read again. All pauses
	// together take about a second. A thread runs after its request only until it gets a processor.
	pauseMax = 100 * time.Millisecond
	// pathWalk is the kernel function that resolves the directories of a path.
	pathWalk = "link_path_walk"
)

// readWaiting returns a file of /proc about a thread that waits for a reply, or is about to. It
// returns nothing if this process may not read the file.
func readWaiting(proc string, thread uint32, name string) []byte {
	for pause := 10 * time.Microsecond; pause <= pauseMax; pause += pause / 8 {
		text, err := os.ReadFile(fmt.Sprintf("%s/%d/%s", proc, thread, name))
		if err != nil || len(text) > 0 && string(text) != "running\n" {
			return text
		}
		time.Sleep(pause)
	}
	return nil
}

// SystemCall is what /proc/TID/syscall says about a thread; see proc_pid_syscall(5).
type SystemCall struct {
	Number int
	Known  bool // Number is valid
	kernel bool // a thread of the kernel, such as the NFS server or a worker of io_uring

	thirdArg, fifthArg uint64
}

func SystemCallOf(proc string, thread uint32) SystemCall {
	fields := strings.Fields(string(readWaiting(proc, thread, "syscall")))
	if len(fields) < 3 {
		return SystemCall{}
	}
	number, err1 := strconv.Atoi(fields[0])
	stack, err2 := strconv.ParseUint(fields[len(fields)-2], 0, 64)
	if err1 != nil || err2 != nil {
		return SystemCall{}
	}
	var thirdArg, fifthArg uint64
	if len(fields) > 5 {
		thirdArg, _ = strconv.ParseUint(fields[3], 0, 64) // 0 after an error
		fifthArg, _ = strconv.ParseUint(fields[5], 0, 64)
	}
	// A low stack pointer belongs to a 32-bit program, whose calls have other numbers.
	return SystemCall{Number: number, Known: stack >= 1<<32, kernel: stack == 0, thirdArg: thirdArg, fifthArg: fifthArg}
}

// IsOfKernel reports whether the thread belongs to the kernel, such as one of its NFS server.
func (c SystemCall) IsOfKernel() bool { return c.kernel }

// RenamesWithoutReplacing returns true if the call is certainly renameat2(2) with RENAME_NOREPLACE.
func (c SystemCall) RenamesWithoutReplacing() bool {
	return c.Known && c.Number == unix.SYS_RENAMEAT2 && c.fifthArg&unix.RENAME_NOREPLACE != 0
}

// OpensByHandle reports whether a thread opens a file by its file handle, itself or for an NFS
// client, and not by a path. The kernel sends the same request for both.
func OpensByHandle(proc string, thread uint32) bool {
	call := SystemCallOf(proc, thread)
	return call.kernel || call.Known && call.Number == unix.SYS_OPEN_BY_HANDLE_AT
}

// MayRename returns false if a thread is certainly not in rename(2).
func MayRename(proc string, thread uint32) bool {
	call := SystemCallOf(proc, thread)
	return !call.Known || renameCalls == nil || slices.Contains(renameCalls, call.Number)
}

// Renames returns true if a thread is certainly in rename(2).
func Renames(proc string, thread uint32) bool {
	call := SystemCallOf(proc, thread)
	return call.Known && slices.Contains(renameCalls, call.Number)
}

// ChangesNames returns true if a thread is certainly in a system call that creates, removes or renames
// a name. Such a call locks the directory.
func ChangesNames(proc string, thread uint32) bool {
	call := SystemCallOf(proc, thread)
	switch {
	case !call.Known:
		return false
	case call.Number == unix.SYS_OPENAT:
		return call.thirdArg&unix.O_CREAT != 0
	}
	return slices.Contains(renameCalls, call.Number) || slices.Contains(nameCalls, call.Number)
}

// HoldsRenameLocks reports whether a thread is in rename(2) and has locked the two directories. Then
// the kernel can move no directory until the thread has its reply. While the kernel resolves the
// paths, the thread holds no lock yet. Only the names in its kernel stack tell these phases apart,
// so the result counts only if StacksTellRenames.
func HoldsRenameLocks(proc string, thread uint32) bool {
	stack := readWaiting(proc, thread, "stack")
	return bytes.Contains(stack, []byte("rename")) && !bytes.Contains(stack, []byte(pathWalk))
}

// MayWalkPath returns false if a thread that waits for a reply certainly does not resolve a path. A thread
// that does holds no lock on a directory. The result counts only if StacksTellRenames.
func MayWalkPath(proc string, thread uint32) bool {
	mayWalk := func() bool {
		stack := string(readWaiting(proc, thread, "stack"))
		return !strings.Contains(stack, "fuse_") || strings.Contains(stack, pathWalk) ||
			strings.Contains(stack, "fh_verify") || strings.Contains(stack, "_unlocked") // nfsd; lookup_one_unlocked
	}
	// The stack of a running thread may be wrong. The file "syscall" tells when it sleeps.
	return mayWalk() || len(readWaiting(proc, thread, "syscall")) == 0 || mayWalk()
}

// WalksPath returns true if a thread certainly resolves a directory on the way to the last name of a path.
func WalksPath(proc string, thread uint32) bool {
	walks := func() bool { return bytes.Contains(readWaiting(proc, thread, "stack"), []byte(pathWalk)) }
	return walks() && len(readWaiting(proc, thread, "syscall")) > 0 && walks() // see MayWalkPath
}

// StacksTellRenames reports whether this process may read kernel stacks, and the kernel has the
// function that HoldsRenameLocks looks for.
func StacksTellRenames(proc string) bool {
	if stack, err := os.ReadFile(proc + "/thread-self/stack"); err != nil || len(stack) == 0 {
		return false
	}
	symbols, err := os.Open(proc + "/kallsyms")
	if err != nil {
		return false
	}
	defer symbols.Close() // it was only read
	for lines := bufio.NewScanner(symbols); lines.Scan(); {
		if bytes.Contains(lines.Bytes(), []byte(" "+pathWalk)) {
			return true
		}
	}
	return false
}

// OnlyReads returns true if a thread is certainly in a system call that changes no file.
func OnlyReads(proc string, thread uint32) bool {
	call := SystemCallOf(proc, thread)
	if call.Number == unix.SYS_OPENAT {
		return call.Known && call.thirdArg&(unix.O_ACCMODE|unix.O_CREAT|unix.O_TRUNC) == unix.O_RDONLY
	}
	return call.Known && slices.Contains(readCalls, call.Number)
}
