package coherence

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/tier"
)

// These tests check for distributed deadlocks. Two mounts use the same inodes at the same time,
// while their kernels hold locks. All calls must end by themselves. A deadlock would end only when
// a mount loses its session, so the tests also check that neither mount has lost its own.

// finish waits for all calls and logs how long the longest took.
func finish(t *testing.T, all ...agent.Pending) {
	t.Helper()
	text := "longest calls:"
	for _, p := range all {
		text += " " + p.OK()
	}
	t.Log(text)
}

// circles are pairs of workloads that two mounts run at the same time.
var circles = []struct {
	name string
	run  func(t *testing.T, a, b agent.Side)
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
	a, b := agent.NewSide(t, c, "--dirty-max=8MiB"), agent.NewSide(t, c, "--dirty-max=8MiB")
	for i, circle := range circles {
		dir := fmt.Sprintf("d%d", i)
		a.Does(agent.Request{Do: "mkdir", Path: dir})
		t.Run(circle.name, func(t *testing.T) {
			sub := func(s agent.Side) agent.Side {
				m := *s.Mount
				m.Dir = s.Path(dir)
				return agent.Side{Mount: &m, Agent: agent.Start(t)}
			}
			circle.run(t, sub(a), sub(b))
		})
	}
	for _, s := range []agent.Side{a, b} {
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
func bothCreate(t *testing.T, a, b agent.Side) {
	work := func(s agent.Side, own, other string) agent.Pending {
		return s.Again(60,
			agent.Request{Do: "create", Path: "common%d", Allow: exists},
			agent.Request{Do: "create", Path: own + "%d"},
			agent.Request{Do: "stat", Path: other + "%d", Allow: missing},
			agent.Request{Do: "list", Path: "."},
			agent.Request{Do: "unlink", Path: own + "%d"},
		)
	}
	finish(t, work(a, "a", "b"), work(b, "b", "a"))
}

func bothWrite(t *testing.T, a, b agent.Side) {
	a.Does(agent.Request{Do: "write", Path: "f", Data: make([]byte, 300_000)})
	var all []agent.Pending
	for _, s := range []agent.Side{a, b} {
		s.Opened("f", unix.O_RDWR)
		for k := range 2 {
			data := bytes.Repeat([]byte{byte('a' + k)}, 100_000)
			all = append(all, s.Again(50,
				agent.Request{Do: "pwrite", Handle: "f", Off: int64(k) * 50_000, Data: data},
				agent.Request{Do: "pread", Handle: "f", Len: 1000},
				agent.Request{Do: "fsync", Handle: "f"},
			))
		}
	}
	finish(t, all...)
}

// During a READ the kernel locks pages. Invalidating these pages has to wait for the locks.
func readWhileWritten(t *testing.T, a, b agent.Side) {
	const size = 1 << 20
	a.Does(agent.Request{Do: "write", Path: "f", Data: make([]byte, size)})
	a.Opened("f", unix.O_RDONLY)
	a.Mapped("f", size, 0)
	b.Opened("f", unix.O_WRONLY)
	finish(t,
		a.Again(100, agent.Request{Do: "peek", Handle: "f", Len: size}, agent.Request{Do: "peek", Handle: "f", Off: size / 2, Len: 1}),
		a.Again(100, agent.Request{Do: "pread", Handle: "f", Len: size}, agent.Request{Do: "read", Path: "f"}),
		b.Again(200, agent.Request{Do: "pwrite", Handle: "f", Data: []byte("x"), Off: 70_000},
			agent.Request{Do: "pwrite", Handle: "f", Data: []byte("y")}),
	)
}

// During SETATTR the kernel does not write back pages of the mapping. Invalidating these pages
// waits for the write-back.
func bothTruncateMapped(t *testing.T, a, b agent.Side) {
	a.Does(agent.Request{Do: "write", Path: "f", Data: make([]byte, 64<<10)})
	var all []agent.Pending
	for _, s := range []agent.Side{a, b} {
		s.Opened("f", unix.O_RDWR)
		s.Mapped("f", 64<<10, 1)
		all = append(all, s.Again(5,
			agent.Request{Do: "poke", Handle: "f", Data: []byte("x")},
			agent.Request{Do: "poke", Handle: "f", Data: []byte("x"), Off: 40 << 10},
			agent.Request{Do: "ftruncate", Handle: "f", Off: 4096},
			agent.Request{Do: "ftruncate", Handle: "f", Off: 64 << 10},
			agent.Request{Do: "msync", Handle: "f"},
		))
	}
	finish(t, all...)
}

func mapWhileTruncated(t *testing.T, a, b agent.Side) {
	a.Does(agent.Request{Do: "write", Path: "f", Data: make([]byte, 64<<10)})
	a.Opened("f", unix.O_RDONLY)
	a.Mapped("f", 128<<10, 0)
	b.Opened("f", unix.O_RDWR|unix.O_APPEND)
	finish(t,
		a.Again(500, agent.Request{Do: "peek", Handle: "f", Len: 32 << 10}, agent.Request{Do: "peek", Handle: "f", Off: 64 << 10,
			Len: 4096}, agent.Request{Do: "fstat", Handle: "f"}),
		b.Again(100, agent.Request{Do: "pwrite", Handle: "f", Data: make([]byte, 8<<10)},
			agent.Request{Do: "ftruncate", Handle: "f", Off: 100},
			agent.Request{Do: "truncate", Path: "f", Off: 64 << 10}),
	)
}

func bothRename(t *testing.T, a, b agent.Side) {
	for _, dir := range []string{"x", "y", "x/dir"} {
		a.Does(agent.Request{Do: "mkdir", Path: dir})
	}
	a.Does(agent.Request{Do: "write", Path: "x/file"})
	for _, s := range []agent.Side{a, b} { // the kernel keeps the dentry of an open directory
		s.Opened("x/dir", unix.O_RDONLY|unix.O_DIRECTORY)
	}
	move := func(from, to string, s agent.Side) agent.Pending {
		return s.Again(30,
			agent.Request{Do: "rename", Path: from + "/file", To: to + "/file", Allow: missing},
			agent.Request{Do: "rename", Path: from + "/dir", To: to + "/dir", Allow: missing},
			agent.Request{Do: "stat", Path: to + "/file", Allow: missing},
			agent.Request{Do: "list", Path: to + "/dir", Allow: movedTwice},
		)
	}
	finish(t, move("x", "y", a), move("y", "x", b), move("x", "y", b), move("y", "x", a))
	there := 0
	for _, dir := range []string{"x", "y"} {
		if a.Does(agent.Request{Do: "list", Path: dir}) == "dir file" {
			there += 2
		} else if a.Does(agent.Request{Do: "list", Path: dir}) != "" {
			there++
		}
	}
	if there != 2 {
		t.Errorf("x contains %q and y contains %q, want each entry once", a.Does(agent.Request{Do: "list", Path: "x"}),
			a.Does(agent.Request{Do: "list", Path: "y"}))
	}
}

func runWhileReplaced(t *testing.T, a, b agent.Side) {
	program, err := os.ReadFile("/bin/true")
	if err != nil {
		t.Skip(err)
	}
	b.Does(agent.Request{Do: "write", Path: "program", Data: program})
	finish(t,
		a.Again(30, agent.Request{Do: "exec", Path: "program"}),
		b.Again(30, agent.Request{Do: "write", Path: "new", Data: program}, agent.Request{Do: "rename", Path: "new", To: "program"}),
	)
}

func syncWhileTruncated(t *testing.T, a, b agent.Side) {
	a.Opened("f", unix.O_RDWR|unix.O_CREAT)
	b.Opened("f", unix.O_RDWR)
	finish(t,
		a.Again(60, agent.Request{Do: "pwrite", Handle: "f", Data: make([]byte, 100_000)}, agent.Request{Do: "fsync", Handle: "f"}),
		b.Again(60, agent.Request{Do: "ftruncate", Handle: "f", Off: 10}, agent.Request{Do: "fstat", Handle: "f"}),
	)
}

// Each mount may have 8 MiB of dirty data; its three writers need more.
func writeWithoutMemory(t *testing.T, a, b agent.Side) {
	var all []agent.Pending
	for k := range 3 {
		name := fmt.Sprint("f", k)
		a.Opened(name, unix.O_RDWR|unix.O_CREAT)
		b.Opened(name, unix.O_RDWR)
		for i, s := range []agent.Side{a, b} {
			all = append(all, s.Again(8,
				agent.Request{Do: "pwrite", Handle: name, Off: int64(i) << 20, Data: make([]byte, 3<<20)},
				agent.Request{Do: "pread", Handle: name, Len: 1000},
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
	b := agent.NewSide(t, c)
	for range 3 {
		a := agent.NewSide(t, c, rig.LongFlush)
		data := bytes.Repeat([]byte("x"), 100_000)
		a.Does(agent.Request{Do: "mkdir", Path: "dir"})
		for i := range 20 {
			a.Does(agent.Request{Do: "write", Path: fmt.Sprint("dir/", i), Data: data})
		}
		reads := make([]agent.Pending, 20)
		for i := range reads {
			reads[i] = b.Begin(agent.In(b.Mount, agent.Request{Do: "read", Path: fmt.Sprint("dir/", i)}))
		}
		a.Unmount()
		for i, r := range reads {
			if got := r.OK(); got != string(data) {
				t.Errorf("file %d has %d bytes instead of its content", i, len(got))
			}
			b.Does(agent.Request{Do: "unlink", Path: fmt.Sprint("dir/", i)})
		}
		b.Does(agent.Request{Do: "rmdir", Path: "dir"})
	}
}

// During a READ the kernel locks its page. A write on another mount waits only briefly until the
// page is invalidated, and not until the READ ends.
func TestReadThatHangs_HoldsUpOtherMountsForAMoment(t *testing.T) {
	tier.Timing.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	b := agent.NewSide(t, c)
	b.Does(agent.Request{Do: "write", Path: "f", Data: bytes.Repeat([]byte("o"), 100_000)})
	b.Opened("f", unix.O_RDWR)
	b.Do(agent.Request{Do: "fsync", Handle: "f"})
	const hang = 8 * time.Second
	a := agent.Side{Mount: c.MountWith([]string{fmt.Sprintf("DFS_FAILPOINTS=get.before=sleep:%s@1", hang)}), Agent: agent.Start(t)}
	a.Opened("f", unix.O_RDONLY)
	a.Mapped("f", 100_000, 0)
	stuck := a.Begin(agent.Request{Do: "peek", Handle: "f", Len: 1})
	if _, ok := stuck.Within(time.Second); ok {
		t.Fatal("the READ does not block")
	}
	wrote := b.Begin(agent.Request{Do: "pwrite", Handle: "f", Data: []byte("n")}).End()
	if took := time.Duration(wrote.Ended - wrote.Began); wrote.Err != "" || took > hang/2 {
		t.Errorf("the other mount's write took %s: %s", took, wrote.Err)
	}
	stuck.OK()
	if got := a.Does(agent.Request{Do: "pread", Handle: "f", Len: 1}); got != "n" {
		t.Errorf("read(2) returned %q, want the new content", got)
	}
}
