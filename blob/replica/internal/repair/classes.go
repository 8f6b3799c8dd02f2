package repair

import (
	"slices"

	"dfs/fs"
)

// lacks reports whether a node is known to have no disk of a class; "" is any class.
func (n *member) lacks(class string) bool {
	_, has := n.Load.Classes.Of(class)
	return class != "" && !has && len(n.Load.Classes.List()) > 0
}

// offers reports whether a node has space on the disks of a class.
func (n *member) offers(class string) bool {
	space, has := n.Load.Classes.Of(class)
	return has && !space.IsFull()
}

// preferClass leaves out the nodes that do not offer a class, unless none does.
func (t Topology) preferClass(ids []fs.NodeID, class string) []fs.NodeID {
	if !slices.ContainsFunc(ids, func(id fs.NodeID) bool { return t[id].offers(class) }) {
		return ids
	}
	return slices.DeleteFunc(ids, func(id fs.NodeID) bool { return !t[id].offers(class) })
}

// compareLack orders a node that lacks a class after one that does not.
func compareLack(a, b *member, class string) int {
	switch x, y := a.lacks(class), b.lacks(class); {
	case x == y:
		return 0
	case x:
		return 1
	}
	return -1
}

// updateFullClasses reports whether a full class of some node has room again while another node lacks
// that class, so that replicas may want to move. A class counts as full until it is no longer tight.
// Otherwise a class that stays near its limit would cause one survey after another.
func (t Topology) updateFullClasses() (mayMove bool) {
	for _, n := range t {
		for _, c := range n.Load.Classes.List() {
			switch i := slices.Index(n.fullClasses, c.Class); {
			case i < 0 && c.IsFull():
				n.fullClasses = append(n.fullClasses, c.Class)
			case i >= 0 && !c.IsTight():
				n.fullClasses = slices.Delete(n.fullClasses, i, i+1)
				for _, other := range t {
					mayMove = mayMove || other.keeps && other.lacks(c.Class)
				}
			}
		}
	}
	return mayMove
}
