package posix

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Detach removes the name of a directory that may have entries; see fs.RemoveTree. The caller must
// see to it that Prune removes them.
func (ns *Namespace) Detach(o *fs.RemoveTree) (OpResult, error) {
	p, i, err := ns.lookupExisting(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	if !i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrNotDir)
	}
	return ns.remove(p, i, o.Time)
}

// Prune removes a name from a directory in a detached tree, unless it does not exist or belongs to a
// directory with entries. Flags do not stop it: they were checked before Detach, and the tree counts
// as removed since. The directory keeps its mtime, with which it comes back from the trash.
//
// From record.PruneDepth on it also removes the name of a directory with entries, and returns that directory.
func (ns *Namespace) Prune(dir *record.Inode, name string, t fs.Time, depth int, level uint64) (detached fs.Ino, _ error) {
	p := &slot{dir: dir, name: name}
	if ok, err := record.Get(ns.KV, record.NameKey(dir.Ino, name), &p.Dentry); err != nil || !ok {
		return 0, err
	}
	i, err := ns.MustInode(p.Ino)
	if err != nil || i.Entries > 0 && depth < record.PruneDepth(level) {
		return 0, err
	}
	if i.Entries > 0 {
		detached = i.Ino
	}
	if err := ns.removeEntry(p); err != nil {
		return 0, err
	}
	if dir.Nlink > 0 {
		unlinkSubdir(dir, i)
	}
	ns.Touch(dir)
	changed := i.Ctime
	err = ns.dropName(i, p, t)
	if level >= record.LevelPruneKeepsCtime && i.Nlink > 0 {
		i.Ctime = max(changed, t)
	}
	return detached, err
}
