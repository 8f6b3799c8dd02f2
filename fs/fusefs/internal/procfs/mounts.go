package procfs

import (
	"bytes"
	"os"
	"strconv"
)

// MayHaveMappedIDs reports whether a thread sees an id-mapped FUSE mount, or is not visible in /proc.
// Its ids on that mount may then be others than IDs returns.
func MayHaveMappedIDs(tid uint32) bool {
	mounts, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/mountinfo")
	for line := range bytes.Lines(mounts) {
		if options, kind, _ := bytes.Cut(line, []byte(" - ")); bytes.HasPrefix(kind, []byte("fuse")) &&
			bytes.Contains(options, []byte(",idmapped")) {
			return true
		}
	}
	return err != nil
}
