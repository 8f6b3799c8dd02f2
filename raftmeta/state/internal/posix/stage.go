package posix

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// A stage is a directory that was created without a name. It is an orphan, but unlike a removed
// directory it can have entries. No directory can be moved into it, so it never contains the
// directory that it was made in, which is its ParentDir.

// IsStage reports whether an inode is a stage.
func IsStage(i *record.Inode) bool { return i.Nameless && i.IsDir() }

// CreateStage creates a stage in the directory o.Near.
func (ns *Namespace) CreateStage(o *fs.Create) (OpResult, error) {
	if o.Name != "" || o.Target != "" {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	if err := ns.ledger.CheckNewIno(o.Ino); err != nil {
		return OpResult{}, err
	}
	near, err := ns.dir(o.Near)
	if err != nil {
		return OpResult{}, err
	}
	i := newInode(o)
	if err := ns.inherit(i, near, o.Umask); err != nil {
		return OpResult{}, err
	}
	i.Nlink, i.Nameless, i.Tree = 0, true, near.Tree
	ns.attachOrphan(i, near)
	ns.AddInode(i)
	return OpResult{Inode: i}, ns.ledger.AddOrphan(i)
}
