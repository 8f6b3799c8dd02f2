package record

import (
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Classes has the last command.SetClasses of each member, sorted by node.
type Classes struct{ Nodes []command.SetClasses }

func (r *Classes) wire(c *wire.Coder) {
	wire.Slice(c, &r.Nodes, func(c *wire.Coder, n *command.SetClasses) {
		c.String((*string)(&n.Node))
		wire.Slice(c, &n.Classes, (*wire.Coder).String)
	})
}

// Of returns the classes of a node; nil: they are unknown.
func (r *Classes) Of(id fs.NodeID) []string {
	if i := slices.IndexFunc(r.Nodes, func(n command.SetClasses) bool { return n.Node == id }); i >= 0 {
		return r.Nodes[i].Classes
	}
	return nil
}

// ParityClass returns the class for the parity of a stripe, given the result for its blobs before b.
// That is the slowest class that a used blob wants when it is old; "": none wants any. Only failures
// cause reads of parity, so it does not spend its youth on fast disks.
func ParityClass(before string, b *BlobRecord) string {
	class := b.Policy.ClassOf(true)
	faster := fs.Policy{Class: before}.Join(fs.Policy{Class: class}, 0).Class
	if b.LiveBytes == 0 || class == "" || before != "" && faster == class {
		return before
	}
	return class
}
