package writeback

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/vfs/internal/oplock"
)

// inodeTable has the inodes that are in use, by handles, running calls or unflushed data.
type inodeTable struct {
	w       *Writer // only for new Inodes
	dirty   dirtySet
	dropped droppedFiles

	usersMu sync.Mutex
	inUse   map[fs.Ino]*Inode
}

// Use returns the Inode with a number. The caller must release it.
func (t *inodeTable) Use(ino fs.Ino) *Inode {
	t.usersMu.Lock()
	defer t.usersMu.Unlock()
	n := t.inUse[ino]
	if n == nil {
		n = &Inode{w: t.w, ino: ino, op: oplock.New()}
		t.inUse[ino] = n
	}
	n.users++
	return n
}

// useIfPresent is Use for an inode that is in use already. Otherwise it returns nil.
func (t *inodeTable) useIfPresent(ino fs.Ino) *Inode {
	t.usersMu.Lock()
	defer t.usersMu.Unlock()
	n := t.inUse[ino]
	if n != nil {
		n.users++
	}
	return n
}

func (t *inodeTable) ifInUse(ino fs.Ino, fn func(*Inode)) {
	if n := t.useIfPresent(ino); n != nil {
		defer n.Release()
		fn(n)
	}
}

// Retain adds a user, who must release the inode.
func (n *Inode) Retain() {
	t := n.w.inodeTable
	t.usersMu.Lock()
	defer t.usersMu.Unlock()
	n.users++
}

// Release removes a user.
func (n *Inode) Release() {
	t := n.w.inodeTable
	t.usersMu.Lock()
	defer t.usersMu.Unlock()
	if n.users--; n.users == 0 {
		delete(t.inUse, n.ino)
		n.w.losses.Closed(n.ino)
	}
}

type dirtySet struct {
	mu       sync.Mutex
	inodes   map[*Inode]struct{}
	removals atomic.Uint64
}

// Flushes counts the files that have become clean. The table may forget such a file at once. So if the
// count changes between a read of attributes and Observe, the result may lack the flushed changes.
func (t *inodeTable) Flushes() uint64 { return t.dirty.removals.Load() }

// AnyUnflushed reports whether any file has unflushed data.
func (t *inodeTable) AnyUnflushed() bool {
	t.dirty.mu.Lock()
	defer t.dirty.mu.Unlock()
	return len(t.dirty.inodes) > 0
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
	d.removals.Add(1)
}

func (d *dirtySet) all() []*Inode {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.AppendSeq(make([]*Inode, 0, len(d.inodes)), maps.Keys(d.inodes))
}

func (d *dirtySet) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.inodes)
}

// Observe is Inode.Show for any inode. It returns a with all unflushed changes applied.
func (t *inodeTable) Observe(a fs.Attr) fs.Attr {
	if a.Type == fs.TypeRegular {
		t.ifInUse(a.Ino, func(n *Inode) { a = n.Show(a) })
	}
	return a
}

// ObserveChange is Observe for the result of an operation that has changed the inode's ctime. It
// keeps the flush of data that was written meanwhile from setting the ctime back.
func (t *inodeTable) ObserveChange(a fs.Attr) fs.Attr {
	t.ifInUse(a.Ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.keepCtime(&a)
	})
	return t.Observe(a)
}

// IsUnflushed is Inode.IsUnflushed for any inode.
func (t *inodeTable) IsUnflushed(ino fs.Ino) (is bool) {
	t.ifInUse(ino, func(n *Inode) { is = n.IsUnflushed() })
	return is
}

func (t *inodeTable) isOpen(ino fs.Ino) (open bool) {
	t.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		open = n.handles > 0
	})
	return open
}

// Gone implements client.Hooks.Gone. From now on the handles of the inode return ErrStale.
func (t *inodeTable) Gone(ino fs.Ino) {
	t.ifInUse(ino, func(n *Inode) {
		n.loseDirty(fs.ErrStale)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.gone = true
	})
}

// HasLostCapabilities reports whether an unflushed write has removed the file's capabilities. The
// leader may still have them.
func (t *inodeTable) HasLostCapabilities(ino fs.Ino) (lost bool) {
	t.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		lost = n.removes&Capabilities != 0 ||
			slices.ContainsFunc(n.inFlight, func(p *part) bool { return p.removes&Capabilities != 0 })
	})
	return lost
}

// UnflushedBytes returns how many bytes would be lost if this mount ended now.
func (t *inodeTable) UnflushedBytes() (bytes int64) {
	for _, n := range t.dirty.all() {
		n.mu.Lock()
		bytes += n.bytes()
		n.mu.Unlock()
	}
	return bytes
}
