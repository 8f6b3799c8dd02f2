package harness

import (
	"os"
	"path/filepath"
)

// Move gives a stopped node new addresses. It must use the loopback interface.
func (n *Node) Move() {
	n.cluster.t.Helper()
	n.ports = [4]int(freePorts(n.cluster.t, 4))
	n.RPC = n.addr(0)
}

// SwapAddresses exchanges the addresses of two stopped nodes, which may belong to different
// clusters.
func (n *Node) SwapAddresses(other *Node) {
	n.ports, other.ports = other.ports, n.ports
	n.RPC, other.RPC = n.addr(0), other.addr(0)
}

// Clone returns a node with the name of a stopped one, a copy of its data directory, and other
// addresses. It is not started, and is not among the cluster's Nodes.
func (n *Node) Clone() *Node {
	n.cluster.t.Helper()
	dir, err := os.MkdirTemp(n.cluster.Dir, "clone")
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	clone := *n
	clone.Data = filepath.Join(dir, n.Name)
	clone.Move()
	r := Command{Argv: []string{"cp", "-a", "--sparse=always", n.Data, clone.Data}}.Exec()
	if err := r.Failure(); err != nil {
		n.cluster.t.Fatal(err)
	}
	return &clone
}
