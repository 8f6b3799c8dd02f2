// Package costs guards the part of a mount's speed that needs no clock. It runs fixed workloads in fake
// time, on the real leader and state machine in memory, and counts what they use. FUSE, gRPC, Raft and
// Badger are not included; "make bench-compare" measures these, too.
package costs

import (
	"context"
	"expvar"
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
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// cost is what a workload uses, in the order of counts.
type cost [len(counts)]int64

// A count may differ from the expected one by a share of it, plus a fixed slack. The slack is for
// background work, whose order the scheduler decides.
var counts = [...]struct {
	name         string
	share, slack float64
}{
	{"calls to the leader", 0.01, 2}, // without keepalives
	{"calls to storage nodes", 0.01, 1},
	{"log entries", 0.01, 1}, // also the leader's own
	{"log bytes", 0.01, 100},
	{"keys read", 0.01, 100}, // by the leader and the state machine
	{"keys written", 0.01, 20},
	{"allocations", 0.015, 1200}, // by mounts, leader and storage node
	{"allocated bytes", 0.03, 0},
}

func TestWorkloads_CostWhatTheyDid(t *testing.T) {
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for i, got := range measure(t, w) {
					count, want := counts[i], w.want[i]
					t.Logf("%d %s", got, count.name)
					if math.Abs(float64(got-want)) > count.share*float64(want)+count.slack {
						t.Errorf("%d %s for %d operations instead of %d; if that is intended, change the workload's cost",
							got, count.name, operations, want)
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
	var c counter
	store := memstore.New(memstore.Config{Node: "n1", Faults: c.countStorageCall})
	run := func(work func(context.Context, *vfs.FS)) cost {
		began := time.Now()
		f := must.Get(vfs.New(t.Context(), vfs.Config{Logger: slog.New(slog.DiscardHandler),
			Boottime: func() time.Duration { return time.Hour + time.Since(began) }}, meta.Mount(c.countLeaderCall), store))
		t.Cleanup(func() { must.Do(f.Close(context.Background())) })
		time.Sleep(time.Second) // the first keepalive allows leases
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go backlog.Run(ctx, compact.Config{Meta: localMeta{meta}, Logger: slog.Default(),
			Files: func(context.Context) (compact.Files, error) { return f, nil }}) // so its moves count
		before := c.since(cost{})
		work(t.Context(), f)
		must.Do(f.Sync(t.Context()))
		time.Sleep(10 * time.Second)
		return c.since(before)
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

// counter counts the calls of mounts.
type counter struct{ leaderCalls, storageCalls atomic.Int64 }

func (c *counter) countLeaderCall(name string) error {
	if name != "beat" && !strings.HasSuffix(name, ".answer") {
		c.leaderCalls.Add(1)
	}
	return nil
}

func (c *counter) countStorageCall(name string) error {
	if strings.HasSuffix(name, ".before") {
		c.storageCalls.Add(1)
	}
	return nil
}

// since returns what has been used after an earlier reading.
func (c *counter) since(earlier cost) cost {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	leader := func(name string) int64 { return expvar.Get("memleader." + name).(*expvar.Int).Value() }
	used := cost{c.leaderCalls.Load(), c.storageCalls.Load(), leader("logEntries"), leader("logBytes"),
		leader("keysRead"), leader("keysWritten"), int64(heap.Mallocs), int64(heap.TotalAlloc)}
	for i := range used {
		used[i] -= earlier[i]
	}
	return used
}
