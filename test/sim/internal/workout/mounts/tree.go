package mounts

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/test/must"
)

// This file has the model of the workout "accepted".

const xattrName = "user.sim"

// node is a file or a directory.
type node struct {
	ino                fs.Ino
	isDir              bool
	bytes              []byte
	mode               uint32
	xattr              string
	mtimeMin, mtimeMax fs.Time
}

func byIno(a, b *node) int { return cmp.Compare(a.ino, b.ino) }

func (n *node) resize(size int) {
	n.bytes = append(n.bytes, make([]byte, max(0, size-len(n.bytes)))...)[:size]
}

func (n *node) put(off int, p []byte) {
	n.resize(max(len(n.bytes), off+len(p)))
	copy(n.bytes[off:], p)
}

// differsFrom says how a committed node differs from the model's, or returns "".
func (n *node) differsFrom(want *node) string {
	switch {
	case n.isDir != want.isDir:
		return "another type"
	case n.isDir:
		return ""
	case !bytes.Equal(n.bytes, want.bytes):
		return difference(n.bytes, want.bytes)
	case n.mode != want.mode || n.xattr != want.xattr:
		return fmt.Sprintf("the mode %o and the attribute %q, want %o and %q", n.mode, n.xattr, want.mode, want.xattr)
	case n.mtimeMin < want.mtimeMin || n.mtimeMin > want.mtimeMax:
		return fmt.Sprintf("the mtime %d, want %d to %d", n.mtimeMin, want.mtimeMin, want.mtimeMax)
	}
	return ""
}

func difference(got, want []byte) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	return fmt.Sprintf("%d bytes that differ from byte %d on, want %d", len(got), at, len(want))
}

// tree has all names below a directory.
type tree map[fs.Name]*node

func (t tree) names() []fs.Name {
	return slices.SortedFunc(maps.Keys(t), func(a, b fs.Name) int {
		return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Name, b.Name))
	})
}

func (t tree) namesOf(n *node) []fs.Name {
	return slices.DeleteFunc(t.names(), func(name fs.Name) bool { return t[name] != n })
}

func (t tree) namesIn(dir fs.Ino) []fs.Name {
	return slices.DeleteFunc(t.names(), func(name fs.Name) bool { return name.Dir != dir })
}

func (t tree) files() []*node {
	return slices.DeleteFunc(slices.Compact(slices.SortedFunc(maps.Values(t), byIno)), func(n *node) bool { return n.isDir })
}

// find returns nil if an inode has no name.
func (t tree) find(ino fs.Ino) *node {
	for _, n := range t {
		if n.ino == ino {
			return n
		}
	}
	return nil
}

// stored reads an inode of the cluster without a mount. It returns nil if there is none.
func (a *accepted) stored(ino fs.Ino) *node {
	v := a.cluster.View().Whole()
	attr, err := v.Getattr(ino)
	if err != nil {
		return nil
	}
	xattr, _ := v.Getxattr(ino, xattrName) // nil if there is none
	n := &node{ino: ino, isDir: attr.IsDir(), mode: attr.Mode, xattr: string(xattr), mtimeMin: attr.Mtime, mtimeMax: attr.Mtime}
	if n.isDir {
		return n
	}
	layout := must.Get(v.Layout(ino, 0, fs.SizeMax))
	n.bytes = make([]byte, attr.Size)
	for _, e := range layout.Extents {
		if !e.Inline() {
			i := slices.IndexFunc(layout.Blobs, func(b fs.BlobInfo) bool { return b.ID == e.Blob })
			e.Data = a.cluster.Store.Bytes(&layout.Blobs[i])[e.BlobOff:][:e.Len]
		}
		copy(n.bytes[e.Off:], e.Data)
	}
	return n
}

// committed returns the tree that the cluster has.
func (a *accepted) committed() tree {
	t := tree{}
	for dirs := []fs.Ino{a.top}; len(dirs) > 0; dirs = dirs[1:] {
		for _, e := range must.Get(a.cluster.View().Readdir(dirs[0], 0, fs.ReaddirMax)).Entries {
			n := t.find(e.Attr.Ino)
			if n == nil {
				n = a.stored(e.Attr.Ino)
			}
			t[fs.Name{Dir: dirs[0], Name: e.Name}] = n
			if n.isDir {
				dirs = append(dirs, n.ino)
			}
		}
	}
	return t
}

// compare demands that the cluster has the model's tree, apart from what is contested. It compares
// no inode numbers, because late work of a subtree gets new ones. contested may be nil.
func (a *accepted) compare(got tree, contested *contest) {
	var walk func(gotDir, dir fs.Ino)
	walk = func(gotDir, dir fs.Ino) {
		for _, name := range slices.Concat(a.tree.namesIn(dir), got.namesIn(gotDir)) {
			name.Dir = dir
			have, want := got[fs.Name{Dir: gotDir, Name: name.Name}], a.tree[name]
			switch {
			case contested.covers(name, have, want):
			case have == nil:
				a.Failf("accepted work: the cluster lacks the name %v of inode %d", name, want.ino)
			case want == nil:
				a.Failf("accepted work: the cluster still has the name %v of inode %d", name, have.ino)
			case have.differsFrom(want) != "":
				a.Failf("accepted work: %v, inode %d, has %s", name, want.ino, have.differsFrom(want))
			case len(got.namesOf(have)) != len(a.tree.namesOf(want)):
				a.Failf("accepted work: inode %d has the names %v, want %v", want.ino, got.namesOf(have), a.tree.namesOf(want))
			case want.isDir:
				walk(have.ino, want.ino)
			}
		}
	}
	walk(a.top, a.top)
}
