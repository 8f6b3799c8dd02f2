package mountpoint

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Entry is one line of /proc/self/mountinfo; see proc_pid_mountinfo(5).
type Entry struct {
	Device  string // major:minor
	dir     string
	fsType  string
	Options string // of the filesystem
}

// Topmost returns the topmost mount at dir, and whether there is one. dir must be absolute and
// clean. Topmost does not access the file system there, so it cannot hang if that is dead.
func Topmost(dir string) (Entry, bool, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return Entry{}, false, fmt.Errorf("list the mounts: %w", err)
	}
	defer f.Close()
	return topmost(f, dir)
}

func topmost(mountinfo io.Reader, dir string) (top Entry, found bool, err error) {
	lines := bufio.NewScanner(mountinfo)
	lines.Buffer(nil, 1<<20) // overlay mounts have long lines
	for lines.Scan() {
		if e, ok := parseMount(lines.Text()); ok && e.dir == dir {
			top, found = e, true
		}
	}
	return top, found, lines.Err()
}

func parseMount(line string) (Entry, bool) {
	before, after, ok := strings.Cut(line, " - ")
	head, tail := strings.Fields(before), strings.Fields(after)
	if !ok || len(head) < 5 || len(tail) < 1 {
		return Entry{}, false
	}
	return Entry{Device: head[2], dir: unescape(head[4]), fsType: tail[0], Options: tail[len(tail)-1]}, true
}

// escaped matches \ooo, which the kernel writes for blanks and backslashes.
var escaped = regexp.MustCompile(`\\[0-3][0-7]{2}`)

func unescape(s string) string {
	return escaped.ReplaceAllStringFunc(s, func(match string) string {
		c, _ := strconv.ParseUint(match[1:], 8, 8) // the pattern allows only bytes
		return string([]byte{byte(c)})
	})
}

// AwaitUnmount returns when Mounted has become false, or with the error of ctx.
func (p *Point) AwaitUnmount(ctx context.Context) error {
	table, err := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("watch the mounts: %w", err)
	}
	defer unix.Close(table)
	ended, end, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("watch the mounts: %w", err)
	}
	defer ended.Close()
	defer end.Close()
	defer context.AfterFunc(ctx, func() { _, _ = end.Write([]byte{0}) })() // fails only after the return
	events := []unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}, {Fd: int32(ended.Fd()), Events: unix.POLLIN}}
	for ctx.Err() == nil && p.Mounted() {
		if _, err := unix.Poll(events, -1); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("watch the mounts: %w", err)
		}
	}
	return ctx.Err()
}
