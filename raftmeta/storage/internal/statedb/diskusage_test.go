package statedb

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

var (
	usageFiles  = flag.Int("files", 100_000, "how many files BenchmarkDiskUsage counts")
	usagePerDir = flag.Int("files-per-dir", 20, "how many of them are in one directory")
	usageTurns  = flag.Bool("in-turns", false, "create one file in each directory, then the next: the worst order")
)

// usageState fills a StateDB with the state machine.
type usageState struct {
	b       *testing.B
	db      *StateDB
	index   uint64
	session fs.Session
	inos    fs.InoRange
	ops     []fs.Op
}

func (s *usageState) apply(cmd command.Command) state.Reply {
	view, err := s.db.Read()
	if err != nil {
		s.b.Fatal(err)
	}
	defer view.Close()
	s.index++
	changes := state.NewOverlay(view.Reader())
	reply, err := state.Apply(changes, s.index, cmd)
	if reply.Tx != nil && reply.Err == fs.CodeOK {
		reply.Err = reply.Tx.Err
	}
	if err = errors.Join(err, s.db.Write(changes, Position{Index: s.index, Term: 1}, nil)); err != nil || reply.Err != fs.CodeOK {
		s.b.Fatalf("%T: %v, code %v", cmd, err, reply.Err)
	}
	return reply
}

// do adds operations to the next transaction.
func (s *usageState) do(ops ...fs.Op) {
	if s.ops = append(s.ops, ops...); len(s.ops) >= 2000 {
		s.commit()
	}
}

func (s *usageState) commit() {
	if len(s.ops) > 0 {
		id := fs.TxID{Session: s.session.ID, Seq: s.index}
		s.apply(&command.Tx{Tx: fs.Tx{ID: id, Epoch: s.session.Epoch, Done: id.Seq, Ops: s.ops, Replicas: 1}})
	}
	s.ops = nil
}

func (s *usageState) create(typ fs.FileType, parent fs.Ino, n int) fs.Ino {
	if s.inos.N == 0 {
		s.inos = s.apply(&command.AllocInos{Session: s.session.ID, Epoch: s.session.Epoch, N: 4096}).Inos
	}
	ino := s.inos.From
	s.inos.From++
	s.inos.N--
	s.do(&fs.Create{Parent: parent, Name: fmt.Sprintf("name-%d.txt", n), Ino: ino, Type: typ, Mode: 0o755, UID: uint32(n % 50)})
	return ino
}

func (s *usageState) write(ino fs.Ino) {
	s.do(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 8, Data: []byte("contents")}}})
}

// fill makes a tree in which a directory has ten subdirectories. It returns the last directory.
// Afterwards it makes 24 snapshots, and overwrites one file in a hundred between them.
func (s *usageState) fill(files, perDir int, inTurns bool) fs.Ino {
	s.apply(&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, InlineMax: 16, SessionTimeout: 500,
		Founders: []fs.NodeInfo{{ID: "n1"}}})
	s.apply(&command.RaiseLevel{Level: state.NewestLevel})
	s.session = s.apply(&command.OpenSession{}).Session
	dirs, changed := []fs.Ino{fs.RootIno}, []fs.Ino{}
	for n := range files {
		d := n / perDir
		if inTurns {
			d = n % ((files + perDir - 1) / perDir)
		}
		if d == len(dirs) {
			dirs = append(dirs, s.create(fs.TypeDir, dirs[(d-1)/10], files+d))
		}
		ino := s.create(fs.TypeRegular, dirs[d], n)
		if s.write(ino); n%100 == 0 {
			changed = append(changed, ino)
		}
	}
	for part := range slices.Chunk(changed, (len(changed)+23)/24) {
		s.commit()
		s.apply(&command.CreateSnapshot{Name: fmt.Sprint(s.index)})
		for _, ino := range part {
			s.write(ino)
		}
	}
	s.commit()
	return dirs[len(dirs)-1]
}

func processCPU(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkDiskUsage measures what a node does for "dfs du"; see docs/dev/measurements.md.
func BenchmarkDiskUsage(b *testing.B) {
	config := dbConfig(func(error) {})
	config.MemtableBytes = 64 << 20
	db, _, err := Open(b.TempDir(), config, 0)
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	leaf := (&usageState{b: b, db: db}).fill(*usageFiles, *usagePerDir, *usageTurns)
	for _, x := range []struct {
		name string
		r    fs.DiskUsageRequest
	}{
		{"all", fs.DiskUsageRequest{}},
		{"by-user", fs.DiskUsageRequest{ByUser: true}},
		{"as-user", fs.DiskUsageRequest{User: &fs.UsageUser{UID: 1000}}},
		{"deepest", fs.DiskUsageRequest{Depth: fs.UsageDepthMax}},
		{"oldest-snapshot", fs.DiskUsageRequest{Dir: fs.RootIno.In(1)}},
		{"small-directory", fs.DiskUsageRequest{Dir: leaf}},
	} {
		x.r.Depth, x.r.Limit, x.r.Retained = max(x.r.Depth, 1), 20, true
		b.Run(x.name, func(b *testing.B) { measureUsage(b, db, &x.r, x.r.Dir != leaf) })
	}
}

// measureUsage also reports the CPU time of the process, and how far its heap has grown.
func measureUsage(b *testing.B, db *StateDB, r *fs.DiskUsageRequest, whole bool) {
	view, err := db.Read()
	if err != nil {
		b.Fatal(err)
	}
	defer view.Close()
	var before, now runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	peak, cpu := before.HeapAlloc, processCPU(b)
	for b.Loop() {
		sampled := 0
		u, err := view.DiskUsage(r, fs.Scope{}, func(records int) error {
			if records-sampled > 50_000 {
				runtime.ReadMemStats(&now)
				peak, sampled = max(peak, now.HeapAlloc), records
			}
			return nil
		})
		if err != nil || whole && u.Top.Files != uint64(*usageFiles) {
			b.Fatalf("%+v, %v", u, err)
		}
	}
	b.ReportMetric((processCPU(b)-cpu).Seconds()/float64(b.N), "cpu-s/op")
	b.ReportMetric(float64(peak-before.HeapAlloc)/(1<<20), "heap-MiB")
}
