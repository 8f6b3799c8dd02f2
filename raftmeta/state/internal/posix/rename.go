package posix

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// rename moves a name, or exchanges two names; see fs.Rename. A name that exists before and after
// keeps its cookie, and so does an entry that is renamed within its directory. So a listing in
// progress misses neither. The checks come in the same order as in Linux: names, flags, loops,
// types.
func (ns *Namespace) rename(o *fs.Rename) (OpResult, error) {
	if o.Flags != 0 && o.Flags != fs.RenameNoReplace && o.Flags != fs.RenameExchange {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	from, moved, err := ns.lookupExisting(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	to, err := ns.lookup(o.NewParent, o.NewName)
	if err != nil {
		return OpResult{}, err
	}
	if !to.exists() {
		if err := ns.forbid(to.dir, fs.Immutable); err != nil {
			return OpResult{}, err
		}
		return ns.move(o, from, to, moved)
	}
	if o.Flags == fs.RenameNoReplace {
		return OpResult{}, record.Refuse(fs.ErrExist)
	}
	if from.Ino == to.Ino { // rename(2) does nothing with two names of one file
		return OpResult{Inode: moved, parent: to.dir}, nil
	}
	other, err := ns.MustInode(to.Ino)
	if err == nil {
		err = ns.mayRemove(to.dir, other)
	}
	if err != nil {
		return OpResult{}, err
	}
	if o.Flags == fs.RenameExchange {
		return ns.exchange(o, from, to, moved, other)
	}
	return ns.replace(o, from, to, moved, other)
}

// move renames to a name that does not exist.
func (ns *Namespace) move(o *fs.Rename, from, to *slot, moved *record.Inode) (OpResult, error) {
	if o.Flags == fs.RenameExchange {
		return OpResult{}, record.Refuse(fs.ErrNotExist)
	}
	if err := ns.checkNoLoop(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	if err := ns.ledger.JoinTreeForRename(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	cookie := from.Cookie
	if from.dir != to.dir {
		cookie = to.dir.NextCookie
		to.dir.NextCookie++
	}
	if err := ns.removeEntry(from); err != nil {
		return OpResult{}, err
	}
	unlinkSubdir(from.dir, moved)
	return ns.finishRename(o, from, to, moved, cookie)
}

// replace renames to a name that exists. The inode with that name loses it.
func (ns *Namespace) replace(o *fs.Rename, from, to *slot, moved, victim *record.Inode) (OpResult, error) {
	if err := ns.checkNoLoop(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	switch {
	case moved.IsDir() && !victim.IsDir():
		return OpResult{}, record.Refuse(fs.ErrNotDir)
	case !moved.IsDir() && victim.IsDir():
		return OpResult{}, record.Refuse(fs.ErrIsDir)
	case victim.IsDir() && victim.Entries > 0:
		return OpResult{}, record.Refuse(fs.ErrNotEmpty)
	}
	if err := ns.ledger.JoinTreeForRename(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	cookie := to.Cookie
	for _, gone := range []struct {
		place *slot
		inode *record.Inode
	}{{from, moved}, {to, victim}} {
		if err := ns.removeEntry(gone.place); err != nil {
			return OpResult{}, err
		}
		unlinkSubdir(gone.place.dir, gone.inode)
	}
	result, err := ns.finishRename(o, from, to, moved, cookie)
	if err != nil {
		return OpResult{}, err
	}
	result.replaced = victim
	return result, ns.dropName(victim, to, o.Time)
}

// finishRename adds moved to its new directory, under the given cookie. The caller has removed the
// old entries from both slots.
func (ns *Namespace) finishRename(o *fs.Rename, from, to *slot, moved *record.Inode, cookie fs.Cookie) (OpResult, error) {
	if err := linkSubdir(to.dir, moved); err != nil {
		return OpResult{}, err
	}
	if err := ns.moveParent(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	ns.touchCtime(moved, o.Time)
	ns.touchMtime(from.dir, o.Time)
	ns.touchMtime(to.dir, o.Time)
	return OpResult{Inode: moved, parent: to.dir}, ns.addEntryAt(to, moved, cookie)
}

// exchange swaps two names. Their inodes may have any types.
func (ns *Namespace) exchange(o *fs.Rename, from, to *slot, moved, other *record.Inode) (OpResult, error) {
	if err := ns.checkNoLoop(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	if err := ns.checkNoLoop(other, to.dir, from.dir); err != nil {
		return OpResult{}, err
	}
	if err := ns.ledger.JoinTreeForRename(moved, from.dir, to.dir); err != nil {
		return OpResult{}, err
	}
	if err := ns.ledger.JoinTreeForRename(other, to.dir, from.dir); err != nil {
		return OpResult{}, err
	}
	fromCookie, toCookie := from.Cookie, to.Cookie
	if err := ns.removeEntry(from); err != nil {
		return OpResult{}, err
	}
	if err := ns.removeEntry(to); err != nil {
		return OpResult{}, err
	}
	unlinkSubdir(from.dir, moved)
	unlinkSubdir(to.dir, other)
	result, err := ns.finishRename(o, from, to, moved, toCookie)
	if err != nil {
		return OpResult{}, err
	}
	if err := linkSubdir(from.dir, other); err != nil {
		return OpResult{}, err
	}
	if err := ns.moveParent(other, to.dir, from.dir); err != nil {
		return OpResult{}, err
	}
	ns.touchCtime(other, o.Time)
	result.replaced = other
	return result, ns.addEntryAt(from, other, fromCookie)
}

// depthMax bounds how many directories lie above each other. It only ends the search in a broken
// tree.
const depthMax = 1 << 24

// checkNoLoop refuses with ErrLoop to move a directory into itself or into one of its descendants.
// It walks up from the new parent. Files, and directories that stay in their parent, need no walk.
func (ns *Namespace) checkNoLoop(moved, from, to *record.Inode) error {
	if !moved.IsDir() || from == to {
		return nil
	}
	at := to
	for depth := range depthMax {
		if at == moved {
			return record.Refuse(fs.ErrLoop)
		}
		if at.Ino == fs.RootIno {
			return nil
		}
		if at.Nlink == 0 { // fs.RemoveTree has removed it, and has not checked the permissions for moved
			return record.Refuse(fs.ErrNotExist)
		}
		if at.Parent == at.Ino { // the top of a subtree, in the records of its mount; the cluster must decide
			break
		}
		if err := ns.spendAncestor(depth); err != nil {
			return err
		}
		up, err := ns.MustInode(at.Parent)
		if err != nil {
			return err
		}
		at = up
	}
	return record.Corrupt("the parents of directory %d form a loop", to.Ino)
}

// spendAncestor counts a step of checkNoLoop. A new parent that lies too deep is ErrCrossDevice, so that
// mv copies.
func (ns *Namespace) spendAncestor(depth int) error {
	if ns.AncestorsLeft == nil {
		return nil
	}
	*ns.AncestorsLeft--
	switch {
	case depth >= record.AncestorsMax:
		return record.Refuse(fs.ErrCrossDevice)
	case *ns.AncestorsLeft < 0:
		return record.Refuse(fs.ErrTooManyExtents)
	}
	return nil
}
