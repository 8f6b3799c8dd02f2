package diagnosis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/space"
	"dfs/test/dice"
	"dfs/test/must"
)

// randomNode also says whether the node's store would take a blob.
func randomNode(r *rand.Rand, id int) (n fs.NodeInfo, stores bool) {
	const total = 100 << 30
	n = fs.NodeInfo{ID: fs.NodeID(fmt.Sprint(id)), State: fs.NodeAlive, Witness: r.IntN(5) == 0}
	n.Draining = n.Witness || r.IntN(6) == 0
	if r.IntN(4) == 0 {
		n.State = []fs.NodeState{fs.NodeSuspect, fs.NodeDead, fs.NodeLeft}[r.IntN(3)]
	}
	switch r.IntN(8) {
	case 0:
		n.Load = fs.Load{ReadOnly: true} // it has no disk
	case 1:
		n.Load = fs.Load{DiskTotalBytes: total, DiskFreeBytes: 1, ReadOnly: true}
	case 2, 3:
		n.Load = fs.Load{DiskTotalBytes: total, DiskFreeBytes: space.Level(r.IntN(12)).Bytes(total) + 30<<20}
	default:
		n.Load = fs.Load{DiskTotalBytes: total, DiskFreeBytes: total / 2}
	}
	return n, n.State.Works() && !n.Load.ReadOnly
}

// A write fails if the real leader refuses it, if too few stores vote for it, or if no server does.
func TestWritesFail_HoldsExactlyWhenWritesAreRefused(t *testing.T) {
	r, seen := dice.Rand(), map[string]int{}
	for range 1500 {
		c := space.Cluster{Replicas: 1 + r.IntN(3)}
		votes, serverVotes := 0, false
		for id := range 1 + r.IntN(5) {
			n, stores := randomNode(r, id)
			if c.Nodes = append(c.Nodes, n); stores {
				votes, serverVotes = votes+1, serverVotes || !n.Draining
			}
		}
		c.MinReplicas = min(1+r.IntN(c.Replicas), len(c.Nodes))
		c.SteerWriters()
		hasServers := slices.ContainsFunc(c.Nodes, func(n fs.NodeInfo) bool { return !n.Draining })
		outcome := "works"
		if isRefused(t, c) {
			outcome = "refused"
		} else if votes < c.MinReplicas || hasServers && !serverVotes {
			outcome = "lacks votes"
		}
		seen[outcome]++
		s := &fs.Status{Quorum: true, Replicas: c.Replicas, MinReplicas: c.MinReplicas}
		for _, n := range c.Nodes {
			s.Nodes = append(s.Nodes, fs.NodeStatus{NodeInfo: n, Member: true})
		}
		if has(Alarms(s), "writes-fail") != (outcome != "works") {
			t.Fatalf("a write %s, and the findings are %q: %+v", outcome, names(Alarms(s)), c)
		}
	}
	if min(seen["works"], seen["refused"], seen["lacks votes"]) < 50 {
		t.Errorf("the outcomes are %v", seen)
	}
}

func isRefused(t *testing.T, c space.Cluster) bool {
	var founders []fs.NodeInfo
	for _, n := range c.Nodes {
		founders = append(founders, fs.NodeInfo{ID: n.ID, Addr: string(n.ID) + ":1"})
	}
	leader := must.Get(memleader.New(memleader.Config{Replicas: c.Replicas, MinReplicas: c.MinReplicas, Nodes: founders}))
	defer leader.Close()
	leader.Tell(c.Nodes)
	m := leader.Mount(nil)
	s := must.Get(m.OpenSession(t.Context(), fs.Mount{}))
	_, err := m.Reserve(t.Context(), s, fs.Addition{Ino: fs.RootIno, Usage: fs.Usage{Bytes: fs.BlobMax}}, fs.Return{All: true})
	if err != nil && !errors.Is(err, fs.ErrNoSpace) {
		t.Fatal(err)
	}
	return err != nil
}
