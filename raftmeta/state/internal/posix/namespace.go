// Package posix implements the POSIX rules of every fs.Op on the records of the directory tree.
//
// The same code runs in the state machine and in mounts, so it must be deterministic, and it reaches
// all other records only through a Ledger.
package posix

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// Namespace applies operations to records, and buffers all writes. It runs on every node as a part
// of state.Apply, and in a mount on the records that it holds under leases (state.Partial).
//
// Its own methods are the rules for names and attributes. They build on those for data and inodes.
type Namespace struct {
	fileData
	HasOrder bool // there are cookie keys; a Partial sorts the names of a directory instead
	HasHints bool // inodes get a NameCookie
	HasTails bool // fs.SetTail is valid
}

// Ledger keeps the cluster's own records about the tree. The rules tell it what they are about to
// do, and it may refuse.
type Ledger interface {
	// CheckNewIno refuses an inode number that was never allocated, or that is in use.
	CheckNewIno(ino fs.Ino) error
	CountInode(i *record.Inode)
	AddOrphan(i *record.Inode) error
	DropOrphan(i *record.Inode) error
	// KeepName is called after an inode has lost a name in dir, and after AddOrphan if it was the last.
	KeepName(i, dir *record.Inode, name string, t fs.Time) error
	// JoinTreeForLink is called before an inode gets another name, in dir, and JoinTreeForRename
	// before a name moves between directories.
	JoinTreeForLink(i, dir *record.Inode) error
	JoinTreeForRename(i, from, to *record.Inode) error
	// CheckMapping refuses an extent whose bytes do not exist. AddReference and DropReference are
	// called when an extent is added or removed.
	CheckMapping(e *fs.Extent) error
	AddReference(i *record.Inode, e *fs.Extent) error
	DropReference(e *fs.Extent) error
}

func NewNamespace(kv record.Reader, l Ledger) Namespace {
	c := inodeCache{KV: record.NewOverlay(kv), Stored: kv, ledger: l, HasFlags: true, inodes: map[fs.Ino]*record.Inode{}}
	data := fileData{inodeCache: c, ExtentsLeft: fs.TxExtentsMax, inlineLeft: fs.TxBytesMax, tailLeft: fs.ExtentsMax}
	return Namespace{fileData: data, HasOrder: true}
}

// Reset drops everything that was read and changed, so that ns can be used again.
func (ns *Namespace) Reset() {
	ns.KV.Discard()
	clear(ns.inodes)
	clear(ns.Loaded)
	clear(ns.Touched)
	ns.Loaded, ns.Touched = ns.Loaded[:0], ns.Touched[:0]
	ns.ExtentsLeft, ns.inlineLeft = fs.TxExtentsMax, fs.TxBytesMax
	ns.tailLeft, ns.beganTail = fs.ExtentsMax, false
}

// Apply executes one operation. home is the root directory of the session if it is bound to a
// subtree, and 0 otherwise.
func (ns *Namespace) Apply(op fs.Op, home fs.Ino) (OpResult, error) {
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
	case *fs.CheckName:
		return OpResult{}, ns.checkName(o)
	default:
		return OpResult{}, command.ErrUnknown
	}
}

// OpResult holds the inodes that an operation changed or found; each may be nil.
type OpResult struct {
	Inode, parent, replaced *record.Inode
	N                       uint64
}

func (a OpResult) Result() fs.Result {
	r := fs.Result{N: a.N}
	for _, p := range []struct {
		from *record.Inode
		to   *fs.Attr
	}{{a.Inode, &r.Attr}, {a.parent, &r.Parent}, {a.replaced, &r.Replaced}} {
		if p.from != nil {
			*p.to = p.from.Attr
		}
	}
	return r
}

func (ns *Namespace) check(o *fs.Check) (OpResult, error) {
	i, err := ns.Inode(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if i == nil || i.Version != o.Version {
		return OpResult{}, record.Refuse(fs.ErrConflict)
	}
	return OpResult{Inode: i}, nil
}

func (ns *Namespace) checkName(o *fs.CheckName) error {
	p, err := ns.lookup(o.Parent, o.Name)
	if err == nil && p.Ino != o.Ino {
		err = record.Refuse(fs.ErrStale)
	}
	return err
}
