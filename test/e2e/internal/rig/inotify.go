package rig

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
	"dfs/test/must"
)

// inotify records the kernel's events for some paths. names maps each watch to the name that the
// test uses for the path.
type inotify struct {
	T     *testing.T
	fd    int
	names map[int32]string
	Got   []string
}

func WatchPaths(t *testing.T, paths map[string]string) *inotify {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	n := &inotify{T: t, fd: fd, names: map[int32]string{}}
	t.Cleanup(n.Close)
	// A mount that has found the watch with the first name has found all.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(paths))) {
		wd, err := unix.InotifyAddWatch(fd, paths[name],
			unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVE|unix.IN_MODIFY|unix.IN_ATTRIB|unix.IN_CLOSE_WRITE|unix.IN_DELETE_SELF)
		if err != nil {
			t.Fatal(err)
		}
		n.names[int32(wd)] = name
	}
	return n
}

func (n *inotify) Close() {
	if n.fd >= 0 {
		_ = unix.Close(n.fd) // nothing is written to it
		n.fd = -1
	}
}

// eventNames lists the events in the order in which they are written.
var eventNames = []struct {
	bit  uint32
	name string
}{{unix.IN_CREATE, "create"}, {unix.IN_DELETE, "delete"}, {unix.IN_MOVED_FROM, "from"}, {unix.IN_MOVED_TO, "to"},
	{unix.IN_MODIFY, "modify"},
	{unix.IN_ATTRIB, "attrib"}, {unix.IN_CLOSE_WRITE, "written"}, {unix.IN_DELETE_SELF, "gone"}, {unix.IN_ISDIR, "dir"}}

// Read records all events that have arrived.
func (n *inotify) Read() {
	buf := make([]byte, 64<<10)
	for {
		size, err := unix.Read(n.fd, buf)
		if err != nil {
			return // no more events
		}
		for at := 0; at < size; {
			wd := int32(le(buf[at:]))
			mask, length := le(buf[at+4:]), int(le(buf[at+12:]))
			text := n.names[wd]
			for _, e := range eventNames {
				if mask&e.bit != 0 {
					text += " " + e.name
				}
			}
			if name := strings.TrimRight(string(buf[at+16:at+16+length]), "\x00"); name != "" {
				text += " " + name
			}
			if mask&unix.IN_IGNORED == 0 {
				n.Got = append(n.Got, text)
			}
			at += 16 + length
		}
	}
}

func le(b []byte) uint32 { return uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16 | uint32(b[3])<<24 }

// Expect waits until these events have arrived, in any order, possibly among others.
func (n *inotify) Expect(want ...string) {
	n.T.Helper()
	must.Eventually(n.T, 20*time.Second, func() error {
		n.Read()
		have := strings.Join(n.Got, "\n") + "\n"
		for _, w := range want {
			if !strings.Contains(have, w+"\n") {
				return fmt.Errorf("the event %q has not arrived; the events are:\n%s", w, have)
			}
		}
		return nil
	})
}

// Heard repeats a change on a mount until all of want was reported. It takes a moment until the
// other mount has found the watches. Each of want is the beginning of an event.
func (n *inotify) Heard(a *harness.Mount, change string, want ...string) {
	n.T.Helper()
	must.Eventually(n.T, 30*time.Second, func() error {
		a.Sh(time.Minute, change)
		n.Read()
		for _, w := range want {
			if !strings.Contains(strings.Join(n.Got, "\n"), w) {
				return fmt.Errorf("%q is not reported", w)
			}
		}
		return nil
	})
	n.Got = nil
}
