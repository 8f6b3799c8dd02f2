package fusefs

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// mountEntry is one line of /proc/self/mountinfo; see proc_pid_mountinfo(5).
type mountEntry struct {
	device  string // major:minor
	dir     string
	fsType  string
	options string // of the filesystem
}

// mountAt returns the topmost mount at dir, and whether there is one. dir must be absolute and
// clean. mountAt does not access the file system there, so it cannot hang if that is dead.
func mountAt(dir string) (mountEntry, bool, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return mountEntry{}, false, fmt.Errorf("list the mounts: %w", err)
	}
	defer f.Close()
	return topmost(f, dir)
}

func topmost(mountinfo io.Reader, dir string) (top mountEntry, found bool, err error) {
	lines := bufio.NewScanner(mountinfo)
	lines.Buffer(nil, 1<<20) // overlay mounts have long lines
	for lines.Scan() {
		if e, ok := parseMount(lines.Text()); ok && e.dir == dir {
			top, found = e, true
		}
	}
	return top, found, lines.Err()
}

func parseMount(line string) (mountEntry, bool) {
	before, after, ok := strings.Cut(line, " - ")
	head, tail := strings.Fields(before), strings.Fields(after)
	if !ok || len(head) < 5 || len(tail) < 1 {
		return mountEntry{}, false
	}
	return mountEntry{device: head[2], dir: unescape(head[4]), fsType: tail[0], options: tail[len(tail)-1]}, true
}

// deviceNumber returns the device of a mountEntry as st_dev; see stat(2).
func deviceNumber(device string) uint64 {
	major, minor, _ := strings.Cut(device, ":")
	a, _ := strconv.ParseUint(major, 10, 32) // the kernel's format is always valid
	b, _ := strconv.ParseUint(minor, 10, 32)
	return unix.Mkdev(uint32(a), uint32(b))
}

// unescape decodes \ooo, which the kernel writes for blanks and backslashes.
func unescape(s string) string {
	var b strings.Builder
	for {
		plain, rest, ok := strings.Cut(s, `\`)
		b.WriteString(plain)
		if !ok {
			return b.String()
		}
		s = rest
		if len(rest) >= 3 {
			if c, err := strconv.ParseUint(rest[:3], 8, 8); err == nil {
				b.WriteByte(byte(c))
				s = rest[3:]
				continue
			}
		}
		b.WriteByte('\\')
	}
}
