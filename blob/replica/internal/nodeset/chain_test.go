package nodeset

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/tier"
)

func TestChain_SendsTheBlobOnceAndTakesAboutOneTransfer(t *testing.T) {
	simulateNetwork(t, 5, func(w *network) {
		x := w.writer(1)
		var reported atomic.Int64
		voters, took := x.stage(blob.WithProgress(w.t.Context(), func(n int) { reported.Add(int64(n)) }))
		if voters != "abc" || took > transfer*3/2 {
			t.Errorf("%s after %v; one transfer takes %v", voters, took, transfer)
		}
		for id, want := range map[fs.NodeID]int{x.id: 1, "a": 1, "b": 1, "c": 0} {
			if got := w.copiesSent(id); got != want {
				t.Errorf("%s has sent %d copies, want %d", id, got, want)
			}
		}
		if n := reported.Load(); n > 3*blobBytes || n < 3*blobBytes-blob.ChunkSize {
			t.Errorf("the progress adds up to %d bytes, want three copies of %d", n, blobBytes)
		}
	})
}

// moment is what a failed node may cost: three hedge delays of a Set that has measured nothing yet.
const moment = 3 * stageHedgeDelayMax

func TestChain_SurvivesEachFailureOfEachNodeAtEachStep(t *testing.T) {
	tier.Slow.Test(t)
	isNode := func(id fs.NodeID) bool { return len(id) == 1 }
	everybody := func(fs.NodeID) bool { return true }
	failures := map[string]func(*network, fs.NodeID) error{
		"killed":         func(w *network, id fs.NodeID) error { w.kill(id); return errLost },
		"stopped":        func(w *network, id fs.NodeID) error { w.sever(id, everybody); <-w.over; return errLost },
		"cut off":        func(w *network, id fs.NodeID) error { w.sever(id, everybody); return nil },
		"cut from nodes": func(w *network, id fs.NodeID) error { w.sever(id, isNode); return nil },
		"failing":        func(*network, fs.NodeID) error { return errLost },
	}
	for name, fail := range failures {
		sizes := []int{4}
		if name == "stopped" || name == "cut from nodes" {
			sizes = []int{3, 4} // also without a substitute
		}
		for _, step := range []string{"chain.accept", "chain.receive", "chain.forward", "chain.store", "chain.vote"} {
			for _, victim := range []fs.NodeID{"a", "b", "c"} {
				if victim == "c" && step == "chain.forward" {
					continue
				}
				for _, nodes := range sizes {
					t.Run(fmt.Sprintf("%s %s at %s of %d", victim, name, step, nodes), func(t *testing.T) {
						simulateNetwork(t, nodes, func(w *network) {
							checkFailure(w, victim, step, func() error { return fail(w, victim) })
						})
					})
				}
			}
		}
	}
}

// checkFailure stages a blob while the victim fails at a step. The other nodes must make up for it.
func checkFailure(w *network, victim fs.NodeID, step string, fail func() error) {
	var reached atomic.Bool
	w.machines[victim].faults = func(at string) error {
		if at != step {
			return nil
		}
		reached.Store(true)
		return fail()
	}
	voters, took := w.writer(1).stage(w.t.Context())
	others := strings.ReplaceAll(voters, string(victim), "")
	if len(voters) < 3 && len(others) < len(w.nodes)-1 || took > moment || !reached.Load() {
		w.t.Errorf("votes of %q after %v; step reached: %v", voters, took, reached.Load())
	}
}

func TestChain_DoesNotBlameTheNodesBehindOneThatHangs(t *testing.T) {
	simulateNetwork(t, 5, func(w *network) {
		w.machines["a"].faults = func(step string) error {
			if step == "chain.receive" {
				<-w.over
			}
			return nil
		}
		x := w.writer(1)
		if voters, _ := x.stage(w.t.Context()); voters != "bcd" {
			t.Errorf("votes of %q", voters)
		}
		for _, n := range w.nodes {
			if healthy := x.pool.IsHealthy(n.ID); healthy != (n.ID != "a") {
				t.Errorf("%s counts as healthy: %v", n.ID, healthy)
			}
		}
	})
}

func TestChain_GoesAroundASlowNode(t *testing.T) {
	for slow, want := range map[fs.NodeID]string{"a": "bcd", "b": "acd", "c": "abd"} {
		simulateNetwork(t, 4, func(w *network) {
			w.machines[slow].rate = blobBytes / 20
			if voters, took := w.writer(1).stage(w.t.Context()); voters != want || took > moment {
				t.Errorf("%s is slow: votes of %q after %v", slow, voters, took)
			}
		})
	}
}

func TestChain_GoesAroundAnOlderNode(t *testing.T) {
	for _, older := range []fs.NodeID{"a", "b", "c"} {
		simulateNetwork(t, 4, func(w *network) {
			w.machines[older].isOlder = true
			x := w.writer(1)
			voters, took := x.stage(w.t.Context())
			if sent := w.copiesSent(x.id); voters != "abc" || took > 3*transfer || sent != 2 {
				t.Errorf("%s is older: votes of %q after %v and %d copies", older, voters, took, sent)
			}
		})
	}
}

// The first blob cannot tell a slow writer from a slow node, so it may leave several times.
func TestChain_OverASlowLinkSendsOnceAndDoesNotTimeOut(t *testing.T) {
	simulateNetwork(t, 5, func(w *network) {
		x := w.writer(1)
		x.rate = blobBytes / 4
		x.pool.StageTimeout = 3 * time.Second
		x.stage(w.t.Context())
		before := w.copiesSent(x.id)
		if voters, _ := x.stage(w.t.Context()); len(voters) != 3 || w.copiesSent(x.id) != before+1 {
			t.Errorf("votes of %q after %d copies", voters, w.copiesSent(x.id)-before)
		}
	})
}

func TestChain_IsNotOverdueBecauseALocalNodeIsFaster(t *testing.T) {
	simulateNetwork(t, 5, func(w *network) {
		x, local := w.writer(1), w.machines["a"].store
		x.pool.IsLocal = func(n fs.NodeInfo) bool { return n.ID == "a" }
		x.pool.stores["a"] = opened{"a", local}
		x.rate = blobBytes / 4
		x.pool.uploads.observe(time.Minute)
		if voters, _ := x.stage(w.t.Context()); voters != "abc" || w.copiesSent(x.id) != 1 {
			t.Errorf("votes of %q after %d copies", voters, w.copiesSent(x.id))
		}
	})
}

func TestStage_OnOneMachineMakesNoChain(t *testing.T) {
	simulateNetwork(t, 3, func(w *network) {
		x := w.writer(1)
		x.pool.IsLocal = func(fs.NodeInfo) bool { return true }
		if voters, _ := x.stage(w.t.Context()); voters != "abc" || w.copiesSent(x.id) != 3 {
			t.Errorf("votes of %q after %d copies", voters, w.copiesSent(x.id))
		}
	})
}

// A node that held memory for a blob while its source waited for memory could be part of a deadlock.
func TestChain_AsksANodeOnlyAfterItsSourceHasAccepted(t *testing.T) {
	simulateNetwork(t, 3, func(w *network) {
		var accepted atomic.Int32
		for i, n := range w.nodes {
			w.machines[n.ID].faults = func(step string) error {
				if step == "chain.accept" {
					if accepted.Load() != int32(i) {
						t.Errorf("%s was asked when %d nodes had accepted", n.ID, accepted.Load())
					}
					time.Sleep(10 * time.Millisecond)
					accepted.Add(1)
				}
				return nil
			}
		}
		w.writer(1).stage(w.t.Context())
	})
}

func TestUploads_TakeTurnsButNotBehindANodeThatHangs(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		simulateNetwork(t, 3, func(w *network) {
			var hung atomic.Bool
			w.machines["a"].faults = func(step string) error {
				if hangs && hung.CompareAndSwap(false, true) {
					<-w.over
				}
				return nil
			}
			x := w.writer(1)
			took := make([]time.Duration, 3)
			var writing sync.WaitGroup
			for i := range took {
				writing.Go(func() { _, took[i] = x.stage(w.t.Context()) })
				synctest.Wait()
			}
			writing.Wait()
			if !hangs && took[0] > took[2]-transfer || took[2] > stageHedgeDelayMax/2 {
				t.Errorf("a node hangs: %v; the blobs took %v", hangs, took)
			}
		})
	}
}

func TestWriters_WithTheSameOrderTakeDifferentNodes(t *testing.T) {
	simulateNetwork(t, 9, func(w *network) {
		writers := []*writer{w.writer(1), w.writer(2), w.writer(3)}
		for round := range 3 {
			voters := make([]string, len(writers))
			var writing sync.WaitGroup
			for i, x := range writers {
				writing.Go(func() { voters[i], _ = x.stage(w.t.Context()) })
				time.Sleep(time.Millisecond)
			}
			writing.Wait()
			if slices.Sort(voters); strings.Join(voters, " ") != "abc def ghi" {
				t.Errorf("round %d: %q", round, voters)
			}
		}
	})
}

func TestChain_WaitsLongerForANodeThatOthersWriteTo(t *testing.T) {
	simulateNetwork(t, 3, func(w *network) {
		w.writer(1).stage(w.t.Context())
		w.mu.Lock()
		w.machines["c"].rate = blobBytes / 3
		w.mu.Unlock()
		if voters, took := w.writer(2).stage(w.t.Context()); voters != "abc" {
			t.Errorf("votes of %q after %v", voters, took)
		}
	})
}

func TestWriter_LeavesABusyNodeOnlyForOneInTheSameZone(t *testing.T) {
	simulateNetwork(t, 6, func(w *network) {
		for i, zone := range "123113" {
			w.nodes[i].Zone = string(zone)
		}
		first, second := w.writer(1), w.writer(2)
		first.stage(w.t.Context())
		if voters, _ := second.stage(w.t.Context()); voters != "bdf" {
			t.Errorf("just after another writer: votes of %q", voters)
		}
		time.Sleep(time.Second)
		if voters, _ := second.stage(w.t.Context()); voters != "abc" {
			t.Errorf("alone: votes of %q", voters)
		}
	})
}
