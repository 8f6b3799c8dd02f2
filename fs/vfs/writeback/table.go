package writeback

import (
	"maps"
	"slices"
	"sync"

	"dfs/fs"
)

// inodeTable contains the inodes that are in use. Handles, running calls and unflushed data are
// users.
type inodeTable struct {
	mu     sync.Mutex
	inodes map[fs.Ino]*Inode
}

// Use returns the Inode with a number. The caller must release it.
func (w *Writer) Use(ino fs.Ino) *Inode {
	t := &w.inodes
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.inodes[ino]
	if n == nil {
		n = &Inode{w: w, ino: ino, op: make(chan struct{}, 1)}
		t.inodes[ino] = n
	}
	n.users++
	return n
}

// peek is Use for an inode that is in use already. Otherwise it returns nil.
func (w *Writer) peek(ino fs.Ino) *Inode {
	t := &w.inodes
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.inodes[ino]
	if n != nil {
		n.users++
	}
	return n
}

// ifInUse calls fn with an inode if that is in use.
func (w *Writer) ifInUse(ino fs.Ino, fn func(*Inode)) {
	if n := w.peek(ino); n != nil {
		defer n.Release()
		fn(n)
	}
}

// Retain adds a user, who must release the inode.
func (n *Inode) Retain() {
	t := &n.w.inodes
	t.mu.Lock()
	defer t.mu.Unlock()
	n.users++
}

// Release removes a user. An inode without users is kept only if an error has to be reported to the
// next one.
func (n *Inode) Release() {
	t := &n.w.inodes
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.users--; n.users == 0 && !n.errs.unreported.Load() {
		delete(t.inodes, n.ino)
	}
}

// dirtySet is the set of inodes of which something is unflushed.
type dirtySet struct {
	mu     sync.Mutex
	inodes map[*Inode]struct{}
}

// AnyUnflushed reports whether any file has unflushed data.
func (w *Writer) AnyUnflushed() bool {
	w.dirty.mu.Lock()
	defer w.dirty.mu.Unlock()
	return len(w.dirty.inodes) > 0
}

func (d *dirtySet) add(n *Inode) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inodes[n] = struct{}{}
}

func (d *dirtySet) remove(n *Inode) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.inodes, n)
}

// all returns the inodes in no particular order.
func (d *dirtySet) all() []*Inode {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.AppendSeq(make([]*Inode, 0, len(d.inodes)), maps.Keys(d.inodes))
}
