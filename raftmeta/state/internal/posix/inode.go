package posix

import (
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// inodeCache decodes each inode once, so that a transaction with many operations in one directory
// stores that directory once.
type inodeCache struct {
	KV       *record.Overlay
	Stored   record.Reader // the records as they were before; changed inodes are in inodes until Store
	ledger   Ledger
	Level    uint64 // the feature level that chooses the form of the records
	HasFlags bool   // inodes can have flags; see attributes.go
	// AncestorsLeft is how many directories the loop checks of renames may still pass; nil: any number.
	AncestorsLeft *int
	// LacksParents reports whether Stored has none of the parent keys of a file; nil: it has all.
	LacksParents func(fs.Ino) bool

	encoder record.Encoder
	inodes  map[fs.Ino]*record.Inode
	Loaded  []*record.Inode // the same inodes, in the order of loading
	Touched []*record.Inode // changed by the current operation, in that order
}

// Put stores a record.
func (ns *inodeCache) Put(key []byte, r record.Value) error {
	return ns.KV.Set(key, ns.encoder.EncodeAt(ns.Level, r))
}

// Inode returns the only copy of an inode, nil if the inode does not exist.
func (ns *inodeCache) Inode(ino fs.Ino) (*record.Inode, error) {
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

func (ns *inodeCache) AddInode(i *record.Inode) {
	ns.cacheInode(i)
	ns.Touch(i)
	ns.ledger.CountInode(i)
}

func (ns *inodeCache) cacheInode(i *record.Inode) {
	ns.inodes[i.Ino] = i
	ns.Loaded = append(ns.Loaded, i)
}

// existingInode is Inode, but refuses with ErrNotExist.
func (ns *inodeCache) existingInode(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.Inode(ino)
	if err == nil && i == nil {
		return nil, record.Refuse(fs.ErrNotExist)
	}
	return i, err
}

// MustInode returns an inode that another record refers to. If it is missing, the store is broken.
func (ns *inodeCache) MustInode(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.Inode(ino)
	if err == nil && i == nil {
		return nil, record.Corrupt("inode %d is missing, but another record refers to it", ino)
	}
	return i, err
}

// dir returns a directory that can have entries. A directory that was removed while open cannot.
func (ns *inodeCache) dir(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.existingInode(ino)
	if err != nil {
		return nil, err
	}
	if !i.IsDir() {
		return nil, record.Refuse(fs.ErrNotDir)
	}
	if i.Nlink == 0 && !IsStage(i) {
		return nil, record.Refuse(fs.ErrNotExist)
	}
	return i, nil
}

// regularFile returns a regular file and refuses other types.
func (ns *inodeCache) regularFile(ino fs.Ino) (*record.Inode, error) {
	i, err := ns.existingInode(ino)
	if err != nil {
		return nil, err
	}
	return i, record.CheckRegular(i)
}

// Touch marks an inode as changed: it will be stored, with a new Version.
func (ns *inodeCache) Touch(i *record.Inode) {
	i.Dirty = true
	if !i.Touched {
		i.Touched = true
		ns.Touched = append(ns.Touched, i)
	}
}

// touchCtime marks an inode as changed at t. touchMtime does the same for a change of its data or
// entries.
func (ns *inodeCache) touchCtime(i *record.Inode, t fs.Time) {
	i.Ctime = t
	ns.Touch(i)
}

func (ns *inodeCache) touchMtime(i *record.Inode, t fs.Time) {
	i.Mtime = t
	ns.touchCtime(i, t)
}

// touchWritten is touchMtime after a write to a file. With killPriv it also clears the set-id bits.
func (ns *inodeCache) touchWritten(i *record.Inode, t fs.Time, killPriv bool) {
	if killPriv {
		i.KillPriv()
	}
	ns.touchMtime(i, t)
}

// RemoveOrphan is called when an orphan gets its first name, or is being reaped.
func (ns *inodeCache) RemoveOrphan(i *record.Inode) error {
	i.Nameless, i.Replaces, i.Upload = false, false, record.Upload{}
	if err := ns.detachOrphan(i); err != nil {
		return err
	}
	return ns.ledger.DropOrphan(i)
}

// Store writes the changed inodes to the buffer.
func (ns *inodeCache) Store() error {
	for _, i := range ns.Loaded {
		var err error
		switch {
		case i.Gone:
			err = ns.KV.Delete(record.InodeKey(i.Ino))
		case i.Dirty:
			err = ns.Put(record.InodeKey(i.Ino), i)
		}
		if err != nil {
			return fmt.Errorf("store inode %d: %w", i.Ino, err)
		}
	}
	return nil
}
