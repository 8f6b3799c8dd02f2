package repair

import (
	"cmp"
	"slices"

	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/stripe"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// placed is a data blob of a new stripe, and the node that keeps it.
type placed struct {
	state.BlobRecord
	node fs.NodeInfo
}

// stripePlan says which blobs form a new stripe, and where they are.
type stripePlan struct {
	code   stripe.Code
	data   []placed
	parity []fs.NodeInfo
}

// planStripe chooses waiting blobs and nodes for a stripe, or returns nil if there are too few, or
// if the stripe would not survive the loss of a zone that the replicas survive. It prefers blobs of
// similar length that can each stay on one of their nodes. If last is true, no more blobs will be
// found now, so it also mixes lengths and copies blobs to other nodes.
func (e *Encoder) planStripe(last bool) *stripePlan {
	if len(e.Waiting) == 0 {
		return nil
	}
	var nodes []fs.NodeInfo // candidates for the stripe
	works := map[fs.NodeID]bool{}
	members := e.Pool.Members()
	for _, n := range nodeset.Sorted(e.Pool.WriteOrder, members) {
		works[n.ID] = n.State == fs.NodeAlive && e.Pool.IsHealthy(n.ID)
		if works[n.ID] && diskspace.Of(&n).TakesRepairs {
			nodes = append(nodes, n)
		}
	}
	type kind struct {
		stripe.Code
		placement, class string
	}
	byKind := map[kind][]state.BlobRecord{}
	for _, r := range e.Waiting {
		if slices.ContainsFunc(r.Replicas, func(id fs.NodeID) bool { return !works[id] }) {
			continue // its node may return, or the blob is repaired first
		}
		kind := kind{e.codeOf(&r), r.Policy.Placement, r.Policy.ClassOf(true)}
		byKind[kind] = append(byKind[kind], r)
	}
	for kind, list := range byKind {
		code, policy := kind.Code, fs.Policy{Placement: kind.placement}
		chosen := spread(classFirst(e.clusterFor(nodes, policy).Nodes, kind.class), code.Blobs())
		if len(chosen) < code.Blobs() {
			continue
		}
		most := mostInOneZone(chosen)
		list = slices.DeleteFunc(list, func(r state.BlobRecord) bool {
			policy.Replicas = r.Policy.Replicas
			return most > code.Parity && most > e.clusterFor(members, policy).ZoneMax(code.Data, code.Parity)
		})
		if len(list) == 0 {
			e.warnOfZones(code)
			continue
		}
		slices.SortStableFunc(list, func(a, b state.BlobRecord) int { return cmp.Compare(b.Length, a.Length) })
		for from := 0; from < len(list); {
			to := from + 1
			for to < len(list) && list[to].Length >= list[from].Length/4*3 {
				to++
			}
			if p := planOf(code, list[from:to], chosen, false); p != nil {
				return p
			}
			from = to
		}
		if last {
			if p := planOf(code, list, chosen, true); p != nil {
				return p
			}
		}
	}
	return nil
}

// classFirst returns the nodes that have space in a class, and then the others.
func classFirst(nodes []fs.NodeInfo, class string) []fs.NodeInfo {
	var first, others []fs.NodeInfo
	for _, n := range nodes {
		if m := (member{NodeInfo: n}); m.offers(class) {
			first = append(first, n)
		} else {
			others = append(others, n)
		}
	}
	return append(first, others...)
}

// spread returns n of the nodes, in as many zones as possible. It prefers the first ones.
func spread(nodes []fs.NodeInfo, n int) (chosen []fs.NodeInfo) {
	zones := map[string]int{}
	left := slices.Clone(nodes)
	for len(chosen) < n && len(left) > 0 {
		best := 0
		for i := range left {
			if zones[left[i].Zone] < zones[left[best].Zone] {
				best = i
			}
		}
		zones[left[best].Zone]++
		chosen = append(chosen, left[best])
		left = slices.Delete(left, best, best+1)
	}
	return chosen
}

// planOf plans a stripe of the first blobs that have replicas on distinct nodes. If these are too
// few and copy is true, it adds blobs that must first be copied to a node.
func planOf(code stripe.Code, list []state.BlobRecord, nodes []fs.NodeInfo, copy bool) *stripePlan {
	m := matching{list: list, nodes: nodes, on: slices.Repeat([]int{free}, len(nodes))}
	taken := 0
	for i := 0; i < len(list) && taken < code.Data; i++ {
		if m.place(i, make([]bool, len(nodes))) {
			taken++
		}
	}
	for i := 0; copy && i < len(list) && taken < code.Data; i++ {
		if !slices.Contains(m.on, i) {
			m.on[slices.Index(m.on, free)] = i
			taken++
		}
	}
	if taken < code.Data {
		return nil
	}
	p := &stripePlan{code: code}
	for n, i := range m.on {
		if i == free {
			p.parity = append(p.parity, nodes[n])
		} else {
			p.data = append(p.data, placed{list[i], nodes[n]})
		}
	}
	return p
}

// matching assigns blobs to nodes that have replicas of them, at most one to each node.
type matching struct {
	list  []state.BlobRecord
	nodes []fs.NodeInfo
	on    []int // for each node, the index of its blob in list, or free
}

const free = -1

// place assigns a node to blob i, and may reassign other blobs for that (an augmenting path of a
// bipartite matching). tried marks the visited nodes.
func (m *matching) place(i int, tried []bool) bool {
	for n := range m.nodes {
		if tried[n] || !slices.Contains(m.list[i].Replicas, m.nodes[n].ID) {
			continue
		}
		tried[n] = true
		if m.on[n] == free || m.place(m.on[n], tried) {
			m.on[n] = i
			return true
		}
	}
	return false
}
