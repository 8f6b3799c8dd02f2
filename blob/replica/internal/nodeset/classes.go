package nodeset

import (
	"slices"

	"dfs/fs"
)

// offers reports whether a node has space on disks of a class. No node offers the class "".
func offers(n *fs.NodeInfo, class string) bool {
	space, has := n.Load.Classes.Of(class)
	return has && !space.IsFull()
}

// preferClass exchanges each of the first n nodes of a queue that does not offer a class for a later
// one that does. The first n stay spread over the zones at least as well as before.
func preferClass(queue []fs.NodeInfo, n int, class string) {
	if class == "" || len(queue) <= n {
		return
	}
	chosen, spare, zones := queue[:n], queue[n:], map[string]int{}
	for i := range chosen {
		zones[chosen[i].Zone]++
	}
	for i, old := range slices.Backward(chosen) { // the first node, which may be a local one, goes last
		if offers(&old, class) {
			continue
		}
		zones[old.Zone]--
		isBetter := func(n fs.NodeInfo) bool {
			return offers(&n, class) && n.State != fs.NodeSuspect && zones[n.Zone] <= zones[old.Zone]
		}
		if j := slices.IndexFunc(spare, isBetter); j >= 0 {
			chosen[i], spare[j] = spare[j], old
		}
		zones[chosen[i].Zone]++
	}
}

// preferFastCopies sorts the nodes that have a blob: those that probably keep it on a spinning disk
// come after the others. Suspect nodes stay last. A blob that wants no class keeps its order.
func preferFastCopies(nodes []fs.NodeInfo, class string) {
	if class == "" {
		return
	}
	rank := func(n *fs.NodeInfo) int {
		_, hasWanted := n.Load.Classes.Of(class)
		_, spins := n.Load.Classes.Of(fs.ClassHDD)
		switch {
		case n.State == fs.NodeSuspect:
			return 2
		case spins && (class == fs.ClassHDD || !hasWanted):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(nodes, func(a, b fs.NodeInfo) int { return rank(&a) - rank(&b) })
}
