package raftmeta

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/state"
)

// benchNode is a single node on a real disk.
func benchNode(b *testing.B, keys *keyring.Keys) (*Node, *testSession) {
	b.Helper()
	n := openBenchNode(b, b.TempDir(), keys)
	b.Cleanup(func() {
		if err := n.Close(); err != nil {
			b.Error(err)
		}
	})
	return n, formBenchCluster(b, n)
}

func openBenchNode(b *testing.B, dir string, keys *keyring.Keys) *Node {
	b.Helper()
	_, trans := raft.NewInmemTransport("n1:1")
	n, err := Open(Config{ID: "n1", Dir: dir, Addr: "n1:1", Transport: trans, Keys: keys, SnapshotInterval: time.Hour})
	if err != nil {
		b.Fatal(err)
	}
	return n
}

func formBenchCluster(b *testing.B, n *Node) *testSession {
	b.Helper()
	if err := n.Bootstrap([]fs.NodeInfo{{ID: "n1", Addr: "n1:1", Directory: n.directory}}, testInit()); err != nil {
		b.Fatal(err)
	}
	s, err := n.OpenSession(b.Context(), fs.Mount{})
	for err != nil {
		s, err = n.OpenSession(b.Context(), fs.Mount{})
	}
	r, err := n.AllocInos(b.Context(), s, fs.InoRangeMax)
	if err != nil {
		b.Fatal(err)
	}
	return &testSession{Session: s, next: r.From}
}

// withAndWithoutKeys runs a benchmark for nodes without and with encryption.
func withAndWithoutKeys(b *testing.B, run func(*testing.B, *keyring.Keys)) {
	keys, err := keyring.Open(b.TempDir(), []keyring.Master{{1}})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("encrypted=no", func(b *testing.B) { run(b, nil) })
	b.Run("encrypted=yes", func(b *testing.B) { run(b, keys) })
}

// BenchmarkCommit measures transactions that create a file with 4 KiB of data, as an fsync of a
// small file needs them.
func BenchmarkCommit(b *testing.B) {
	for _, clients := range []int{1, 64} {
		b.Run(fmt.Sprint("clients=", clients), func(b *testing.B) {
			withAndWithoutKeys(b, func(b *testing.B, keys *keyring.Keys) {
				n, s := benchNode(b, keys)
				var seq atomic.Uint64
				data := string(make([]byte, 4096))
				b.SetParallelism(clients)
				began := cpuTime(b)
				b.ResetTimer()
				b.RunParallel(func(p *testing.PB) {
					for p.Next() {
						i := seq.Add(1)
						ino := s.next + fs.Ino(i)
						tx := &fs.Tx{ID: fs.TxID{Session: s.ID, Seq: i}, Epoch: s.Epoch, Done: 1, Replicas: 1,
							Ops: []fs.Op{&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(i), Ino: ino,
								Type: fs.TypeRegular}, write(ino, data)}}
						if r, err := n.Commit(b.Context(), tx); err != nil || r.Err != fs.CodeOK {
							b.Errorf("%+v %v", r, err)
						}
					}
				})
				b.ReportMetric(float64((cpuTime(b)-began).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		})
	}
}

// BenchmarkLargeState measures what depends on the size of the state, with 100,000 files. It
// reports CPU time, which depends less on what else the machine does.
func BenchmarkLargeState(b *testing.B) {
	const files, together = 100_000, 500
	withAndWithoutKeys(b, func(b *testing.B, keys *keyring.Keys) {
		dir := b.TempDir()
		n := openBenchNode(b, dir, keys)
		s := formBenchCluster(b, n)
		measure := func(what string, fn func()) {
			began := cpuTime(b)
			fn()
			b.ReportMetric(float64((cpuTime(b) - began).Milliseconds()), what+"-cpu-ms")
		}
		restart := func() { n = openBenchNode(b, dir, keys) }
		var inos []fs.Ino
		measure("create", func() {
			for i := range files / together {
				r, err := n.AllocInos(b.Context(), s.Session, together)
				if err != nil {
					b.Fatal(err)
				}
				s.next = r.From
				var ops []fs.Op
				for j := range together {
					inos = append(inos, s.next)
					ops = append(ops, s.create(fmt.Sprint("file-", i, "-", j)))
				}
				if r, err := n.Commit(b.Context(), s.tx(ops...)); err != nil || r.Err != fs.CodeOK {
					b.Fatalf("%+v %v", r, err)
				}
			}
		})
		measure("snapshot", func() {
			if err := n.raft.Load().Snapshot().Error(); err != nil {
				b.Fatal(err)
			}
		})
		if err := n.Close(); err != nil {
			b.Fatal(err)
		}
		measure("restart", restart)
		measure("read", func() {
			for i := range 20_000 {
				if err := n.Local(func(v state.View, _ uint64) error {
					_, err := v.Getattr(inos[i*7919%files])
					return err
				}); err != nil {
					b.Fatal(err)
				}
			}
		})
		if err := errors.Join(n.Close(), os.Remove(filepath.Join(dir, "state", "CURRENT"))); err != nil {
			b.Fatal(err)
		}
		measure("rebuild", restart)
		if err := n.Close(); err != nil {
			b.Fatal(err)
		}
	})
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkLookup(b *testing.B) {
	n, s := benchNode(b, nil)
	if _, err := n.Commit(b.Context(), s.tx(s.create("a"))); err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			if _, err := n.Lookup(b.Context(), fs.RootIno, "a"); err != nil {
				b.Error(err)
			}
		}
	})
}
