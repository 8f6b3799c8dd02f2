package placement

import (
	"cmp"
	"fmt"
	"slices"

	"dfs/fs"
)

// ForWrite picks up to n distinct nodes for new replicas and spreads them over as many zones as
// possible. It does not pick the nodes in have, which hold a replica already or must not be used;
// their zones count as occupied. The result is shorter than n if there are not enough nodes; the
// caller decides whether it suffices. If there is no node at all, the error is fs.ErrNoSpace if
// some are full or read-only, otherwise fs.ErrUnavailable.
func ForWrite(p Policy, d *Draw, nodes []Candidate, have []fs.NodeID, n int) ([]Candidate, error) {
	zones := make(map[string]int) // number of replicas per zone
	var first, last []Candidate
	full := 0
	for _, c := range sortedByID(nodes) {
		if slices.Contains(have, c.ID) {
			zones[c.Zone]++
			continue
		}
		ok, isFull := writable(&c)
		switch {
		case isFull:
			full++
		case !ok:
		case c.State == fs.NodeAlive:
			first = append(first, c)
		default:
			last = append(last, c)
		}
	}
	var picked []Candidate
	for _, pool := range [][]Candidate{first, last} {
		for len(picked) < n && len(pool) > 0 {
			i := pickSpread(p, d, pool, zones)
			zones[pool[i].Zone]++
			picked = append(picked, pool[i])
			pool = slices.Delete(pool, i, i+1)
		}
	}
	if len(picked) == 0 && n > 0 {
		return nil, noWritableNode(len(nodes), full)
	}
	return picked, nil
}

// OrderForWrite returns all nodes that can take a write: first n for the replicas, then their substitutes.
// Only the first n count as picked, so round-robin continues behind them. The very first is a node for
// which prefer is true, if one is alive and has at least preferFreeMin of the largest free space.
func OrderForWrite(p Policy, d *Draw, nodes []Candidate, n int, prefer func(fs.NodeInfo) bool) (order []Candidate) {
	var have []fs.NodeID
	add := func(d *Draw, among []Candidate, count int) {
		picked, _ := ForWrite(p, d, among, have, count) // an error only says that there is none
		for _, c := range picked {
			order, have = append(order, c), append(have, c.ID)
		}
	}
	freeMax, _ := bestValues(nodes)
	preferred := slices.DeleteFunc(slices.Clone(nodes), func(c Candidate) bool {
		return !prefer(c.NodeInfo) || c.State != fs.NodeAlive || diskFactor(&c, freeMax) < preferFreeMin
	})
	if len(preferred) > 0 && len(preferred) < len(nodes) {
		add(new(*d), preferred, 1)
	}
	add(d, nodes, n-len(order))
	add(new(*d), nodes, len(nodes))
	return order
}

// preferFreeMin keeps a busy writer from filling up the node on its own machine.
const preferFreeMin = 0.25

func noWritableNode(nodes, full int) error {
	if full > 0 {
		return fmt.Errorf("%d of %d nodes are full or read-only, and no other can take a write: %w", full, nodes, fs.ErrNoSpace)
	}
	return fmt.Errorf("none of %d nodes is alive to take a write: %w", nodes, fs.ErrUnavailable)
}

// pickSpread lets the policy pick among the nodes in the zones with the fewest replicas.
func pickSpread(p Policy, d *Draw, pool []Candidate, zones map[string]int) int {
	fewest := zones[pool[0].Zone]
	for i := range pool {
		fewest = min(fewest, zones[pool[i].Zone])
	}
	var idx []int
	var among []Candidate
	for i := range pool {
		if zones[pool[i].Zone] == fewest {
			idx = append(idx, i)
			among = append(among, pool[i])
		}
	}
	return idx[p.Pick(d, Write, among)]
}

// ForRead returns all nodes in the order in which to ask them: first the living, then the suspect,
// then the dead, because gossip may be wrong. The policy orders the nodes within each group.
func ForRead(p Policy, d *Draw, nodes []Candidate) []Candidate {
	var pools [3][]Candidate
	for _, c := range sortedByID(nodes) {
		r := readRank(c.State)
		pools[r] = append(pools[r], c)
	}
	order := make([]Candidate, 0, len(nodes))
	var turn fs.NodeID // round-robin advances by one per read; the other picks are only fallbacks
	for _, pool := range pools {
		for len(pool) > 0 {
			i := p.Pick(d, Read, pool)
			if len(order) == 0 {
				turn = d.Turn
			}
			order = append(order, pool[i])
			pool = slices.Delete(pool, i, i+1)
		}
	}
	d.Turn = turn
	return order
}

// sortedByID returns a copy ordered by id, so that the caller's order does not matter.
func sortedByID(nodes []Candidate) []Candidate {
	s := slices.Clone(nodes)
	slices.SortFunc(s, func(a, b Candidate) int { return cmp.Compare(a.ID, b.ID) })
	return s
}
