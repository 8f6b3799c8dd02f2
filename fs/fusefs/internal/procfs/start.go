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
