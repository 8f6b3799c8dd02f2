package replica

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/tier"
)

// fleet is a world in fake time, in which a task takes a second. It watches the tasks and the log.
type fleet struct {
	*world
	t *testing.T

	counts         sync.Mutex
	sent, received map[fs.NodeID]int
	copied         []fs.BlobID // in the order of their tasks
	workers        []fs.NodeID // the node that has got each task
	cutOff         fs.NodeID   // reaches no other node
	onTask         func()      // may be nil
}

// newFleet returns nodes in some zones. The first node leads.
func newFleet(t *testing.T, nodes, zones int) *fleet {
	ids := make([]fs.NodeID, nodes)
	for i := range ids {
		ids[i] = fs.NodeID(fmt.Sprint("n", i))
	}
	f := &fleet{world: newWorld(t, ids...), t: t, sent: map[fs.NodeID]int{}, received: map[fs.NodeID]int{}}
	t.Cleanup(f.close)
	f.decide(&command.RaiseLevel{Level: state.NewestLevel})
	for i, id := range ids {
		f.nodes[id].zone = fmt.Sprint(i % zones)
	}
	f.keeper().env.RepairParallel = 4
	f.keeper().env.Node = "planner" // so that the tasks of the leader are watched, too
	f.nodes[f.leader].pool.Open = func(n fs.NodeInfo) (blob.Store, error) { return watched{&remote{f.nodes[n.ID]}, f}, nil }
	f.proposed = f.checkChange
	return f
}

func (f *fleet) keeper() *Keeper { return f.nodes[f.leader].keeper }

// watched runs tasks without data, so that blobs can be many and large.
type watched struct {
	*remote
	f *fleet
}

func (w watched) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	f, result := w.f, &blob.TaskResult{}
	f.counts.Lock()
	f.workers = append(f.workers, w.n.id)
	for _, m := range t.Moves {
		if m.Target != "" {
			f.sent[m.Source]++
			f.received[m.Target]++
			f.copied = append(f.copied, m.Blob.ID)
		}
	}
	if f.onTask != nil {
		f.onTask()
	}
	f.counts.Unlock()
	time.Sleep(time.Second)
	for _, m := range t.Moves {
		replicas := m.Blob.Replicas
		r := blob.MoveResult{Staged: m.Target != "" && f.working(replicas) > 0}
		if m.Target != "" && (m.Target == f.cutOff || !r.Staged) {
			r.Staged, r.ReadError = false, "no source responds"
		}
		left := f.working(replicas) - f.working(m.Remove)
		r.Confirmed = left >= m.Wanted || r.Staged && left+1 >= m.Wanted
		result.Moves = append(result.Moves, r)
	}
	return result, w.send(ctx, false, func(context.Context) error { return nil })
}

// Verify reports that the node's copy of a blob is intact, and sends no file data. Without this method,
// blob.Verify would call Get, which fails the test.
func (w watched) Verify(ctx context.Context, _ *fs.BlobInfo) (blob.Backoff, error) {
	return blob.Backoff{}, w.send(ctx, false, func(context.Context) error { return nil })
}

func (w watched) Get(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error) {
	w.f.t.Error("the leader reads file data")
	return nil, errLost
}

func (f *fleet) working(ids []fs.NodeID) (n int) {
	for _, id := range ids {
		if !f.nodes[id].down.Load() {
			n++
		}
	}
	return n
}

// checkChange fails if a command would leave a blob with fewer working copies than it has and wants.
func (f *fleet) checkChange(cmd command.Command) {
	if m, ok := cmd.(*command.SetReplicas); ok {
		before := f.working(f.replicas(m.Blob))
		if after := before + f.working(m.Add) - f.working(m.Remove); after < min(before, 3) {
			f.t.Errorf("%+v leaves %d of %d working copies", m, after, before)
		}
	}
}

// register adds blobs of the largest size to the metadata.
func (f *fleet) register(n int, place func() []fs.NodeID) (ids []fs.BlobID) {
	m := f.newWriter()
	for i := range uint64(n) {
		info := fs.BlobInfo{ID: fs.BlobID{Session: m.session.ID, Counter: i + 1}, Length: fs.BlobMax, Replicas: place()}
		reply := m.commit(&fs.Tx{ID: m.next(), Done: m.seq, Blobs: []fs.BlobInfo{info},
			Ops: []fs.Op{&fs.Write{Ino: m.ino, Extents: []fs.Extent{{Off: i * fs.BlobMax, Len: fs.BlobMax, Blob: info.ID}}}}})
		if reply.Err != fs.CodeOK || reply.Tx.Err != fs.CodeOK {
			f.t.Fatalf("commit: %+v", reply)
		}
		ids = append(ids, info.ID)
	}
	f.nodes[f.leader].apply(f.end())
	return ids
}

func fixedOn(ids ...fs.NodeID) func() []fs.NodeID { return func() []fs.NodeID { return ids } }

// spreadOver places each blob on three of the nodes, in different zones if there are several.
func (f *fleet) spreadOver(ids []fs.NodeID, chance *rand.Rand) func() []fs.NodeID {
	return func() (on []fs.NodeID) {
		for len(on) < 3 {
			next := append(on, ids[chance.IntN(len(ids))])
			if f.zonesOf(next) == len(next) || f.zonesOf(ids[:2]) == 1 && !slices.Contains(on, next[len(on)]) {
				on = next
			}
		}
		return on
	}
}

func (f *fleet) zonesOf(ids []fs.NodeID) int {
	zones := map[string]bool{}
	for _, id := range ids {
		zones[f.nodes[id].zone] = true
	}
	return len(zones)
}

func (f *fleet) rounds(n int) {
	for range n {
		f.keeper().repairer.Round(f.t.Context())
		time.Sleep(10 * time.Second)
	}
}

func (f *fleet) kill(id fs.NodeID) { f.nodes[id].down.Store(true) }

var plannerSeeds = flag.Uint64("planner.seeds", 2, "number of clusters in the test with a hundred nodes")

func TestPlanner_HealsAHundredNodesEvenly(t *testing.T) {
	tier.Slow.Test(t)
	for seed := range *plannerSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { healAHundredNodes(t, seed) }) })
	}
}

func healAHundredNodes(t *testing.T, seed uint64) {
	f, chance := newFleet(t, 100, 5), rand.New(rand.NewPCG(seed, 0))
	f.register(5000, f.spreadOver(f.ids, chance))
	inZone := func(zone int) fs.NodeID { return f.ids[5*chance.IntN(20)+zone] }
	for range 10 { // only two zones lose nodes, so no blob is lost
		f.kill(inZone(1 + chance.IntN(2)))
		f.nodes[f.ids[chance.IntN(100)]].load.ReadOnly = true
	}
	f.nodes[inZone(3)].drains = true
	f.chance = rand.New(rand.NewPCG(seed, 1)) // loses tasks, results and proposals
	f.at = func(string) error { return nil }
	for range 3 {
		victim := inZone(1 + chance.IntN(2))
		time.AfterFunc(time.Duration(chance.IntN(10))*time.Second+time.Second/2, func() { f.kill(victim) })
	}
	f.rounds(5)
	f.mu.Lock()
	f.chance = nil
	f.mu.Unlock()
	f.rounds(6)

	for _, r := range f.table() {
		drains := slices.ContainsFunc(r.Replicas, func(id fs.NodeID) bool { return f.nodes[id].drains })
		if len(r.Replicas) != 3 || f.working(r.Replicas) != 3 || f.zonesOf(r.Replicas) != 3 || drains {
			t.Fatalf("blob %s is on %v", r.ID, r.Replicas)
		}
	}
	sources, targets := f.working(f.ids), 0
	for id, n := range f.nodes {
		if full := n.load.ReadOnly || n.drains; full && f.received[id] > 0 {
			t.Errorf("node %s takes no blobs, but got %d", id, f.received[id])
		} else if !full && !n.down.Load() {
			targets++
		}
	}
	for _, id := range f.ids {
		if all := len(f.copied); f.sent[id] > 2*all/sources || f.received[id] > 2*all/targets {
			t.Errorf("node %s has sent %d and received %d of %d copies", id, f.sent[id], f.received[id], all)
		}
	}
	if p := f.keeper().Relocation(); p.Running || p.LeftBytes > 0 || p.AtRiskBytes != [4]uint64{} || p.Obstacles != "" {
		t.Errorf("at the end: %+v", p)
	}
}

// The last copies come at the end of a list that is longer than the queue.
func TestPlanner_CopiesTheMostEndangeredBlobsFirst(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 7, 1)
		drained := f.register(10, fixedOn("n0", "n1", "n6"))
		second := f.register(4500, fixedOn("n4", "n0", "n1"))
		last := f.register(20, fixedOn("n4", "n5", "n0"))
		f.kill("n4")
		f.kill("n5")
		f.nodes["n6"].drains = true
		for _, id := range []fs.NodeID{"n1", "n3"} { // all compete for one target
			f.nodes[id].load.ReadOnly = true
		}
		f.rounds(1)
		// Two tasks begin while the list is being read.
		want := slices.Concat(second[:2], last, second[2:], drained)
		bySession := func(a, b fs.BlobID) bool { return a.Session == b.Session }
		if !slices.EqualFunc(f.copied, want, bySession) {
			t.Errorf("%d copies, in the order %v", len(f.copied), slices.CompactFunc(f.copied, bySession))
		}
	})
}

func TestPlanner_FillsANewNodeWithoutNeedlessMoves(t *testing.T) {
	const blobs = 700
	for zones, share := range map[int]int{1: 3 * blobs / 7, 3: blobs / 3} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 7, zones)
			f.register(blobs, f.spreadOver(f.ids[:6], rand.New(rand.NewPCG(1, 0))))
			for _, id := range f.ids { // the disks are nearly empty, and the new node reports last
				f.rounds(1)
				f.nodes[id].load = fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 40}
			}
			f.rounds(1)
			got := f.received["n6"]
			f.rounds(200)
			if got < share*95/100 || len(f.copied) > share*105/100 {
				t.Errorf("%d zones: the new node got %d of %d blobs at once; %d were moved", zones, got, share, len(f.copied))
			}
		})
	}
}

func TestPlanner_ReadsOnlyTheBlobsOfADeadNode_AndSaysWhyTheyWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 5, 1)
		k := f.keeper()
		k.env.ReplaceAfter = time.Minute
		f.register(1000, fixedOn("n0", "n1", "n2"))
		f.register(40, fixedOn("n0", "n1", "n4"))
		f.rounds(1)
		k.repairer.Examined = 0
		f.kill("n4")
		f.rounds(1)
		if k.repairer.Examined != 40 {
			t.Errorf("%d records were read", k.repairer.Examined)
		}
		waits := func(why string) {
			t.Helper()
			if p := k.Relocation(); p.AtRiskBytes != [4]uint64{2: 40 * fs.BlobMax} || !strings.Contains(p.Obstacles, why) || p.Running {
				t.Errorf("%+v; want a wait, because %s", p, why)
			}
		}
		waits("n4 is down")
		k.SetRepair(fs.RepairSettings{PausedUntil: fs.TimeOf(time.Now().Add(95 * time.Second))})
		f.rounds(10)
		waits("paused")

		var halfway fs.Relocation
		f.onTask = func() {
			if len(f.copied) == 24 {
				halfway = k.Relocation()
			}
		}
		f.rounds(1) // four blobs a second
		if left := halfway.TimeLeft(); !halfway.Running || halfway.Done < 0.4 || halfway.Done > 0.5 || left < 5*time.Second || left > 8*time.Second {
			t.Errorf("halfway: %+v, %v left", halfway, left)
		}
		if p := k.Relocation(); p.Copied != 40 || p.Done != 1 || p.Obstacles != "" {
			t.Errorf("after the pause: %+v", p)
		}
	})
}

func TestPlanner_WorksAroundANodeThatReachesNoSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, 1)
		f.register(20, fixedOn("n0", "n1"))
		f.cutOff = "n3"
		if f.rounds(1); f.keeper().Counts().Repaired != 20 {
			t.Errorf("%+v", f.keeper().Relocation())
		}
	})
}

func TestPlanner_RemovesSurplusReplicasEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, 1)
		f.register(40, fixedOn(f.ids...))
		f.rounds(1)
		for _, id := range f.ids {
			if list, err := state.NewView(f.truth).BlobsOn(id, fs.BlobID{}, 100); err != nil || len(list) != 30 {
				t.Errorf("node %s keeps %d blobs: %v", id, len(list), err)
			}
		}
	})
}

func TestPlanner_KeepsSurplusReplicasIfANodeDiesDuringTheirRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, 1)
		f.register(40, fixedOn(f.ids...))
		// Kill a node that has not been given a task. Then every task returns a result, but some tasks
		// find too few replicas of their blob.
		time.AfterFunc(time.Second/2, func() {
			f.counts.Lock()
			defer f.counts.Unlock()
			idle := slices.DeleteFunc(slices.Clone(f.ids[1:]), func(id fs.NodeID) bool { return slices.Contains(f.workers, id) })
			f.kill(idle[0])
		})
		f.rounds(3)
		for _, r := range f.table() {
			if f.working(r.Replicas) != 3 {
				t.Errorf("blob %s is on %v", r.ID, r.Replicas)
			}
		}
	})
}

// n0 is alone in its zone, so it must keep all blobs. The new node n5 is down at first.
func TestPlanner_FillsANodeThatReturnsToTheLargerZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 6, 1)
		f.keeper().env.ReplaceAfter = time.Hour
		f.register(100, fixedOn("n0", "n1", "n2"))
		f.register(100, fixedOn("n0", "n3", "n4"))
		for id, blobs := range map[fs.NodeID]uint64{"n0": 200, "n1": 100, "n2": 100, "n3": 100, "n4": 100, "n5": 0} {
			f.nodes[id].load = fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1<<40 - blobs*fs.BlobMax}
		}
		f.nodes["n0"].zone = "alone"
		f.nodes["n5"].down.Store(true)
		f.rounds(3)
		f.nodes["n5"].down.Store(false)
		if f.rounds(3); f.received["n5"] != 80 || len(f.copied) != 80 {
			t.Errorf("the nodes have received %v", f.received)
		}
	})
}
