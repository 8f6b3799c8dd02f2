package e2e

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"dfs/test/harness"

	"golang.org/x/sys/unix"
)

// These tests check for distributed deadlocks. Two mounts use the same inodes at the same time,
// while their kernels hold locks. All calls must end by themselves. A deadlock would end only when
// a mount loses its session, so the tests also check that neither mount has lost its own.

// side is one of the two mounts, with a process that uses it.
type side struct {
	*harness.Mount
	*agent
}

func newSide(t *testing.T, c *harness.Cluster, flags ...string) side {
	t.Helper()
	return side{c.Mount(flags...), newAgent(t)}
}

// does makes a call that must succeed.
func (s side) does(r request) string {
	s.agent.t.Helper()
	return s.do(in(s.Mount, r))
}

// again repeats steps n times. n is chosen so that this takes about a second.
func (s side) again(n int, steps ...request) pending {
	s.agent.t.Helper()
	for i := range steps {
		steps[i] = in(s.Mount, steps[i])
	}
	return s.begin(request{Do: "repeat", Len: n, Steps: steps})
}

// opened opens a file for reading and writing. The handle gets the name of the file.
func (s side) opened(name string, flags int) {
	s.agent.t.Helper()
	s.does(request{Do: "open", Path: name, To: name, Flags: flags})
}

// mapped maps an open file. The mapping gets the name of the file.
func (s side) mapped(name string, size, writable int) {
	s.agent.t.Helper()
	s.does(request{Do: "mmap", Handle: name, To: name, Len: size, Flags: writable})
}

// finish waits for all calls and logs how long the longest took.
func finish(t *testing.T, all ...pending) {
	t.Helper()
	text := "longest calls:"
	for _, p := range all {
		text += " " + p.ok()
	}
	t.Log(text)
}

// circles are pairs of workloads that two mounts run at the same time.
var circles = []struct {
	name string
	run  func(t *testing.T, a, b side)
}{
	{"both create files in one directory that both have cached", bothCreate},
	{"both write one file", bothWrite},
	{"one reads and maps a file that the other writes", readWhileWritten},
	{"both truncate a file that both have dirty mappings of", bothTruncateMapped},
	{"one maps a file that the other appends to and truncates", mapWhileTruncated},
	{"both move files between two directories, and back", bothRename},
	{"one runs and maps a program that the other replaces", runWhileReplaced},
	{"one syncs a file that the other truncates", syncWhileTruncated},
	{"writers wait for memory while the leases on their files are revoked", writeWithoutMemory},
}

func TestTwoMountsAtOnce_NeverWaitInACircle(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	a, b := newSide(t, c, "--dirty-max=8MiB"), newSide(t, c, "--dirty-max=8MiB")
	for i, circle := range circles {
		dir := fmt.Sprintf("d%d", i)
		a.does(request{Do: "mkdir", Path: dir})
		t.Run(circle.name, func(t *testing.T) {
			sub := func(s side) side {
				m := *s.Mount
				m.Dir = s.Path(dir)
				return side{&m, newAgent(t)}
			}
			circle.run(t, sub(a), sub(b))
		})
	}
	for _, s := range []side{a, b} {
		if s.Logged("fenced") {
			t.Errorf("the mount %s has lost its session", s.Dir)
		}
	}
}

var (
	exists  = []unix.Errno{unix.EEXIST}
	missing = []unix.Errno{unix.ENOENT}
	// The kernel gives up if a directory is moved twice while it resolves a path to it; see "Known
	// gaps" in fs/fusefs/internal/moved/DESIGN.md.
	movedTwice = []unix.Errno{unix.ENOENT, unix.ESTALE}
)

// During CREATE and LOOKUP the kernel locks the directory. The call waits for the other mount,
// which must invalidate names in the same directory.
func bothCreate(t *testing.T, a, b side) {
	work := func(s side, own, other string) pending {
		return s.again(60,
			request{Do: "create", Path: "common%d", Allow: exists},
			request{Do: "create", Path: own + "%d"},
			request{Do: "stat", Path: other + "%d", Allow: missing},
			request{Do: "list", Path: "."},
			request{Do: "unlink", Path: own + "%d"},
		)
	}
	finish(t, work(a, "a", "b"), work(b, "b", "a"))
}

func bothWrite(t *testing.T, a, b side) {
	a.does(request{Do: "write", Path: "f", Data: make([]byte, 300_000)})
	var all []pending
	for _, s := range []side{a, b} {
		s.opened("f", unix.O_RDWR)
		for k := range 2 {
			data := bytes.Repeat([]byte{byte('a' + k)}, 100_000)
			all = append(all, s.again(50,
				request{Do: "pwrite", Handle: "f", Off: int64(k) * 50_000, Data: data},
				request{Do: "pread", Handle: "f", Len: 1000},
				request{Do: "fsync", Handle: "f"},
			))
		}
	}
	finish(t, all...)
}

// During a READ the kernel locks pages. Invalidating these pages has to wait for the locks.
func readWhileWritten(t *testing.T, a, b side) {
	const size = 1 << 20
	a.does(request{Do: "write", Path: "f", Data: make([]byte, size)})
	a.opened("f", unix.O_RDONLY)
	a.mapped("f", size, 0)
	b.opened("f", unix.O_WRONLY)
	finish(t,
		a.again(100, request{Do: "peek", Handle: "f", Len: size}, request{Do: "peek", Handle: "f", Off: size / 2, Len: 1}),
		a.again(100, request{Do: "pread", Handle: "f", Len: size}, request{Do: "read", Path: "f"}),
		b.again(200, request{Do: "pwrite", Handle: "f", Data: []byte("x"), Off: 70_000},
			request{Do: "pwrite", Handle: "f", Data: []byte("y")}),
	)
}

// During SETATTR the kernel does not write back pages of the mapping. Invalidating these pages
// waits for the write-back.
func bothTruncateMapped(t *testing.T, a, b side) {
	a.does(request{Do: "write", Path: "f", Data: make([]byte, 64<<10)})
	var all []pending
	for _, s := range []side{a, b} {
		s.opened("f", unix.O_RDWR)
		s.mapped("f", 64<<10, 1)
		all = append(all, s.again(5,
			request{Do: "poke", Handle: "f", Data: []byte("x")},
			request{Do: "poke", Handle: "f", Data: []byte("x"), Off: 40 << 10},
			request{Do: "ftruncate", Handle: "f", Off: 4096},
			request{Do: "ftruncate", Handle: "f", Off: 64 << 10},
			request{Do: "msync", Handle: "f"},
		))
	}
	finish(t, all...)
}

func mapWhileTruncated(t *testing.T, a, b side) {
	a.does(request{Do: "write", Path: "f", Data: make([]byte, 64<<10)})
	a.opened("f", unix.O_RDONLY)
	a.mapped("f", 128<<10, 0)
	b.opened("f", unix.O_RDWR|unix.O_APPEND)
	finish(t,
		a.again(500, request{Do: "peek", Handle: "f", Len: 32 << 10}, request{Do: "peek", Handle: "f", Off: 64 << 10,
			Len: 4096}, request{Do: "fstat", Handle: "f"}),
		b.again(100, request{Do: "pwrite", Handle: "f", Data: make([]byte, 8<<10)},
			request{Do: "ftruncate", Handle: "f", Off: 100},
			request{Do: "truncate", Path: "f", Off: 64 << 10}),
	)
}

func bothRename(t *testing.T, a, b side) {
	for _, dir := range []string{"x", "y", "x/dir"} {
		a.does(request{Do: "mkdir", Path: dir})
	}
	a.does(request{Do: "write", Path: "x/file"})
	for _, s := range []side{a, b} { // the kernel keeps the dentry of an open directory
		s.opened("x/dir", unix.O_RDONLY|unix.O_DIRECTORY)
	}
	move := func(from, to string, s side) pending {
		return s.again(30,
			request{Do: "rename", Path: from + "/file", To: to + "/file", Allow: missing},
			request{Do: "rename", Path: from + "/dir", To: to + "/dir", Allow: missing},
			request{Do: "stat", Path: to + "/file", Allow: missing},
			request{Do: "list", Path: to + "/dir", Allow: movedTwice},
		)
	}
	finish(t, move("x", "y", a), move("y", "x", b), move("x", "y", b), move("y", "x", a))
	there := 0
	for _, dir := range []string{"x", "y"} {
		if a.does(request{Do: "list", Path: dir}) == "dir file" {
			there += 2
		} else if a.does(request{Do: "list", Path: dir}) != "" {
			there++
		}
	}
	if there != 2 {
		t.Errorf("x contains %q and y contains %q, want each entry once", a.does(request{Do: "list", Path: "x"}),
			a.does(request{Do: "list", Path: "y"}))
	}
}

func runWhileReplaced(t *testing.T, a, b side) {
	program, err := os.ReadFile("/bin/true")
	if err != nil {
		t.Skip(err)
	}
	b.does(request{Do: "write", Path: "program", Data: program})
	finish(t,
		a.again(30, request{Do: "exec", Path: "program"}),
		b.again(30, request{Do: "write", Path: "new", Data: program}, request{Do: "rename", Path: "new", To: "program"}),
	)
}

func syncWhileTruncated(t *testing.T, a, b side) {
	a.opened("f", unix.O_RDWR|unix.O_CREAT)
	b.opened("f", unix.O_RDWR)
	finish(t,
		a.again(60, request{Do: "pwrite", Handle: "f", Data: make([]byte, 100_000)}, request{Do: "fsync", Handle: "f"}),
		b.again(60, request{Do: "ftruncate", Handle: "f", Off: 10}, request{Do: "fstat", Handle: "f"}),
	)
}

// Each mount may have 8 MiB of dirty data; its three writers need more.
func writeWithoutMemory(t *testing.T, a, b side) {
	var all []pending
	for k := range 3 {
		name := fmt.Sprint("f", k)
		a.opened(name, unix.O_RDWR|unix.O_CREAT)
		b.opened(name, unix.O_RDWR)
		for i, s := range []side{a, b} {
			all = append(all, s.again(8,
				request{Do: "pwrite", Handle: name, Off: int64(i) << 20, Data: make([]byte, 3<<20)},
				request{Do: "pread", Handle: name, Len: 1000},
			))
		}
	}
	finish(t, all...)
}

// While a mount is being unmounted, it still releases leases, and first writes back the data that
// others wait for.
func TestMountBeingUnmounted_GivesBackWhatOthersWaitFor(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	b := newSide(t, c)
	for range 3 {
		a := newSide(t, c, longFlush)
		data := bytes.Repeat([]byte("x"), 100_000)
		a.does(request{Do: "mkdir", Path: "dir"})
		for i := range 20 {
			a.does(request{Do: "write", Path: fmt.Sprint("dir/", i), Data: data})
		}
		reads := make([]pending, 20)
		for i := range reads {
			reads[i] = b.begin(in(b.Mount, request{Do: "read", Path: fmt.Sprint("dir/", i)}))
		}
		a.Unmount()
		for i, r := range reads {
			if got := r.ok(); got != string(data) {
				t.Errorf("file %d has %d bytes instead of its content", i, len(got))
			}
			b.does(request{Do: "unlink", Path: fmt.Sprint("dir/", i)})
		}
		b.does(request{Do: "rmdir", Path: "dir"})
	}
}

// During a READ the kernel locks its page. A write on another mount waits only briefly until the
// page is invalidated, and not until the READ ends.
func TestReadThatHangs_HoldsUpOtherMountsForAMoment(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	b := newSide(t, c)
	b.does(request{Do: "write", Path: "f", Data: bytes.Repeat([]byte("o"), 100_000)})
	b.opened("f", unix.O_RDWR)
	b.do(request{Do: "fsync", Handle: "f"})
	const hang = 8 * time.Second
	a := side{c.MountWith([]string{fmt.Sprintf("DFS_FAILPOINTS=get.before=sleep:%s@1", hang)}), newAgent(t)}
	a.opened("f", unix.O_RDONLY)
	a.mapped("f", 100_000, 0)
	stuck := a.begin(request{Do: "peek", Handle: "f", Len: 1})
	if _, ok := stuck.within(time.Second); ok {
		t.Fatal("the READ does not block")
	}
	wrote := b.begin(request{Do: "pwrite", Handle: "f", Data: []byte("n")}).end()
	if took := time.Duration(wrote.Ended - wrote.Began); wrote.Err != "" || took > hang/2 {
		t.Errorf("the other mount's write took %s: %s", took, wrote.Err)
	}
	stuck.ok()
	if got := a.does(request{Do: "pread", Handle: "f", Len: 1}); got != "n" {
		t.Errorf("read(2) returned %q, want the new content", got)
	}
}
