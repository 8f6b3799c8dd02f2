// Package costs guards the part of a mount's speed that needs no clock. It runs fixed workloads in fake
// time, on the real leader and state machine in memory, and counts what they use. FUSE, gRPC, Raft and
// Badger are not included; "make bench-compare" measures these, too.
package costs

import (
	"context"
	"log/slog"
	"math"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/compact"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// cost is what a workload uses.
type cost struct {
	calls       int64 // to the leader, without keepalives
	entries     int64 // transactions in the log
	logBytes    int64 // of these transactions
	allocations int64 // by mounts, leader and storage node
	heapBytes   int64 // of these allocations
}

// A count may differ from the expected one by this share, because goroutines decide where batches end.
const margin = 0.1

func TestWorkloads_CostWhatTheyDid(t *testing.T) {
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := measure(t, w)
				for what, n := range map[string][2]int64{
					"calls": {got.calls, w.want.calls}, "log entries": {got.entries, w.want.entries},
					"bytes in the log": {got.logBytes, w.want.logBytes},
					"allocations":      {got.allocations, w.want.allocations}, "allocated bytes": {got.heapBytes, w.want.heapBytes},
				} {
					if math.Abs(float64(n[0]-n[1])) > math.Ceil(margin*float64(n[1])) {
						t.Errorf("%d %s for %d operations instead of %d; if that is intended, change the workload's cost",
							n[0], what, operations, n[1])
					}
				}
			})
		})
	}
}

// measure includes the work that follows in the background.
func measure(t *testing.T, w workload) cost {
	backlog := compact.NewBacklog()
	meta := must.Get(memleader.New(memleader.Config{Trash: true, ReapDelay: time.Second, Backlog: backlog}))
	t.Cleanup(meta.Close)
	store := memstore.New(memstore.Config{Node: "n1"})
	run := func(work func(context.Context, *vfs.FS)) cost {
		c := &counter{}
		c.Meta = meta.Mount(c.countCall)
		began := time.Now()
		f := must.Get(vfs.New(t.Context(), vfs.Config{Logger: slog.New(slog.DiscardHandler),
			Boottime: func() time.Duration { return time.Hour + time.Since(began) }}, c, store))
		t.Cleanup(func() { must.Do(f.Close(context.Background())) })
		time.Sleep(time.Second) // the first keepalive allows leases
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go backlog.Run(ctx, compact.Config{Meta: localMeta{meta}, Logger: slog.Default(),
			Files: func(context.Context) (compact.Files, error) { return f, nil }}) // so its moves count
		c.calls.Store(0)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		work(t.Context(), f)
		must.Do(f.Sync(t.Context()))
		time.Sleep(10 * time.Second)
		runtime.ReadMemStats(&after)
		return cost{c.calls.Load(), c.entries.Load(), c.logBytes.Load(),
			int64(after.Mallocs - before.Mallocs), int64(after.TotalAlloc - before.TotalAlloc)}
	}
	if w.prepare != nil {
		run(w.prepare)
	}
	return run(w.work)
}

// localMeta is the metadata as the leader's node reads it.
type localMeta struct{ *memleader.Cluster }

func (localMeta) Leader() (uint64, bool) { return 1, true }

func (m localMeta) Local(fn func(state.View, uint64) error) (err error) {
	m.View(func(v state.View) { err = fn(v, 0) })
	return err
}

// counter is the connection of one mount to the leader.
type counter struct {
	fs.Meta
	calls, entries, logBytes atomic.Int64
}

func (c *counter) countCall(name string) error {
	if name != "beat" && !strings.HasSuffix(name, ".answer") {
		c.calls.Add(1)
	}
	return nil
}

func (c *counter) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	c.entries.Add(1)
	c.logBytes.Add(int64(len(command.Encode(&command.Tx{Tx: *tx}))))
	return c.Meta.Commit(ctx, tx)
}
