package consensus

import (
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"dfs/fs"
)

// A server id, by which Raft knows a node, consists of the node's name and the identity of its
// metadata directory: "n2#6f3a0c19d2e45b87". The identity is random, and is stored together with the
// node's votes. So a node that has lost its votes returns as another server, and no candidate asks it
// for the vote of the lost one. See DESIGN.md of raftmeta, "A voter must not forget".
//
// Metadata directories from before dfs had identities use the bare name.

// identityMark separates the name from the identity. Names do not contain it.
const identityMark = "#"

const serverIDMax = 255 // bytes

// CheckNode returns fs.ErrInvalid if a node has no valid name or no address.
func CheckNode(n fs.NodeInfo) error {
	if n.ID == "" || strings.Contains(string(n.ID), identityMark) || len(ServerOf(n)) > serverIDMax || n.Addr == "" {
		return fmt.Errorf("a node needs an address, and a name of at most %d bytes without %q: %w", serverIDMax,
			identityMark, fs.ErrInvalid)
	}
	return nil
}

// ServerOf returns the server id of a node.
func ServerOf(n fs.NodeInfo) raft.ServerID {
	if n.Directory == "" {
		return raft.ServerID(n.ID)
	}
	return raft.ServerID(string(n.ID) + identityMark + n.Directory)
}

// NodeOf returns the name of the node with a server id.
func NodeOf(id raft.ServerID) fs.NodeID {
	name, _, _ := strings.Cut(string(id), identityMark)
	return fs.NodeID(name)
}
