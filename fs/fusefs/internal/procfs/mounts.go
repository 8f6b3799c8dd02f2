package procfs

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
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

// MayHaveMountsBelow reports whether a thread sees a mount point on a FUSE mount whose path leads through
// a directory with some name, or is not visible in /proc.
func MayHaveMountsBelow(tid uint32, name string) bool {
	mounts, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/mountinfo")
	return err != nil || hasMountsBelow(string(mounts), name)
}

// mountinfoEscapes writes a name as /proc/TID/mountinfo does.
var mountinfoEscapes = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// hasMountsBelow is MayHaveMountsBelow by the content of /proc/TID/mountinfo; see proc_pid_mountinfo(5).
func hasMountsBelow(mounts, name string) bool {
	const idField, parentField, pathField = 0, 1, 4
	through := "/" + mountinfoEscapes.Replace(name) + "/"
	var parents []string
	notFUSE := map[string]bool{} // after a chroot, the parent of a mount may not be listed
	for line := range strings.Lines(mounts) {
		place, kind, _ := strings.Cut(line, " - ")
		fields := strings.Split(place, " ")
		if len(fields) <= pathField {
			return true
		}
		notFUSE[fields[idField]] = !strings.HasPrefix(kind, "fuse")
		if strings.Contains(fields[pathField], through) {
			parents = append(parents, fields[parentField])
		}
	}
	return slices.ContainsFunc(parents, func(id string) bool { return !notFUSE[id] })
}
