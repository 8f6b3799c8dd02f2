package posix

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Inode returns the only copy of an inode, nil if the inode does not exist.
func (ns *Namespace) Inode(ino fs.Ino) (*record.Inode, error) {
	if i, ok := ns.inodes[ino]; ok {
		if i.Gone {
			return nil, nil
		}
		return i, nil
	}
	i, err := record.ReadInode(ns.Stored, ino)
	if err != nil || i == nil {
		return nil, err
	}
	ns.cacheInode(i)
	return i, nil
}

// AddInode adds a new inode.
func (ns *Namespace) AddInode(i *record.Inode) {
	ns.cacheInode(i)
	ns.Touch(i)
	ns.ledger.CountInode(i)
}

func (ns *Namespace) cacheInode(i *record.Inode) {
	ns.inodes[i.Ino] = i
	ns.Loaded = append(ns.Loaded, i)
}

// existingInode is inode, but refuses with ErrNotExist.
func (ns *Namespace) existingInode(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.Inode(ino)
	if err == nil && i == nil {
		return nil, record.Refuse(fs.ErrNotExist)
	}
	return i, err
}

// MustInode returns an inode that another record refers to. If it is missing, the store is broken.
func (ns *Namespace) MustInode(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.Inode(ino)
	if err == nil && i == nil {
		return nil, record.Corrupt("inode %d is missing, but another record refers to it", ino)
	}
	return i, err
}

// dir returns a directory that can have entries. A directory that was removed while open cannot.
func (ns *Namespace) dir(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.existingInode(ino)
	if err != nil {
		return nil, err
	}
	if !i.IsDir() {
		return nil, record.Refuse(fs.ErrNotDir)
	}
	if i.Nlink == 0 {
		return nil, record.Refuse(fs.ErrNotExist)
	}
	return i, nil
}

// regularFile returns a regular file and refuses other types.
func (ns *Namespace) regularFile(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.existingInode(ino)
	if err != nil {
		return nil, err
	}
	return i, record.CheckRegular(i)
}

// Touch marks an inode as changed: it will be stored, with a new Version.
func (ns *Namespace) Touch(i *record.Inode) {
	i.Dirty = true
	if !i.Touched {
		i.Touched = true
		ns.Touched = append(ns.Touched, i)
	}
}

// touchCtime marks an inode as changed at t. touchMtime does the same for a change of its data or
// entries.
func (ns *Namespace) touchCtime(i *record.Inode, t fs.Time) {
	i.Ctime = t
	ns.Touch(i)
}

func (ns *Namespace) touchMtime(i *record.Inode, t fs.Time) {
	i.Mtime = t
	ns.touchCtime(i, t)
}

// touchWritten is touchMtime after a write to a file. With killPriv it also clears the set-id bits.
func (ns *Namespace) touchWritten(i *record.Inode, t fs.Time, killPriv bool) {
	if killPriv {
		i.KillPriv()
	}
	ns.touchMtime(i, t)
}

// RemoveOrphan is called when an orphan gets its first name, or is being reaped.
func (ns *Namespace) RemoveOrphan(i *record.Inode) error {
	i.Nameless = false
	if err := ns.detachOrphan(i); err != nil {
		return err
	}
	return ns.ledger.DropOrphan(i)
}
