package gateways

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// startAll starts both servers on both gateways, and returns a client of each, and one of the mount.
func (s *site) startAll() []*client {
	s.t.Helper()
	for _, g := range []*gateway{s.a, s.b} {
		g.startSamba()
		g.startGanesha()
	}
	return []*client{s.mountClient(), s.a.smbClient(), s.b.smbClient(), s.a.nfsClient(), s.b.nfsClient()}
}

// forEachPair calls check for all ordered pairs of clients, each time with a new name.
func forEachPair(t *testing.T, clients []*client, check func(first, second *client, name string)) {
	for i, first := range clients {
		for j, second := range clients {
			if i != j {
				t.Logf("first %s, then %s", first.name, second.name)
				check(first, second, fmt.Sprintf("pair%d%d", i, j))
			}
		}
	}
}

// The reader looks before each change, so that a cache in its gateway would have the old state.
func TestChanges_AreSeenAtOnceThroughEveryOtherWay(t *testing.T) {
	t.Parallel()
	forEachPair(t, newSite(t).startAll(), func(writer, reader *client, dir string) {
		file, moved := dir+"/file", dir+"/moved"
		writer.do("mkdir", dir)
		reader.wantNames(dir)
		wantMissing(reader, file)

		writer.do("open", file)
		writer.do("write 0 one")
		reader.wantNames(dir, "file")
		reader.want("3", "size", file)
		reader.do("open", file)
		reader.want("one", "read")
		writer.do("write 0 two")
		reader.want("two", "read")
		writer.do("write 3 three")
		reader.want("8", "size", file)
		reader.want("twothree", "read")
		reader.do("close")
		writer.do("close")

		writer.do("rename", file, moved)
		wantMissing(reader, file)
		reader.wantNames(dir, "moved")
		reader.wantContent(moved, "twothree")

		writer.do("remove", moved)
		writer.put(moved, "new")
		reader.wantContent(moved, "new")
		writer.do("remove", moved)
		wantMissing(reader, moved)
		reader.wantNames(dir)
	})
}

func wantMissing(c *client, path string) {
	c.t.Helper()
	size, err := c.try("size", path)
	if err == nil || !strings.Contains(err.Error(), "NOENT") && !strings.Contains(err.Error(), "STATUS_NO_SUCH_FILE") {
		c.t.Fatalf("%s: %s should not exist: size %q, %v", c.name, path, size, err)
	}
}

func TestLocks_ExcludeEveryOtherWay(t *testing.T) {
	t.Parallel()
	forEachPair(t, newSite(t).startAll(), func(holder, other *client, file string) {
		holder.put(file, "old")
		holder.do("open", file)
		holder.do("lock exclusive 0 10")
		holder.do("lock shared 20 20")

		other.do("open", file)
		other.do("lock exclusive 10 10")
		other.do("lock shared 20 10")
		other.wantError(other.busy, "lock shared 9 1")
		other.wantError(other.busy, "lock exclusive 0 1")
		other.wantError(other.busy, "lock exclusive 39 1")
		holder.wantError(holder.busy, "lock shared 19 1")

		holder.do("write 0 new")
		holder.do("unlock 0 10")
		other.do("lock exclusive 0 10")
		other.want("new", "read")
	})
}

func TestCounterUnderALock_LosesNoUpdate(t *testing.T) {
	t.Parallel()
	const each = 10
	clients := newSite(t).startAll()
	clients[0].put("counter", "0")
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() {
			for done := 0; done < each; {
				if err := increment(c); err == nil {
					done++
				} else if !strings.Contains(err.Error(), c.busy) {
					t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	clients[0].wantContent("counter", strconv.Itoa(each*len(clients)))
}

// increment adds 1 to the number in the file "counter", unless that is locked.
func increment(c *client) (err error) {
	try := func(command ...string) (result string) {
		if err == nil {
			result, err = c.try(command...)
		}
		return result
	}
	try("open counter")
	defer c.try("close") // libnfs gets its sequence numbers wrong after a lock
	try("lock exclusive 0 100")
	text := try("read")
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(text)
	try("write 0", strconv.Itoa(n+1))
	try("unlock 0 100")
	return err
}

func TestSnapshots_CanBeReadThroughBothProtocolsWithSnapshotDirs(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--snapshot-dirs")
	s.mount.Sh(waitMax, "mkdir shared/dir; printf old >shared/dir/file; chown -R "+userID+" shared/dir")
	s.snapshot("monday")
	s.mount.Sh(waitMax, "printf new >shared/dir/file")
	s.a.startSamba()
	s.a.startGanesha()
	path := "dir/.snapshots/monday/file"
	if text := s.a.smbclient("get " + path + " -"); !strings.HasPrefix(text, "old") {
		t.Errorf("smbclient has read %q", text)
	}
	c := s.a.nfsClient()
	handle := c.handleOf(path)
	c.want("old", "readhandle", handle)
	s.b.startGanesha()
	s.b.nfsClient().want("old", "readhandle", handle)
}
