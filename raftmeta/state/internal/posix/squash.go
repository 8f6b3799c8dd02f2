package posix

import (
	"cmp"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// What a machine may do whose certificate has an fs.Squash; see ../../DESIGN.md, "Squashed sessions".

// Files is what permission checks read: the state, or the cache of a mount.
type Files interface {
	// Attr returns nil for an inode that does not exist.
	Attr(ino fs.Ino) (*fs.Attr, error)
	// AccessACL returns nil for an inode that has none.
	AccessACL(ino fs.Ino) ([]byte, error)
	// Child returns 0 if there is no such name.
	Child(dir fs.Ino, name string) (fs.Ino, error)
}

// Squashed permits what one of the users of a Squash could do. Without a Squash it permits everything.
// It does not look at the directories above an inode.
type Squashed struct {
	Squash fs.Squash
	Files  Files
}

// Squashed returns the permission checks for the records of ns, with its changes.
func (ns *Namespace) Squashed(s fs.Squash) Squashed { return Squashed{s, namespaceFiles{ns}} }

// SquashedIn returns the permission checks for the records of r.
func SquashedIn(r record.Reader, s fs.Squash) Squashed { return Squashed{s, storedFiles{r}} }

// MayOpen reports whether a user has all permissions in want (PermRead, …) for an inode.
func (s Squashed) MayOpen(a *fs.Attr, want uint32) (bool, error) {
	owns := s.owns(a)
	if owns && !s.Squash.All {
		return true, nil // the machine may act as the owner, who may change the mode
	}
	var acl []byte
	if !owns {
		var err error
		if acl, err = s.Files.AccessACL(a.Ino); err != nil {
			return false, err
		}
	}
	for _, u := range s.candidates(a, acl) {
		if ok, err := u.Permits(a, acl, want); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

// MayUse is MayOpen for an inode that may be open already. As in NFS, the mode does not bind the owner:
// a program may create a file with the mode 0444, and then write it.
func (s Squashed) MayUse(a *fs.Attr, want uint32) (bool, error) {
	if s.owns(a) {
		return true, nil
	}
	return s.MayOpen(a, want)
}

func (s Squashed) owns(a *fs.Attr) bool { return s.Squash.AllowsUser(a.UID) }

// candidates returns one user of the Squash for each way in which the inode may grant permissions.
func (s Squashed) candidates(a *fs.Attr, acl []byte) []User {
	if s.Squash.All {
		return []User{{s.Squash.UID, []uint32{s.Squash.GID}}}
	}
	const stranger = 1<<32 - 1 // no inode and no entry of an ACL has this id
	list := []User{{UID: stranger}}
	if s.Squash.AllowsGroup(a.GID) {
		list = append(list, User{stranger, []uint32{a.GID}})
	}
	entries, _ := record.ParseACL(acl) // Permits reports a malformed one
	for _, e := range entries {
		switch {
		case e.Tag == record.ACLUser && s.Squash.AllowsUser(e.ID):
			list = append(list, User{UID: e.ID})
		case e.Tag == record.ACLGroup && s.Squash.AllowsGroup(e.ID):
			list = append(list, User{stranger, []uint32{e.ID}})
		}
	}
	return list
}

// Permit refuses an operation with ErrAccess or ErrPermission, as Linux would. It leaves inodes and names
// that do not exist to the operation's own rules. It refuses all operations that it does not know.
func (s Squashed) Permit(op fs.Op) error {
	if !s.Squash.On() {
		return nil
	}
	// partial: the other operations are for root
	switch o := op.(type) {
	case *fs.Check, *fs.UpdateAtime, *fs.HoldSnapshot:
		return nil
	case *fs.EmptyTrash:
		return onlyRoot(!s.Squash.AllowsUser(o.Owner))
	case *fs.CheckName:
		return s.with(o.Parent, func(d *fs.Attr) error { return refuseUnless(s.MayOpen(d, PermExecute)) })
	case *fs.Create:
		return s.create(o)
	case *fs.Link:
		return cmp.Or(s.addName(o.Parent, o.Name), s.with(o.Ino, s.link))
	case *fs.Unlink:
		return s.removeName(o.Parent, o.Name, false)
	case *fs.Rmdir:
		return s.removeName(o.Parent, o.Name, false)
	case *fs.Rename:
		moves := o.Parent != o.NewParent
		return cmp.Or(s.removeName(o.Parent, o.Name, moves),
			s.removeName(o.NewParent, o.NewName, moves && o.Flags&fs.RenameExchange != 0))
	case *fs.Setattr:
		return s.with(o.Ino, func(a *fs.Attr) error { return s.setattr(a, o) })
	case *fs.Write, *fs.Allocate:
		return s.with(fs.Changed(op), s.write)
	case *fs.Announce:
		return cmp.Or(s.with(o.Ino, s.write), s.with(o.Replaces, s.write))
	case *fs.Promise:
		return s.with(o.Ino, s.write)
	case *fs.KeepContent:
		return s.with(o.Ino, s.write)
	case *fs.Clone:
		read := func(a *fs.Attr) error { return refuseUnless(s.MayUse(a, PermRead)) }
		return cmp.Or(s.with(o.Src, read), s.with(o.Dst, s.write))
	case *fs.Setxattr:
		return s.with(o.Ino, func(a *fs.Attr) error { return s.setxattr(a, o) })
	case *fs.Removexattr:
		if o.Name == fs.CapabilityXattr { // comes with a write
			return s.with(o.Ino, s.write)
		}
		return s.with(o.Ino, func(a *fs.Attr) error { return s.changeXattr(a, o.Name) })
	}
	return record.Refuse(fs.ErrAccess)
}

// MayReadPast reports whether a Squash may read the content that an inode has in a snapshot or in the
// trash, given that its permissions there allow that. It must own the inode, or be allowed to read and
// write it as it was last seen. A temporary snapshot counts as the present.
func MayReadPast(now record.Reader, s fs.Squash, in fs.SnapshotID, then *fs.Attr) (bool, error) {
	if s.AllowsUser(then.UID) {
		return true, nil
	}
	last, err := record.ReadPresentOrKept(now, then.Ino)
	if last != nil {
		if ok, err := SquashedIn(now, s).MayUse(&last.Attr, PermRead|PermWrite); ok || err != nil {
			return ok, err
		}
	}
	if err != nil {
		return false, err
	}
	return record.IsTemporary(now, in)
}

// PermitTrashSetting refuses a change of fs.XattrTrash, unless the directory's owner makes it for the
// owner's files, and replaces no setting of root in r. A stage has no other files.
func (s Squashed) PermitTrashSetting(r record.Reader, op fs.Op) error {
	var dir fs.Ino
	isOwn := true
	if set, ok := op.(*fs.Setxattr); ok && set.Name == fs.XattrTrash {
		setting, _ := fs.ParseTrashSetting(set.Value)
		dir, isOwn = set.Ino, setting.Personal && s.Squash.AllowsUser(setting.Owner)
	}
	if remove, ok := op.(*fs.Removexattr); ok && remove.Name == fs.XattrTrash {
		dir = remove.Ino
	}
	return s.with(dir, func(a *fs.Attr) error {
		if !s.Squash.On() || !a.IsDir() || a.Nlink == 0 {
			return nil
		}
		var stored record.Xattr
		if _, err := record.Get(r, record.XattrKey(dir, fs.XattrTrash), &stored); err != nil {
			return err
		}
		old, ok := fs.ParseTrashSetting(stored.Value)
		return onlyRoot(!isOwn || !s.owns(a) || ok && !old.Personal)
	})
}

// PermitPath refuses a path that leads from dir through a directory that may not be searched.
func (s Squashed) PermitPath(dir fs.Ino, path string) error {
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		err := s.with(dir, func(d *fs.Attr) error { return refuseUnless(s.MayUse(d, PermExecute)) })
		if err == nil {
			dir, err = s.Files.Child(dir, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// with calls check for an inode, if it exists.
func (s Squashed) with(ino fs.Ino, check func(*fs.Attr) error) error {
	if ino == 0 {
		return nil
	}
	a, err := s.Files.Attr(ino)
	if err != nil || a == nil {
		return err
	}
	return check(a)
}

func refuseUnless(permitted bool, err error) error {
	if err == nil && !permitted {
		return record.Refuse(fs.ErrAccess)
	}
	return err
}

// onlyRoot refuses with ErrPermission if an operation needs a capability.
func onlyRoot(needed bool) error {
	if needed {
		return record.Refuse(fs.ErrPermission)
	}
	return nil
}

func (s Squashed) write(a *fs.Attr) error { return refuseUnless(s.MayUse(a, PermWrite)) }

func (s Squashed) changeNames(dir *fs.Attr) error {
	if !dir.IsDir() {
		return record.Refuse(fs.ErrNotDir)
	}
	return refuseUnless(s.MayOpen(dir, PermWrite|PermExecute))
}

// addName checks a new name. If it exists, the refusal is ErrExist, on which "mkdir -p" relies.
func (s Squashed) addName(dir fs.Ino, name string) error {
	return s.with(dir, func(d *fs.Attr) error {
		denied := s.changeNames(d)
		if denied != record.Refuse(fs.ErrAccess) {
			return denied
		}
		if err := refuseUnless(s.MayOpen(d, PermExecute)); err != nil {
			return err
		}
		taken, err := s.Files.Child(dir, name)
		if taken != 0 {
			return record.Refuse(fs.ErrExist)
		}
		return cmp.Or(err, denied)
	})
}

// removeName checks a name that is removed or replaced, if it exists. moves says that its inode goes to
// another directory, which changes ".." in a directory.
func (s Squashed) removeName(dir fs.Ino, name string, moves bool) error {
	return s.with(dir, func(d *fs.Attr) error {
		if err := s.changeNames(d); err != nil || !moves && (d.Mode&fs.ModeSticky == 0 || s.owns(d)) {
			return err
		}
		ino, err := s.Files.Child(dir, name)
		if err != nil {
			return err
		}
		return s.with(ino, func(victim *fs.Attr) error {
			if err := onlyRoot(d.Mode&fs.ModeSticky != 0 && !s.owns(d) && !s.owns(victim)); err != nil {
				return err
			}
			if moves && victim.IsDir() && d.Nlink > 0 { // the directories in a stage were made there
				return refuseUnless(s.MayOpen(victim, PermWrite))
			}
			return nil
		})
	})
}

func (s Squashed) create(o *fs.Create) error {
	if err := cmp.Or(s.addName(o.Parent, o.Name), s.with(o.Near, s.changeNames)); err != nil {
		return err
	}
	a := fs.Attr{Type: o.Type, Mode: o.Mode, UID: o.UID, GID: o.GID}
	ownGroup := s.Squash.AllowsGroup(o.GID)
	err := s.with(max(o.Parent, o.Near), func(dir *fs.Attr) error {
		if dir.Mode&fs.ModeSetgid != 0 {
			a.GID, ownGroup = dir.GID, true
		}
		return nil
	})
	device := o.Type == fs.TypeBlock || o.Type == fs.TypeChar && o.Rdev != 0 // 0:0 is a whiteout of overlayfs
	return cmp.Or(err, onlyRoot(!s.owns(&a) || !ownGroup || device || s.foreignSetID(&a)))
}

// link is the rule of fs.protected_hardlinks; see proc_sys_fs(5).
func (s Squashed) link(a *fs.Attr) error {
	if s.owns(a) {
		return nil
	}
	usable, err := s.MayOpen(a, PermRead|PermWrite)
	plain := *a
	plain.KillPriv()
	return cmp.Or(err, onlyRoot(!usable || a.Type != fs.TypeRegular || plain.Mode != a.Mode))
}

func (s Squashed) setattr(a *fs.Attr, o *fs.Setattr) error {
	if o.Set&(fs.SetMode|fs.SetUID|fs.SetGID) == 0 {
		// Linux lets writers set the times only to the present. The cluster has no clock to tell.
		return s.write(a)
	}
	after := *a
	o.Apply(&after)
	return onlyRoot(!s.owns(a) || after.UID != a.UID || after.GID != a.GID && !s.Squash.AllowsGroup(after.GID) ||
		s.foreignSetID(&after))
}

func (s Squashed) setxattr(a *fs.Attr, o *fs.Setxattr) error {
	// An ACL can make a file executable, and so give effect to its set-gid bit.
	setsGroup := o.Name == fs.XattrACLAccess && !o.KillSetgid && !a.IsDir() && a.Mode&fs.ModeSetgid != 0
	return cmp.Or(onlyRoot(setsGroup && !s.Squash.AllowsGroup(a.GID)), s.changeXattr(a, o.Name))
}

// changeXattr has the rules of xattr(7). The flags of an inode are an attribute in "system.".
func (s Squashed) changeXattr(a *fs.Attr, name string) error {
	if fs.IsACL(name) {
		return onlyRoot(!s.owns(a))
	}
	sticky := a.IsDir() && a.Mode&fs.ModeSticky != 0
	if !strings.HasPrefix(name, "user.") || a.Type != fs.TypeRegular && !a.IsDir() || sticky && !s.owns(a) {
		return record.Refuse(fs.ErrPermission)
	}
	return s.write(a)
}

// foreignSetID reports whether a file would run as a user or group that the Squash does not allow.
func (s Squashed) foreignSetID(a *fs.Attr) bool {
	plain := *a
	plain.KillPriv()
	effective := a.Mode &^ plain.Mode
	return effective&fs.ModeSetuid != 0 && !s.owns(a) || effective&fs.ModeSetgid != 0 && !s.Squash.AllowsGroup(a.GID)
}

// KillForeignSetID is called after an operation. If it has changed the data of a file that runs as a user
// or group that the Squash does not allow, the file loses its set-id bits, even without KillPriv.
func (ns *Namespace) KillForeignSetID(s fs.Squash, op fs.Op) error {
	if !s.On() {
		return nil
	}
	rules := ns.Squashed(s)
	return rules.with(fs.Changed(op), func(a *fs.Attr) error {
		i, err := ns.MustInode(a.Ino)
		if err == nil && rules.foreignSetID(a) {
			i.KillPriv()
			ns.Touch(i)
		}
		return err
	})
}

// namespaceFiles is Files for a Namespace.
type namespaceFiles struct{ ns *Namespace }

func (f namespaceFiles) Attr(ino fs.Ino) (*fs.Attr, error) { return attrOf(f.ns.Inode(ino)) }

func (f namespaceFiles) AccessACL(ino fs.Ino) ([]byte, error) {
	i, err := f.ns.MustInode(ino)
	if err != nil || i.XattrBytes == 0 {
		return nil, err
	}
	return storedFiles{f.ns.KV}.AccessACL(ino)
}

func (f namespaceFiles) Child(dir fs.Ino, name string) (fs.Ino, error) {
	return storedFiles{f.ns.KV}.Child(dir, name)
}

// storedFiles is Files for a record.Reader.
type storedFiles struct{ r record.Reader }

func (f storedFiles) Attr(ino fs.Ino) (*fs.Attr, error) { return attrOf(record.ReadInode(f.r, ino)) }

func (f storedFiles) AccessACL(ino fs.Ino) ([]byte, error) {
	var x record.Xattr
	_, err := record.Get(f.r, record.XattrKey(ino, fs.XattrACLAccess), &x)
	return x.Value, err
}

func (f storedFiles) Child(dir fs.Ino, name string) (fs.Ino, error) {
	if err := record.CheckName(name); err != nil {
		return 0, err
	}
	var d record.Dentry
	_, err := record.Get(f.r, record.NameKey(dir, name), &d)
	return d.Ino, err
}

func attrOf(i *record.Inode, err error) (*fs.Attr, error) {
	if err != nil || i == nil {
		return nil, err
	}
	return &i.Attr, nil
}
