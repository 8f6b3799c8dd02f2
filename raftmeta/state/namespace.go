package state

import (
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// namespace applies the rules of the directory tree, which are the POSIX semantics of every fs.Op,
// to records. It buffers all writes. Inodes are decoded once, so that a transaction with many
// operations in one directory stores that directory once.
//
// The rules run in two places: on every node as a part of [Apply], and in a mount on the records
// that it holds under leases ([Partial.Apply]). They do not touch the cluster's own records, such
// as blobs, quota accounts and statistics. The ledger keeps these.
type namespace struct {
	kv        *Overlay
	stored    Reader // the records as they were before; changed inodes are in inodes until store
	ledger    ledger
	inlineMax uint64 // up to this length inline extents are merged, bytes
	hasFlags  bool   // inodes can have flags; see flags.go
	hasOrder  bool   // there are cookie keys; a Partial sorts the names of a directory instead

	extentsLeft int    // extents that the operations may still touch
	budget      budget // of the current operation
	inlineLeft  uint64 // bytes of inline data that they may still clone

	inodes  map[fs.Ino]*inode
	loaded  []*inode // the same inodes, in the order of loading
	touched []*inode // changed by the current operation, in that order
}

// ledger keeps the cluster's own records about the tree. The rules tell it what they are about to
// do, and it may refuse.
type ledger interface {
	// checkNewIno refuses an inode number that was never allocated, or that is in use.
	checkNewIno(ino fs.Ino) error
	addInode(i *inode)
	addOrphan(i *inode) error
	dropOrphan(i *inode) error
	// joinTreeForLink is called before an inode gets another name, in dir, and joinTreeForRename
	// before a name moves between directories.
	joinTreeForLink(i, dir *inode) error
	joinTreeForRename(i, from, to *inode) error
	// checkMapping refuses an extent whose bytes do not exist. addReference and dropReference are
	// called when an extent is added or removed.
	checkMapping(e *fs.Extent) error
	addReference(i *inode, e *fs.Extent) error
	dropReference(e *fs.Extent) error
}

func newNamespace(kv Reader, l ledger) namespace {
	return namespace{kv: NewOverlay(kv), stored: kv, ledger: l, hasFlags: true, hasOrder: true, extentsLeft: fs.TxExtentsMax, inlineLeft: fs.TxBytesMax, inodes: make(map[fs.Ino]*inode)}
}

// reset drops everything that was read and changed, so that ns can be used again.
func (ns *namespace) reset() {
	ns.kv.Discard()
	clear(ns.inodes)
	clear(ns.loaded)
	clear(ns.touched)
	ns.loaded, ns.touched = ns.loaded[:0], ns.touched[:0]
	ns.extentsLeft, ns.inlineLeft = fs.TxExtentsMax, fs.TxBytesMax
}

// apply executes one operation. home is the root directory of the session if it is bound to a
// subtree, and 0 otherwise.
func (ns *namespace) apply(op fs.Op, home fs.Ino) (opResult, error) {
	switch o := op.(type) {
	case *fs.Create:
		return ns.create(o, home)
	case *fs.Link:
		return ns.link(o)
	case *fs.Unlink:
		return ns.unlink(o)
	case *fs.Rmdir:
		return ns.rmdir(o)
	case *fs.Rename:
		return ns.rename(o)
	case *fs.Setattr:
		return ns.setattr(o)
	case *fs.Write:
		return ns.write(o)
	case *fs.Allocate:
		return ns.allocate(o)
	case *fs.Clone:
		return ns.clone(o)
	case *fs.Setxattr:
		return ns.setxattr(o)
	case *fs.Removexattr:
		return ns.removexattr(o)
	case *fs.Check:
		return ns.check(o)
	default:
		return opResult{}, command.ErrUnknown
	}
}

// store writes the changed inodes to the buffer.
func (ns *namespace) store() error {
	for _, i := range ns.loaded {
		var err error
		switch {
		case i.gone:
			err = ns.kv.Delete(inodeKey(i.Ino))
		case i.dirty:
			err = ns.kv.Set(inodeKey(i.Ino), encode(i))
		}
		if err != nil {
			return fmt.Errorf("store inode %d: %w", i.Ino, err)
		}
	}
	return nil
}
