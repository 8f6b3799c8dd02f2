package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// A vote says that a node has stored a blob. Until the transaction is committed, no repair and no drain
// knows of that blob, and a mount may sleep for hours in between. See blob/replica/DESIGN.md, "Void votes".

func (c *nodeTable) voidVotes(m *command.VoidVotes) error {
	if c.n.Level < record.LevelVoidVotes {
		return record.Refuse(fs.ErrNotSupported)
	}
	return c.void(m.Node)
}

// voidAll is for the moment at which a cluster reaches LevelVoidVotes: earlier losses were not recorded.
func (c *nodeTable) voidAll() error {
	var ids []fs.NodeID
	err := record.List(c.KV, record.KeyNode, nil, func(key []byte, _ *record.Node) bool {
		ids = append(ids, fs.NodeID(key[1:]))
		return true
	})
	for i := 0; i < len(ids) && err == nil; i++ {
		err = c.void(ids[i])
	}
	return err
}

// void ignores a node that is no member.
func (c *nodeTable) void(id fs.NodeID) error {
	var n record.Node
	if found, err := record.Get(c.KV, record.NodeKey(id), &n); err != nil || !found || n.Removed {
		return err
	}
	n.VoidedAt = c.index
	return c.Put(record.NodeKey(id), &n)
}

// checkVotes refuses with ErrConflict if a vote may be void. It does so, too, if only draining nodes have
// voted although the cluster has others, because an operator may have been told that those are empty.
func (c *nodeTable) checkVotes(voters []fs.NodeID, stagedAfter uint64) error {
	if stagedAfter == 0 {
		return nil
	}
	allDraining := true
	for _, id := range voters {
		n, err := c.voter(id, stagedAfter)
		if err != nil {
			return err
		}
		allDraining = allDraining && n.Draining
	}
	if !allDraining {
		return nil
	}
	hasOthers := false
	err := record.List(c.KV, record.KeyNode, nil, func(_ []byte, n *record.Node) bool {
		hasOthers = n.Storing && !n.Draining
		return !hasOthers
	})
	if err == nil && hasOthers {
		return record.Refuse(fs.ErrConflict)
	}
	return err
}

// checkCopies is checkVotes for the upkeep, which has staged the added copies and verified the kept ones.
// It adds none to a draining node.
func (c *nodeTable) checkCopies(added, kept []fs.NodeID, checkedAfter uint64) error {
	if checkedAfter == 0 {
		return nil
	}
	for i, id := range slices.Concat(added, kept) {
		n, err := c.voter(id, checkedAfter)
		if err != nil {
			return err
		}
		if i < len(added) && n.Draining {
			return record.Refuse(fs.ErrConflict)
		}
	}
	return nil
}

// voter returns the record of a node, or refuses if the node's votes were voided after an index.
func (c *nodeTable) voter(id fs.NodeID, stagedAfter uint64) (n record.Node, err error) {
	_, err = record.Get(c.KV, record.NodeKey(id), &n)
	if err == nil && stagedAfter < n.VoidedAt {
		err = record.Refuse(fs.ErrConflict)
	}
	return n, err
}
