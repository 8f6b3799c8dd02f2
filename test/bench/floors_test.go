package bench

import (
	"crypto/rand"
	"fmt"
	"io"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"dfs/fs"
	"dfs/test/must"
)

// BenchmarkFloors does the work of two workloads with the libraries alone, all in one process.
func BenchmarkFloors(b *testing.B) {
	b.Run("large write", badgerAlone)
	b.Run("appends with fsync", raftAlone)
}

// badgerAlone stores 256 MiB in each of three databases, with a sync for each blob.
func badgerAlone(b *testing.B) {
	var stores [3]*badger.DB
	for i := range stores {
		db, err := badger.Open(badger.DefaultOptions(b.TempDir()).WithSyncWrites(true).WithValueLogFileSize(64 << 20).
			WithNumCompactors(0).WithLogger(nil))
		closeAtEnd(b, db, err)
		stores[i] = db
	}
	value := make([]byte, fs.BlobMax)
	rand.Read(value)
	loopWithProcessorTime(b, func() {
		var writers sync.WaitGroup
		for _, db := range stores {
			writers.Go(func() {
				for range 256 << 20 / len(value) {
					if err := db.Update(func(txn *badger.Txn) error { return txn.Set([]byte(rand.Text()), value) }); err != nil {
						b.Error(err)
					}
				}
			})
		}
		writers.Wait()
	})
}

// raftAlone commits 1,000 entries of 4 KiB on three voters, one after the other.
func raftAlone(b *testing.B) {
	var voters []*raft.Raft
	var members raft.Configuration
	for i := range 3 {
		r, server := startVoter(b, raft.ServerID(fmt.Sprint(i)))
		voters, members.Servers = append(voters, r), append(members.Servers, server)
	}
	leader := voters[0] // only it knows the members, and so can stand for election
	if err := leader.BootstrapCluster(members).Error(); err != nil {
		b.Fatal(err)
	}
	must.Eventually(b, time.Minute, func() error { return leader.Barrier(0).Error() })
	entry := make([]byte, 4<<10)
	loopWithProcessorTime(b, func() {
		for range 1000 {
			if err := leader.Apply(entry, 0).Error(); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func startVoter(b *testing.B, id raft.ServerID) (*raft.Raft, raft.Server) {
	log, err := wal.Open(b.TempDir())
	closeAtEnd(b, log, err)
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 2, time.Minute, io.Discard)
	closeAtEnd(b, transport, err)
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = id, io.Discard
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, log, log, raft.NewDiscardSnapshotStore(), transport)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = r.Shutdown().Error() }) // it is always nil
	return r, raft.Server{ID: id, Address: transport.LocalAddr()}
}

// closeAtEnd takes the results of a function that opens something.
func closeAtEnd(b *testing.B, c io.Closer, err error) {
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() }) // the data is thrown away
}

func loopWithProcessorTime(b *testing.B, work func()) {
	used := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for bad arguments
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	for b.Loop() {
		work()
	}
	b.ReportMetric((used()-before).Seconds()/float64(b.N), "processor-s/op")
}
