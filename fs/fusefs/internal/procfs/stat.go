package procfs

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// stat is the content of /proc/PID/stat. It is empty if there is no such process.
type stat []byte

// Numbers of fields, as in proc_pid_stat(5).
const (
	stateField   = 3 // the first one after the program's name
	parentField  = 4
	groupField   = 5
	flagsField   = 9
	utimeField   = 14
	threadsField = 20
	startField   = 22
)

func readStat(pid uint32) stat {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // empty after an error
	return text
}

// number returns a numeric field, or 0 if it is missing.
func (s stat) number(field int) uint64 {
	fields := bytes.Fields(s[bytes.LastIndexByte(s, ')')+1:])
	if field-stateField >= len(fields) {
		return 0
	}
	n, _ := strconv.ParseUint(string(fields[field-stateField]), 10, 64) // the kernel's format is always valid
	return n
}

func (s stat) program() string {
	if len(s) == 0 {
		return ""
	}
	return string(s[bytes.IndexByte(s, '(')+1 : bytes.LastIndexByte(s, ')')])
}

// StartOf returns when a process has started, in clock ticks since boot, or 0 if there is no such
// process.
func StartOf(pid uint32) uint64 { return readStat(pid).number(startField) }

// IsDetachedChild reports whether a process was forked without exec, runs the same program as its
// parent, and leads its own process group.
func IsDetachedChild(pid uint32) bool {
	const forkNoExec = 0x40 // PF_FORKNOEXEC
	own := readStat(pid)
	return own.number(flagsField)&forkNoExec != 0 && own.number(groupField) == uint64(pid) &&
		own.program() == readStat(uint32(own.number(parentField))).program()
}

// ProcessOf returns a number for the process of a thread that no other process gets until the machine
// boots again, or 0 if the thread is not visible.
func ProcessOf(tid uint32) uint64 {
	const pidBits = 22                                            // PID_MAX_LIMIT in linux/threads.h
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", tid)) // empty after an error
	pid, err := strconv.ParseUint(field(status, "Tgid"), 10, pidBits)
	if err != nil {
		return 0
	}
	return (StartOf(uint32(pid))+1)<<pidBits | pid
}
