package posix

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

const setAll = fs.SetMode | fs.SetUID | fs.SetGID | fs.SetSize | fs.SetAtime | fs.SetMtime | fs.SetTail

// setattr changes attributes; see fs.Setattr. Even without any field it sets Ctime, like
// chown(path, -1, -1).
func (ns *Namespace) setattr(o *fs.Setattr) (OpResult, error) {
	leavesTail := o.Set&fs.SetTail != 0
	if o.Set&^setAll != 0 || leavesTail && !ns.HasTails {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	i, err := ns.existingInode(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if o.Set == fs.SetTail {
		return ns.shortenTail(i)
	}
	if err := ns.forbid(i, o.ForbiddenBy()); err != nil {
		return OpResult{}, err
	}
	if o.Set&fs.SetSize != 0 {
		if err := ns.truncate(i, o.Size, leavesTail); err != nil {
			return OpResult{}, err
		}
		i.Mtime, i.Promised = o.Time, min(i.Promised, o.Size)
	}
	if o.Set&fs.SetMode != 0 && i.Type == fs.TypeSymlink {
		return OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	o.Apply(&i.Attr)
	ns.Touch(i)
	r := OpResult{Inode: i}
	if leavesTail {
		r.N = tailsOf(i)
	}
	if o.Set&fs.SetMode != 0 {
		return r, ns.chmodACL(i)
	}
	return r, nil
}

// truncate sets the size of a regular file. A later extension reads zeros.
func (ns *fileData) truncate(i *record.Inode, size uint64, leavesTail bool) (err error) {
	if err := record.CheckRegular(i); err != nil {
		return err
	}
	if size > fs.SizeMax {
		return record.Refuse(fs.ErrFileTooBig)
	}
	switch {
	case size >= i.Size:
		err = ns.prepareGrowth(i, size)
	case leavesTail:
		err = ns.beginTail(i, size)
	default:
		err = ns.unmapRange(i, size, math.MaxUint64, ns.NewBudget())
	}
	if err != nil {
		return err
	}
	i.Size = size
	discountTail(i)
	return nil
}

// The flags of chattr(1) are an extended attribute, fs.XattrInodeFlags. So an inode that has no
// extended attributes costs no look-up, and neither records nor messages have a field for them.

// fixed are the flags with which an inode keeps its names and attributes.
const fixed = fs.Immutable | fs.AppendOnly

// Flags returns the flags of an inode. Before inodes had flags, the attribute could have any value,
// and a malformed one means none.
func (ns *inodeCache) Flags(i *record.Inode) (fs.InodeFlags, error) {
	if !ns.HasFlags {
		return 0, nil
	}
	x, err := ns.xattr(i, fs.XattrInodeFlags)
	if err != nil || x == nil {
		return 0, err
	}
	f, _ := fs.DecodeInodeFlags(x.Value)
	return f, nil
}

// forbid refuses a change of an inode that has one of the given flags.
func (ns *inodeCache) forbid(i *record.Inode, by fs.InodeFlags) error {
	f, err := ns.Flags(i)
	if err == nil && f&by != 0 {
		return record.Refuse(fs.ErrPermission)
	}
	return err
}

// mayRemove refuses to take an inode's name away from a directory if the flags of one of them forbid
// that.
func (ns *inodeCache) mayRemove(dir, i *record.Inode) error {
	if err := ns.forbid(dir, fixed); err != nil {
		return err
	}
	return ns.forbid(i, fixed)
}

// mayWrite refuses to change the data of a file from an offset on if its flags forbid that.
func (ns *inodeCache) mayWrite(i *record.Inode, off uint64) error {
	if off >= i.Size {
		return ns.forbid(i, fs.Immutable)
	}
	return ns.forbid(i, fixed)
}

// setFlags replaces the flags of a file or directory; see fs.XattrSetFlags. Who may do that, the
// mount's kernel has checked.
func (ns *Namespace) setFlags(o *fs.Setxattr) (OpResult, error) {
	f, ok := fs.DecodeInodeFlags(o.Value)
	if !ok || o.Name != fs.XattrInodeFlags {
		return OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	i, err := ns.existingInode(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if i.Type != fs.TypeRegular && !i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrNotSupported)
	}
	old, err := ns.xattr(i, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	ns.touchCtime(i, o.Time)
	if f == 0 {
		return OpResult{Inode: i}, ns.dropXattr(i, o.Name, old)
	}
	return OpResult{Inode: i}, ns.putXattr(i, o.Name, old, o.Value)
}
