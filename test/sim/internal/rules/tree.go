package rules

import (
	"maps"
	"slices"

	"dfs/fs"
)

// block is the unit of all offsets, sizes and limits, in bytes.
const block = 1024

// node is a file or directory as it must be. All names of a file are in one directory.
type node struct {
	ino      fs.Ino
	parent   *node            // nil for the root
	children map[string]*node // nil for a file
	blocks   []byte           // the byte that fills each block; 0: a hole

	owner user
	mode  uint32
	acl   *acl
	xattr byte // 0: there is none
	flags fs.InodeFlags
	quota fs.Limits

	defaults *defaults // of a directory; may be nil
	trash    string    // the value of fs.XattrTrash, if any

	atime, mtime, ctime, btime period
	isUnread                   bool
	isCarried                  bool // its last move was that of a directory above it
}

// period has the values that a time may have, with both ends.
type period struct{ from, to fs.Time }

func (p period) has(t fs.Time) bool { return p.from <= t && t <= p.to }

func (n *node) isDir() bool { return n.children != nil }

func (n *node) names() []string { return slices.Sorted(maps.Keys(n.children)) }

// name returns the first name of a node, or "" if it has none.
func (n *node) name() (first string) {
	for name, child := range n.parent.children {
		if child == n && (first == "" || name < first) {
			first = name
		}
	}
	return first
}

func (n *node) path() string {
	if n.parent == nil {
		return ""
	}
	return n.parent.path() + "/" + n.name()
}

func (n *node) links() (count uint32) {
	if n.isDir() {
		for _, child := range n.children {
			if child.isDir() {
				count++
			}
		}
		return 2 + count
	}
	for _, child := range n.parent.children {
		if child == n {
			count++
		}
	}
	return count
}

func (n *node) isIn(top *node) bool { return n != nil && (n == top || n.parent.isIn(top)) }

// all returns a node and those below it, each once.
func (n *node) all() []*node {
	list := []*node{n}
	for _, name := range n.names() {
		if child := n.children[name]; !slices.Contains(list, child) {
			list = append(list, child.all()...)
		}
	}
	return list
}

// clone copies a tree, with its hard links.
func (n *node) clone(parent *node) *node {
	c, made := *n, map[*node]*node{}
	c.parent, c.blocks, c.children = parent, slices.Clone(n.blocks), maps.Clone(n.children)
	for name, child := range n.children {
		if made[child] == nil {
			made[child] = child.clone(&c)
		}
		c.children[name] = made[child]
	}
	return &c
}

func (n *node) resize(size int) {
	n.blocks = append(n.blocks, make([]byte, max(0, size-len(n.blocks)))...)[:size]
}

func (n *node) write(off int, blocks []byte) {
	n.resize(max(len(n.blocks), off+len(blocks)))
	copy(n.blocks[off:], blocks)
}

func (n *node) used() (bytes uint64) {
	for _, b := range n.blocks {
		if b != 0 {
			bytes += block
		}
	}
	return bytes
}

func expand(blocks []byte) (data []byte) {
	for _, b := range blocks {
		data = append(data, slices.Repeat([]byte{b}, block)...)
	}
	return data
}
