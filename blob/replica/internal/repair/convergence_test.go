package repair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Surveys of the whole cluster and of single zones alternate, and must not undo each other's moves.
func TestBalancing_EndsWithAnyDisksAndZones(t *testing.T) {
	const surveysMax = 40
	for seed := range uint64(300) {
		random, zones := rand.New(rand.NewPCG(seed, 0)), map[fs.NodeID]string{}
		var ids []fs.NodeID
		for n := range 4 + random.IntN(4) {
			ids = append(ids, fs.NodeID(fmt.Sprint(n)))
			zones[ids[n]] = fmt.Sprint(random.IntN(3))
		}
		nodes, stored, wanted := newTopology(zones), map[fs.NodeID]int64{}, 2+random.IntN(2)
		blobs := make([]state.BlobRecord, 60)
		for n := range blobs {
			b := &blobs[n]
			b.ID.Counter, b.Length, b.Wanted = uint64(n), 1+random.Uint32N(fs.BlobMax), wanted
			for _, i := range random.Perm(len(ids) - 1)[:wanted] { // the last node is new
				b.Replicas = append(b.Replicas, ids[i])
				stored[ids[i]] += int64(b.Length)
			}
		}
		for _, id := range ids {
			nodes[id].State, nodes[id].Load.DiskTotalBytes = fs.NodeAlive, 60*fs.BlobMax<<random.IntN(4)
		}
		for survey, idle := 0, 0; idle < 2; survey++ {
			if survey == surveysMax {
				t.Fatalf("seed %d: replicas still move after %d surveys", seed, survey)
			}
			if idle++; balanceOnce(nodes, blobs, stored, survey%2 == 1) {
				idle = 0
			}
		}
	}
}

// balanceOnce makes the moves of one survey, and reports whether there were any.
func balanceOnce(nodes Topology, blobs []state.BlobRecord, stored map[fs.NodeID]int64, byZone bool) (moved bool) {
	for id, n := range nodes {
		n.Load.DiskFreeBytes = n.Load.DiskTotalBytes - uint64(stored[id])
	}
	var b balancer
	nodes.stopBalancing()
	b.plan(nodes, stored, byZone)
	for n := range blobs {
		r := &blobs[n]
		step := nodes.next(r, nil)
		if !step.isStep() {
			continue
		}
		from, to := step.remove[0], slices.Min(step.copyTo)
		if step.balances {
			b.move(nodes[from], nodes[to], r.Length)
		}
		r.Replicas[slices.Index(r.Replicas, from)] = to
		stored[from] -= int64(r.Length)
		stored[to] += int64(r.Length)
		moved = true
	}
	return moved
}
