package posix

import (
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

func checkXattrName(name string) error {
	switch {
	case name == "" || strings.Contains(name, "\x00"):
		return record.Refuse(fs.ErrInvalid)
	case len(name) > fs.NameMax:
		return record.Refuse(fs.ErrNameTooLong)
	}
	return nil
}

func (ns *Namespace) setxattr(o *fs.Setxattr) (OpResult, error) {
	if o.Flags == fs.XattrSetFlags && ns.HasFlags {
		return ns.setFlags(o)
	}
	if o.Flags != 0 && o.Flags != fs.XattrCreate && o.Flags != fs.XattrReplace {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	if len(o.Value) > fs.XattrMax {
		return OpResult{}, record.Refuse(fs.ErrXattrTooBig)
	}
	i, old, err := ns.findXattr(o.Ino, o.Name)
	if err == nil {
		err = ns.forbid(i, fixed)
	}
	if err != nil {
		return OpResult{}, err
	}
	if old != nil && o.Flags == fs.XattrCreate {
		return OpResult{}, record.Refuse(fs.ErrExist)
	}
	if old == nil && o.Flags == fs.XattrReplace {
		return OpResult{}, record.Refuse(fs.ErrNoXattr)
	}
	value := o.Value
	if fs.IsACL(o.Name) {
		if value, err = setACL(i, o); err != nil {
			return OpResult{}, err
		}
	}
	ns.touchCtime(i, o.Time)
	if value == nil && fs.IsACL(o.Name) {
		return OpResult{Inode: i}, ns.dropXattr(i, o.Name, old)
	}
	return OpResult{Inode: i}, ns.putXattr(i, o.Name, old, value)
}

// putXattr stores an extended attribute. old is the value that it replaces, or nil.
func (ns *Namespace) putXattr(i *record.Inode, name string, old *record.Xattr, value []byte) error {
	size := i.XattrBytes + uint64(len(name)+len(value))
	if old != nil {
		size -= uint64(len(name) + len(old.Value))
	}
	if size > fs.XattrsMax {
		return record.Refuse(fs.ErrXattrTooBig)
	}
	i.XattrBytes = size
	return ns.Put(record.XattrKey(i.Ino, name), &record.Xattr{Value: value})
}

// dropXattr deletes an extended attribute. It does nothing if old is nil.
func (ns *Namespace) dropXattr(i *record.Inode, name string, old *record.Xattr) error {
	if old == nil {
		return nil
	}
	i.XattrBytes -= uint64(len(name) + len(old.Value))
	return ns.KV.Delete(record.XattrKey(i.Ino, name))
}

// removexattr removes an extended attribute. Removing an ACL that does not exist is no error,
// because an inode without a stored ACL has an implicit one.
func (ns *Namespace) removexattr(o *fs.Removexattr) (OpResult, error) {
	i, old, err := ns.findXattr(o.Ino, o.Name)
	if err == nil {
		by := fixed
		if o.Name == fs.CapabilityXattr { // an append removes it
			by = fs.Immutable
		}
		err = ns.forbid(i, by)
	}
	if err != nil {
		return OpResult{}, err
	}
	if old == nil && fs.IsACL(o.Name) {
		return OpResult{Inode: i}, nil
	}
	if old == nil {
		return OpResult{}, record.Refuse(fs.ErrNoXattr)
	}
	ns.touchCtime(i, o.Time)
	return OpResult{Inode: i}, ns.dropXattr(i, o.Name, old)
}

// findXattr returns an inode and an extended attribute that is about to be changed.
func (ns *Namespace) findXattr(ino fs.Ino, name string) (*record.Inode, *record.Xattr, error) {
	if err := checkXattrName(name); err != nil {
		return nil, nil, err
	}
	i, err := ns.existingInode(ino)
	if err != nil {
		return nil, nil, err
	}
	if name == fs.XattrInodeFlags && ns.HasFlags {
		return nil, nil, record.Refuse(fs.ErrNotSupported)
	}
	x, err := ns.xattr(i, name)
	return i, x, err
}

// xattr returns an extended attribute, or nil if there is none.
func (ns *inodeCache) xattr(i *record.Inode, name string) (*record.Xattr, error) {
	if i.XattrBytes == 0 {
		return nil, nil
	}
	x := &record.Xattr{}
	ok, err := record.Get(ns.KV, record.XattrKey(i.Ino, name), x)
	if err != nil || !ok {
		return nil, err
	}
	return x, nil
}
