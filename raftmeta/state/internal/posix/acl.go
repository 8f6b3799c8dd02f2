package posix

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// setACL returns the value to store for a new ACL, or nil if nothing has to be stored. An access
// ACL also sets the permission bits of the mode.
func setACL(i *record.Inode, o *fs.Setxattr) ([]byte, error) {
	a, ok := record.ParseACL(o.Value)
	switch {
	case len(o.Value) > record.ACLMax:
		return nil, record.Refuse(fs.ErrXattrTooBig)
	case !ok:
		return nil, record.Refuse(fs.ErrInvalid)
	case i.Type == fs.TypeSymlink:
		return nil, record.Refuse(fs.ErrNotSupported)
	case o.Name == fs.XattrACLDefault && !i.IsDir():
		return nil, record.Refuse(fs.ErrAccess)
	case len(a) == 0:
		return nil, nil
	case o.Name == fs.XattrACLDefault:
		return o.Value, nil
	}
	i.Mode = i.Mode&^fs.ModePerm | a.Mode()
	if o.KillSetgid {
		i.Mode &^= fs.ModeSetgid
	}
	if a.Minimal() {
		return nil, nil
	}
	return o.Value, nil
}

// storedACL returns a decoded ACL of the inode, or nil if there is none.
func (ns *Namespace) storedACL(i *record.Inode, name string) (record.ACL, error) {
	x, err := ns.xattr(i, name)
	if err != nil || x == nil {
		return nil, err
	}
	a, ok := record.ParseACL(x.Value)
	if !ok || len(a) == 0 {
		return nil, record.Corrupt("inode %d has the invalid ACL %q: %x", i.Ino, name, x.Value)
	}
	return a, nil
}

// chmodACL changes the access ACL, if there is one, to agree with the new mode.
func (ns *Namespace) chmodACL(i *record.Inode) error {
	a, err := ns.storedACL(i, fs.XattrACLAccess)
	if err != nil || a == nil {
		return err
	}
	a.Chmod(i.Mode)
	return ns.Put(record.XattrKey(i.Ino, fs.XattrACLAccess), &record.Xattr{Value: a.Encode()})
}

// inherit applies to a new inode what its directory passes on. A set-gid directory passes on its
// group. A default ACL determines the permissions; without one, the umask does. dir is nil if there
// is no directory.
func (ns *Namespace) inherit(i, dir *record.Inode, umask uint32) error {
	if dir != nil && dir.Mode&fs.ModeSetgid != 0 {
		i.GID = dir.GID
		if i.IsDir() {
			i.Mode |= fs.ModeSetgid
		}
	}
	if i.Type == fs.TypeSymlink {
		return nil
	}
	if dir != nil {
		a, err := ns.storedACL(dir, fs.XattrACLDefault)
		if err != nil {
			return err
		}
		if a != nil {
			return ns.inheritACL(i, a)
		}
	}
	i.Mode &^= umask & fs.ModePerm
	return nil
}

// inheritACL sets the permissions of a new inode by the directory's default ACL. A new directory
// also gets the default ACL itself.
func (ns *Namespace) inheritACL(i *record.Inode, a record.ACL) error {
	if i.IsDir() {
		if err := ns.putXattr(i, fs.XattrACLDefault, nil, a.Encode()); err != nil {
			return err
		}
	}
	a.Restrict(i.Mode)
	i.Mode = i.Mode&^fs.ModePerm | a.Mode()
	if a.Minimal() {
		return nil
	}
	return ns.putXattr(i, fs.XattrACLAccess, nil, a.Encode())
}

// inheritNear is inherit for an inode that is created without a name (O_TMPFILE).
func (ns *Namespace) inheritNear(i *record.Inode, o *fs.Create) error {
	if o.Near == 0 {
		return ns.inherit(i, nil, o.Umask)
	}
	dir, err := ns.existingInode(o.Near)
	if err != nil {
		return err
	}
	if !dir.IsDir() {
		return record.Refuse(fs.ErrNotDir)
	}
	return ns.inherit(i, dir, o.Umask)
}
