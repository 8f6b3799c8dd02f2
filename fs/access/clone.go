package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// Progress counts the names that a clone has made, and those that it has to make.
type Progress = treecopy.Progress

// Clone makes a copy of a file, or of a directory with everything in it, at a free path. It follows
// a symlink at the end of from. The copy has one moment of the source, shares its data, and gets its
// name when it is complete and durable. After an error, or if this process dies, the cluster removes
// the incomplete copy, which nobody has seen.
//
// The user must be allowed to read everything. The copy keeps what "cp -a" keeps for that user.
// progress may be nil.
func (t *Tree) Clone(ctx context.Context, from, to Path, progress *Progress) error {
	src, err := t.Resolve(ctx, from, true)
	if err == nil && !src.Exists() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return err
	}
	dst, err := t.resolveDestination(ctx, to, nil)
	switch {
	case len(to.Names) == 0 || err == nil && dst.Exists():
		return fmt.Errorf("the destination: %w", fs.ErrExist)
	case err != nil:
		return err
	case to.Dir && !src.Attr.IsDir():
		return fmt.Errorf("the destination ends with a slash: %w", fs.ErrNotDir)
	}
	return t.CloneInode(ctx, src.Attr.Ino, fs.Name{Dir: dst.Dir.Ino, Name: dst.Name}, progress)
}

// CloneInode is Clone for a caller that has resolved both paths with the user's permissions.
func (t *Tree) CloneInode(ctx context.Context, from fs.Ino, to fs.Name, progress *Progress) error {
	if s, _ := from.Snapshot(); s == fs.SnapshotList || s == fs.Trash { // these change
		return fmt.Errorf("name one of the snapshots in %s: %w", fs.SnapshotDir, fs.ErrInvalid)
	}
	return t.copyByStage(ctx, to, IsPast(from), func(ctx context.Context, stage *vfs.Stage, rules *cloneRules) error {
		src, err := t.freeze(ctx, stage, from)
		if err != nil {
			return err
		}
		cloner := treecopy.Cloner{From: treecopy.Past{FS: t.FS}, Admit: rules.admit, Progress: progress}
		return cloner.Clone(ctx, src, stage)
	})
}

// copyByStage has build make treecopy.StagedName in a stage, and then moves that to a free name.
func (t *Tree) copyByStage(ctx context.Context, to fs.Name, fromPast bool,
	build func(context.Context, *vfs.Stage, *cloneRules) error) error {
	dir, err := t.mayAddTo(ctx, to.Dir)
	if err != nil {
		return err
	}
	rules := &cloneRules{Tree: t, group: t.User.GID, old: fromPast}
	if dir.Mode&fs.ModeSetgid != 0 && t.FS.Squash().AllowsGroup(dir.GID) { // each copy names its group
		rules.group, rules.setgid = dir.GID, dir.GID == t.User.GID || slices.Contains(t.User.Groups, dir.GID)
	}
	return t.FS.WithStage(ctx, t.Maker(), to.Dir, func(ctx context.Context, stage *vfs.Stage) error {
		if err := build(ctx, stage, rules); err != nil {
			return err
		}
		if _, err := t.mayAddTo(ctx, to.Dir); err != nil { // the copy may have taken long
			return err
		}
		err := stage.Publish(ctx, treecopy.StagedName, to)
		if errors.Is(err, fs.ErrCrossDevice) {
			return fmt.Errorf("the destination has got another quota or policy meanwhile; try again: %w", fs.ErrBusy)
		}
		if err != nil {
			return fmt.Errorf("the destination: %w", err)
		}
		return nil
	})
}

func (t *Tree) mayAddTo(ctx context.Context, dir fs.Ino) (fs.Attr, error) {
	a, err := t.Files().Getattr(ctx, dir)
	if err == nil {
		err = t.MayAdd(ctx, &a)
	}
	if err != nil {
		return a, fmt.Errorf("the directory of the destination: %w", err)
	}
	return a, nil
}

// freeze returns an inode as a snapshot has it. If it is one of the present, freeze makes a snapshot.
func (t *Tree) freeze(ctx context.Context, stage *vfs.Stage, ino fs.Ino) (fs.Attr, error) {
	if !IsPast(ino) {
		s, err := stage.Snapshot(ctx)
		if errors.Is(err, fs.ErrTooLarge) {
			return fs.Attr{}, fmt.Errorf("the cluster makes no more temporary snapshots, because it has %d snapshots "+
				"or has made %d below feature level 15; clone from a snapshot in %s instead: %w",
				fs.SnapshotsMax, fs.SnapshotIDMax/2, fs.SnapshotDir, fs.ErrBusy)
		}
		if errors.Is(err, fs.ErrBusy) {
			return fs.Attr{}, fmt.Errorf("at most %d clones run at a time; try again later: %w", fs.TemporarySnapshotsMax, err)
		}
		if err != nil {
			return fs.Attr{}, fmt.Errorf("make a temporary snapshot: %w", err)
		}
		ino = ino.In(s)
	}
	a, err := t.Files().Getattr(ctx, ino)
	if err == nil && a.Nlink == 0 { // it was removed after its path was resolved
		err = fs.ErrNotExist
	}
	return a, err
}

// cloneRules decides what a user may clone, and what the copies keep.
type cloneRules struct {
	*Tree
	group  uint32 // of copies that cannot keep theirs
	setgid bool   // directories with that group inherit the set-gid bit, which the user may set
	old    bool   // the user has named a snapshot, so the rules for the past apply, too
}

// admit implements treecopy.Cloner.Admit.
func (r *cloneRules) admit(ctx context.Context, e *treecopy.Entry) error {
	if r.User.Root {
		return nil
	}
	var err error
	switch a := &e.Attr; a.Type {
	case fs.TypeDir: // the kernel asks for these one after the other, so two entries of an ACL may grant them
		err = cmp.Or(r.may(ctx, e, state.PermRead), r.may(ctx, e, state.PermExecute))
	case fs.TypeRegular:
		err = r.may(ctx, e, state.PermRead)
	case fs.TypeChar, fs.TypeBlock:
		err = fmt.Errorf("only root can copy a device: %w", fs.ErrPermission)
	}
	if err == nil {
		r.takeOver(e)
	}
	return err
}

func (r *cloneRules) may(ctx context.Context, e *treecopy.Entry, want uint32) error {
	var acl []byte
	for _, x := range e.Xattrs {
		if x.Name == fs.XattrACLAccess {
			acl = x.Value
		}
	}
	user := r.User.permissions()
	permitted, err := user.Permits(&e.Attr, acl, want)
	if err == nil && !permitted {
		err = fmt.Errorf("user %d: %w", r.User.UID, fs.ErrAccess)
	}
	if err != nil || !r.old {
		return err
	}
	if e.Dir != nil {
		if e.Place, err = r.FS.PlaceBelow(ctx, e.Dir.Attr.Ino, e.Dir.Place, e.Name); err != nil {
			return err
		}
	} else {
		e.Place = r.past.of(e.Attr.Ino)
	}
	return r.FS.MayUsePast(ctx, user, &e.Attr, e.Place, want)
}

// takeOver makes a copy belong to the user, as cp(1) does.
func (r *cloneRules) takeOver(e *treecopy.Entry) {
	a := &e.Attr
	keepsGroup := a.GID == r.group || slices.Contains(r.User.Groups, a.GID)
	if a.UID != r.User.UID || !keepsGroup {
		a.Mode &^= fs.ModeSetuid | fs.ModeSetgid
	}
	a.UID = r.User.UID
	if !keepsGroup {
		a.GID = r.group
	}
	if !keepsGroup && r.old {
		levelGroup(e)
	}
	if r.setgid && a.IsDir() && a.GID == r.group {
		a.Mode |= fs.ModeSetgid
	}
	e.Xattrs = slices.DeleteFunc(e.Xattrs, func(x vfs.Xattr) bool {
		return !fs.IsACL(x.Name) && !strings.HasPrefix(x.Name, "user.")
	})
	for i, x := range e.Xattrs {
		if x.Name == fs.XattrTrash {
			e.Xattrs[i].Value = fs.PersonalTrashSetting(x.Value, r.User.UID)
		}
	}
}

// levelGroup changes the permissions of a copy that gets another group, so that nobody gains access.
func levelGroup(e *treecopy.Entry) {
	isACL := func(x vfs.Xattr) bool { return x.Name == fs.XattrACLAccess }
	both := e.Attr.Mode >> 3 & e.Attr.Mode & 0o7
	if slices.ContainsFunc(e.Xattrs, isACL) { // it may exclude some users
		e.Xattrs, both = slices.DeleteFunc(e.Xattrs, isACL), 0
	}
	e.Attr.Mode = e.Attr.Mode&^0o77 | both<<3 | both
}
