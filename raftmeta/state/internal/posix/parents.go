package posix

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// To find out where an inode lies, the state records its parent directories: Attr.Parent for a
// directory, inode.ParentDir for an inode with one name, and one key per parent directory for a
// file with hard links. An orphan keeps the directory that held its last name.

// addParent records that an inode got a name in dir. Nlink already includes that name.
func (ns *inodeCache) addParent(i, dir *record.Inode) error {
	switch {
	case i.IsDir():
		return nil
	case i.Nlink == 1:
		i.ParentDir = dir.Ino
		return nil
	case i.Nlink == 2:
		if err := ns.adjustParentCount(i, i.ParentDir, 1); err != nil {
			return err
		}
		if err := ns.addHint(i, i.ParentDir); err != nil {
			return err
		}
		i.ParentDir = 0
	case ns.LacksParents != nil && ns.LacksParents(i.Ino): // a further name cannot fail because of them
		return nil
	}
	return ns.adjustParentCount(i, dir.Ino, 1)
}

// moveParent records that a name of an inode moved to another directory.
func (ns *inodeCache) moveParent(i, from, to *record.Inode) error {
	switch {
	case i.IsDir() || from == to:
		return nil
	case i.Nlink == 1:
		i.ParentDir = to.Ino
		return nil
	}
	if err := ns.adjustParentCount(i, from.Ino, -1); err != nil {
		return err
	}
	return ns.adjustParentCount(i, to.Ino, 1)
}

// removeParent records that an inode lost a name in dir but still has others. Nlink no longer
// includes the lost name.
func (ns *inodeCache) removeParent(i, dir *record.Inode) error {
	if err := ns.adjustParentCount(i, dir.Ino, -1); err != nil || i.Nlink > 1 {
		return err
	}
	parents, err := record.ReadParents(ns.KV, i.Ino, 2)
	if err != nil {
		return err
	}
	if len(parents) != 1 {
		return record.Corrupt("inode %d has one name, but the parent directories %v", i.Ino, parents)
	}
	i.ParentDir = parents[0]
	key, r := record.ParentKey(i.Ino, i.ParentDir), record.ParentCount{}
	if _, err := record.Get(ns.KV, key, &r); err != nil {
		return err
	}
	i.NameCookie = 0
	if len(r.Cookies) > 0 {
		i.NameCookie = r.Cookies[0]
	}
	return ns.KV.Delete(key)
}

// hintsMax is for how many names in one directory a file has hints.
const hintsMax = 256

// addHint copies the NameCookie of a file with hard links to its record for dir.
func (ns *inodeCache) addHint(i *record.Inode, dir fs.Ino) error {
	if i.NameCookie == 0 {
		return nil
	}
	return ns.changeHints(i, dir, func(cookies []fs.Cookie) []fs.Cookie {
		if len(cookies) == hintsMax || slices.Contains(cookies, i.NameCookie) {
			return cookies
		}
		return append(cookies, i.NameCookie)
	})
}

// removeHint is called before an entry is removed.
func (ns *Namespace) removeHint(p *slot) error {
	if !ns.HasHints {
		return nil
	}
	i, err := ns.MustInode(p.Ino)
	if err != nil {
		return err
	}
	return ns.changeHints(i, p.dir.Ino, func(cookies []fs.Cookie) []fs.Cookie {
		return slices.DeleteFunc(cookies, func(c fs.Cookie) bool { return c == p.Cookie })
	})
}

// changeHints does nothing for an inode without hard links.
func (ns *inodeCache) changeHints(i *record.Inode, dir fs.Ino, change func([]fs.Cookie) []fs.Cookie) error {
	if i.IsDir() || i.Nlink < 2 {
		return nil
	}
	key, r := record.ParentKey(i.Ino, dir), record.ParentCount{}
	if found, err := record.Get(ns.KV, key, &r); err != nil || !found {
		return err
	}
	r.Cookies = change(r.Cookies)
	return ns.Put(key, &r)
}

func (ns *inodeCache) adjustParentCount(i *record.Inode, dir fs.Ino, by int) error {
	key, r := record.ParentKey(i.Ino, dir), record.ParentCount{}
	if _, err := record.Get(ns.KV, key, &r); err != nil {
		return err
	}
	if by < 0 && r.N == 0 {
		return record.Corrupt("inode %d loses a name in directory %d, but has none there", i.Ino, dir)
	}
	if r.N += uint64(by); r.N == 0 {
		return ns.KV.Delete(key)
	}
	return ns.Put(key, &r)
}

// attachOrphan records dir as the last parent of a new orphan. dir cannot be reaped before the
// orphan.
func (ns *inodeCache) attachOrphan(i, dir *record.Inode) {
	i.ParentDir = dir.Ino
	dir.OrphanCount++
	i.Dirty, dir.Dirty = true, true
}

// detachOrphan undoes attachOrphan, because the inode was reaped or got a name.
func (ns *inodeCache) detachOrphan(i *record.Inode) error {
	if i.ParentDir == 0 {
		return nil
	}
	dir, err := ns.MustInode(i.ParentDir)
	if err != nil {
		return err
	}
	if dir.OrphanCount == 0 {
		return record.Corrupt("directory %d loses an orphan, but has none", dir.Ino)
	}
	dir.OrphanCount--
	i.ParentDir = 0
	i.Dirty, dir.Dirty = true, true
	return nil
}
