package procfs

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// StartOf returns when a process has started, in clock ticks since boot, or 0 if there is no such
// process. See proc_pid_stat(5), field 22.
func StartOf(pid uint32) uint64 {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))       // empty after an error
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]) // from field 3 on
	if len(fields) < 20 {
		return 0
	}
	start, _ := strconv.ParseUint(string(fields[19]), 10, 64) // the kernel's format is always valid
	return start
}

// IsDetachedChild reports whether a process runs the program of its parent, which has forked it, and leads a process
// group of its own.
func IsDetachedChild(pid uint32) bool {
	const forkNoExec = 0x40 // PF_FORKNOEXEC
	own := readStat(pid)
	return own.flags&forkNoExec != 0 && own.group == pid && own.program == readStat(own.parent).program
}

// stat has fields of proc_pid_stat(5). It is zero if there is no such process.
type stat struct {
	program              string
	parent, group, flags uint32
}

func readStat(pid uint32) (s stat) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // empty after an error
	if end := bytes.LastIndexByte(text, ')'); end > 0 {
		s.program = string(text[bytes.IndexByte(text, '(')+1 : end])
		var skip string
		_, _ = fmt.Sscan(string(text[end+1:]), &skip, &s.parent, &s.group, &skip, &skip, &skip, &s.flags) // always valid
	}
	return s
}
