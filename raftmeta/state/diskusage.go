package state

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
	"dfs/raftmeta/state/internal/usage"
)

// DiskUsage counts a tree; see fs.UsageCounter. The request must be valid. scope is that of the
// caller's certificate. step is called often, with the number of records that were read so far. It may
// block, and its error ends the count.
func (v View) DiskUsage(r *fs.DiskUsageRequest, scope fs.Scope, step func(records int) error) (*fs.DiskUsage, error) {
	w := &usageWalk{now: v, user: actingUser(r.User, scope.Squash)}
	rest, err := w.begin(r, scope)
	if err != nil {
		return nil, err
	}
	if err := w.follow(rest); err != nil {
		return nil, err
	}
	t := usage.Tree{Now: v.r, Snapshot: w.tree.snapshot, Top: w.at.Attr, Place: w.place, Step: step}
	if w.user != nil {
		t.Guard = w.guard
	}
	if w.at.IsDir() {
		if err := w.need(PermRead | PermExecute); err != nil {
			return nil, err
		}
	}
	return usage.Count(t, r)
}

// actingUser returns the user whose permissions apply to a caller that claims to be u. nil is root.
func actingUser(u *fs.UsageUser, s fs.Squash) *User {
	if u == nil && !s.On() {
		return nil
	}
	if u == nil || s.All {
		return &User{UID: s.UID, Groups: []uint32{s.GID}}
	}
	acting := &User{}
	acting.UID, _ = s.Map(u.UID, 0)
	for _, gid := range u.Groups {
		_, gid = s.Map(0, gid)
		acting.Groups = append(acting.Groups, gid)
	}
	return acting
}

// usageWalk finds the top of the tree that DiskUsage counts, and checks the user's permissions.
type usageWalk struct {
	now   View
	scope ScopedView // of the caller's certificate
	user  *User      // nil: root
	tree  View       // the present, or the snapshot that the path has entered
	at    *record.Inode
	place fs.Ino // see usage.Guard
}

// begin goes to the inode at which a request begins, and returns the path from there. As on a mount,
// the permissions of the directories above the certificate's subtree do not matter.
func (w *usageWalk) begin(r *fs.DiskUsageRequest, scope fs.Scope) (rest string, err error) {
	root, subtree := fs.Attr{Ino: fs.RootIno}, scope.Subtree
	for name := range strings.FieldsFuncSeq(subtree, isSlash) {
		if root, err = w.now.Lookup(root.Ino, name); err != nil {
			return "", fmt.Errorf("the certificate's subtree: %w", err)
		}
	}
	w.scope = w.now.As(&SessionRecord{Session: fs.Session{Root: root.Ino, Squash: scope.Squash}})
	rest = path.Clean("/" + r.Path)
	if r.Dir == 0 {
		rest, ok := strings.CutPrefix(rest+"/", subtree+"/")
		if !ok && r.Path != "" {
			return "", fmt.Errorf("the certificate is restricted to %s: %w", subtree, fs.ErrAccess)
		}
		return rest, w.jump(root.Ino)
	}
	if s, _ := r.Dir.Snapshot(); s == fs.SnapshotList {
		return "", errSnapshotList
	}
	if r.Dir.InTrash() {
		return "", errInTrash
	}
	return rest, w.jump(r.Dir)
}

// jump goes to an inode by its number, which may refer to a snapshot.
func (w *usageWalk) jump(ino fs.Ino) (err error) {
	if err := w.scope.CheckAccess(ino); err != nil {
		return err
	}
	if w.tree, ino, err = w.now.at(ino); err != nil {
		return err
	}
	if w.tree.snapshot != 0 {
		w.place = ino
	}
	w.at, err = w.tree.inode(ino)
	return err
}

func isSlash(r rune) bool { return r == '/' }

var (
	errSnapshotList = fmt.Errorf("name one snapshot, as in %s/NAME: %w", fs.SnapshotDir, fs.ErrInvalid)
	errInTrash      = fmt.Errorf("the trash is counted with the directory that it belongs to; name that: %w", fs.ErrInvalid)
)

// follow goes down a clean path.
func (w *usageWalk) follow(rest string) error {
	names := strings.FieldsFunc(rest, isSlash)
	for n := 0; n < len(names); n++ {
		if !w.at.IsDir() {
			return fs.ErrNotDir
		}
		if err := w.need(PermExecute); err != nil {
			return err
		}
		ino, err := w.tree.Child(w.at.Ino, names[n])
		switch {
		case err != nil:
		case ino != 0:
			if w.place, err = w.placeBelow(w.place, names[n]); err == nil {
				w.at, err = w.tree.inode(ino)
			}
		case names[n] != fs.SnapshotDir || w.tree.snapshot != 0:
			err = fs.ErrNotExist
		case n+1 == len(names):
			err = errSnapshotList
		case names[n+1] == fs.TrashName:
			err = errInTrash
		default:
			n++
			var then View
			if then, err = w.now.InSnapshot(names[n]); err == nil {
				err = w.jump(w.at.Ino.In(then.snapshot))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// placeBelow returns the inode that has a name in the present directory above, or 0.
func (w *usageWalk) placeBelow(above fs.Ino, name string) (fs.Ino, error) {
	if above == 0 {
		return 0, nil
	}
	return w.now.Child(above, name)
}

// need returns ErrAccess unless the user has permissions for the directory that the walk has reached.
func (w *usageWalk) need(want uint32) error {
	if w.user == nil {
		return nil
	}
	ok, err := w.permits(w.tree, w.at, w.place, want)
	if ok && want&PermRead != 0 {
		ok, err = w.mayListPast(w.at)
	}
	if err == nil && !ok {
		err = fmt.Errorf("user %d: %w", w.user.UID, fs.ErrAccess)
	}
	return err
}

// guard is a usage.Guard.
func (w *usageWalk) guard(s fs.SnapshotID, dir *record.Inode, above fs.Ino, name string) (ok bool, place fs.Ino, err error) {
	tree := w.tree
	if s != tree.snapshot {
		tree, _, err = w.now.at(dir.Ino.In(s))
	}
	if err == nil {
		place, err = w.placeBelow(above, name)
	}
	if err == nil {
		ok, err = w.permits(tree, dir, place, PermRead|PermExecute)
	}
	if ok {
		ok, err = w.mayListPast(dir)
	}
	return ok, place, err
}

// mayListPast reports whether the user may see the names that a directory has in the snapshot which the
// path has entered, if any. These are for its owner, and for users who may write to it today.
func (w *usageWalk) mayListPast(dir *record.Inode) (bool, error) {
	if w.tree.snapshot == 0 || dir.UID == w.user.UID {
		return true, nil
	}
	today, err := record.ReadInode(w.now.r, dir.Ino)
	if today == nil || today.UID == w.user.UID {
		return today != nil, err
	}
	return w.permits(w.now, today, 0, PermWrite)
}

// permits checks the permissions of a directory. In a snapshot it also checks those that the same
// directory has today, and those of the directory at its place, as vfs.FS.MayUsePast does.
func (w *usageWalk) permits(tree View, dir *record.Inode, place fs.Ino, want uint32) (bool, error) {
	var acl record.Xattr
	if dir.XattrBytes > 0 && dir.UID != w.user.UID {
		if _, err := record.Get(tree.r, record.XattrKey(dir.Ino, fs.XattrACLAccess), &acl); err != nil {
			return false, err
		}
	}
	ok, err := w.user.Permits(&dir.Attr, acl.Value, want)
	if !ok || err != nil || tree.snapshot == 0 {
		return ok, err
	}
	for _, ino := range []fs.Ino{dir.Ino, cmp.Or(place, dir.Ino)} {
		today, err := record.ReadInode(w.now.r, ino)
		if err == nil && today != nil && today.IsDir() && today.Nlink > 0 {
			ok, err = w.permits(w.now, today, 0, want)
		}
		if !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}
