package posix

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

const setAll = fs.SetMode | fs.SetUID | fs.SetGID | fs.SetSize | fs.SetAtime | fs.SetMtime

// setattr changes attributes; see fs.Setattr. Even without any field it sets Ctime, like
// chown(path, -1, -1).
func (ns *Namespace) setattr(o *fs.Setattr) (OpResult, error) {
	if o.Set&^setAll != 0 {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	i, err := ns.existingInode(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if err := ns.forbid(i, o.ForbiddenBy()); err != nil {
		return OpResult{}, err
	}
	if o.Set&fs.SetSize != 0 {
		if err := ns.truncate(i, o.Size); err != nil {
			return OpResult{}, err
		}
		i.Mtime = o.Time
	}
	if o.Set&fs.SetMode != 0 && i.Type == fs.TypeSymlink {
		return OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	o.Apply(&i.Attr)
	ns.Touch(i)
	if o.Set&fs.SetMode != 0 {
		return OpResult{Inode: i}, ns.chmodACL(i)
	}
	return OpResult{Inode: i}, nil
}

// truncate sets the size of a regular file. It unmaps the data beyond the new end, so that a later
// extension reads zeros.
func (ns *Namespace) truncate(i *record.Inode, size uint64) error {
	if err := record.CheckRegular(i); err != nil {
		return err
	}
	if size > fs.SizeMax {
		return record.Refuse(fs.ErrFileTooBig)
	}
	if size < i.Size {
		if err := ns.unmapRange(i, size, math.MaxUint64, ns.NewBudget()); err != nil {
			return err
		}
	}
	i.Size = size
	return nil
}
