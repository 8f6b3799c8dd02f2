package state

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// What a session that is bound to a subtree or to some users may access; see DESIGN.md, "Bound sessions".

// As returns a View for one session. It returns ErrAccess for any inode outside the session's
// subtree, even if the inode does not exist. It also does for what the session's Squash may not read.
func (v View) As(s *SessionRecord) ScopedView { return ScopedView{v, s} }

// Whole returns a View for callers that may read everything.
func (v View) Whole() ScopedView {
	return v.As(&SessionRecord{Session: fs.Session{Root: fs.RootIno}})
}

// ScopedView is a View that is restricted to what a session may read.
type ScopedView struct {
	v View
	s *SessionRecord
}

// CheckAccess returns ErrAccess for an inode whose attributes the session may not read.
func (b ScopedView) CheckAccess(ino fs.Ino) error { return b.check(ino, 0) }

// CheckRead returns ErrAccess for a file whose data the session may not read.
func (b ScopedView) CheckRead(ino fs.Ino) error { return b.check(ino, PermRead) }

func (b ScopedView) check(ino fs.Ino, want uint32) error {
	_, err := readPermitted(b, ino, want, func(View, fs.Ino) (struct{}, error) { return struct{}{}, nil })
	return err
}

func (b ScopedView) checkAccess(v View, ino fs.Ino, want uint32) error {
	if !b.s.Bound() {
		return nil
	}
	in, err := b.reaches(v, ino)
	if err == nil && in && want != 0 && b.s.Squash.On() {
		var i *record.Inode
		if i, err = v.inode(ino); err == nil {
			in, err = b.mayRead(v, i, want)
		}
	}
	if err == nil && !in {
		err = fmt.Errorf("inode %d: %w", ino, fs.ErrAccess)
	}
	return err
}

// reaches reports whether a path leads from the session's root to an inode, through directories that
// the session may search.
func (b ScopedView) reaches(v View, ino fs.Ino) (bool, error) {
	t := v.ancestry()
	if b.s.Squash.On() {
		t.Enters = func(d *record.Inode) (bool, error) { return b.permits(v, d, PermExecute) }
	}
	return t.Within(ino, b.s.Root)
}

// mayRead is permits for the inode that a call reads. Content of the past also needs posix.MayReadPast.
func (b ScopedView) mayRead(v View, i *record.Inode, want uint32) (bool, error) {
	ok, err := b.permits(v, i, want)
	if err != nil || !ok || v.snapshot == b.v.snapshot || want&PermRead == 0 {
		return ok, err
	}
	return posix.MayReadPast(b.v.r, b.s.Squash, v.snapshot, &i.Attr)
}

// permits reports whether the session's Squash has permissions for an inode of v. In a snapshot it
// needs them today as well, if the inode still has a name. Otherwise chmod could not protect a file.
func (b ScopedView) permits(v View, i *record.Inode, want uint32) (bool, error) {
	ok, err := posix.SquashedIn(v.r, b.s.Squash).MayUse(&i.Attr, want)
	if err != nil || !ok || v.snapshot == b.v.snapshot {
		return ok, err
	}
	now, err := record.ReadInode(b.v.r, i.Ino)
	if err != nil || now == nil || now.Nlink == 0 {
		return true, err
	}
	return b.permits(b.v, now, want)
}

// CheckOpen returns ErrAccess for an inode that the session may neither read nor write. It must not pin
// such an inode, because a pin also lets it take file locks.
func (b ScopedView) CheckOpen(ino fs.Ino) error {
	err := b.check(ino, PermRead)
	if errors.Is(err, fs.ErrAccess) && b.s.Squash.On() {
		return b.check(ino, PermWrite)
	}
	return err
}

// Pinnable reports whether the session may prevent an inode from being reaped. That is allowed for
// inodes that it may open, and for allocated numbers with which it has not created an inode yet.
// Any other number might become a file of another session.
func (b ScopedView) Pinnable(ino fs.Ino) (bool, error) {
	if !b.s.Bound() {
		return true, nil
	}
	if s, _ := ino.Snapshot(); s != 0 {
		return false, nil
	}
	err := b.CheckOpen(ino)
	if !errors.Is(err, fs.ErrAccess) {
		return err == nil, err
	}
	if !b.s.Allocated(ino) {
		return false, nil
	}
	_, err = b.v.Getattr(ino)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// readInScope calls read if the session may read the inode. If the number refers to a snapshot, read gets
// a View of that, and the inode's number there.
func readInScope[T any](b ScopedView, ino fs.Ino, read func(v View, ino fs.Ino) (T, error)) (T, error) {
	return readPermitted(b, ino, 0, read)
}

// readPermitted is readInScope for a read that needs permissions (PermRead, …) for the inode itself.
func readPermitted[T any](b ScopedView, ino fs.Ino, want uint32, read func(v View, ino fs.Ino) (T, error)) (T, error) {
	v, ino, err := b.v.at(ino)
	if err == nil {
		err = b.checkAccess(v, ino, want)
	}
	if err != nil {
		var zero T
		return zero, err
	}
	return read(v, ino)
}

// Lookup is View.Lookup for inodes in the session's subtree. The methods below work in the same
// way.
func (b ScopedView) Lookup(dir fs.Ino, name string) (fs.Attr, error) {
	if s, dir := dir.Snapshot(); s == fs.SnapshotList {
		_, list, err := b.snapshotDir(dir)
		for _, e := range list {
			if e.Name == name {
				return e.Attr, nil
			}
		}
		if err == nil && name == fs.TrashName {
			return b.Getattr(dir.In(fs.Trash))
		}
		return fs.Attr{}, cmp.Or(err, fmt.Errorf("snapshot %q: %w", name, fs.ErrNotExist))
	}
	return readPermitted(b, dir, PermExecute, func(v View, dir fs.Ino) (fs.Attr, error) { return v.Lookup(dir, name) })
}

// Getattr is View.Getattr, but hides the parent of the session's root.
func (b ScopedView) Getattr(ino fs.Ino) (fs.Attr, error) {
	if s, dir := ino.Snapshot(); s == fs.SnapshotList {
		a, _, err := b.snapshotDir(dir)
		return a, err
	}
	a, err := readInScope(b, ino, View.Getattr)
	b.s.HideParent(&a)
	return a, err
}

// InodeRecords is View.InodeRecords. For a session that is bound to a subtree it leaves out the
// numbers of inodes outside, and for a Squash the extended attributes that it may not read.
func (b ScopedView) InodeRecords(ino fs.Ino) ([]fs.Record, error) {
	list, err := readInScope(b, ino, View.InodeRecords)
	if err != nil || len(list) == 0 || !b.s.Bound() {
		return list, err
	}
	i := &record.Inode{}
	if err := record.Decode(list[0].Value, i); err != nil {
		return nil, err
	}
	b.s.HideParent(&i.Attr)
	if i.Tree != 0 {
		i.Tree = b.s.Root // the mount needs to know only that there is a quota
	}
	list[0].Value = record.ForMount(i)
	reads, err := posix.SquashedIn(b.v.r, b.s.Squash).MayUse(&i.Attr, PermRead)
	return slices.DeleteFunc(list, func(r fs.Record) bool {
		if r.Key[0] != record.KeyXattr {
			return r.Key[0] == record.KeyParent
		}
		want, visible := b.xattrNeeds(string(r.Key[len(record.InodeKey(ino)):]))
		return !visible || want != 0 && !reads
	}), err
}

// xattrNeeds returns the permissions that the session needs to read an extended attribute, and whether
// it may see the attribute at all; see xattr(7).
func (b ScopedView) xattrNeeds(name string) (want uint32, visible bool) {
	if isPublicXattr(name) {
		return 0, true
	}
	return PermRead, !b.s.Squash.On() || !strings.HasPrefix(name, "trusted.")
}

// isPublicXattr reports whether each session that can look up an inode sees an extended attribute.
func isPublicXattr(name string) bool {
	return strings.HasPrefix(name, "system.") || strings.HasPrefix(name, "security.")
}

// ExtentRecords is View.ExtentRecords. A session that is bound to a subtree gets none: to read a blob
// it needs the Raft index that comes with a Layout (see blob.FileRef).
func (b ScopedView) ExtentRecords(ino fs.Ino, withData bool) ([]fs.Record, error) {
	if b.s.Bound() {
		return nil, nil
	}
	return b.v.ExtentRecords(ino, withData)
}

// NameRecord is View.NameRecord.
func (b ScopedView) NameRecord(dir fs.Ino, name string) ([]fs.Record, error) {
	return readPermitted(b, dir, PermExecute, func(v View, dir fs.Ino) ([]fs.Record, error) { return v.NameRecord(dir, name) })
}

// Readdir is View.Readdir.
func (b ScopedView) Readdir(dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if s, dir := dir.Snapshot(); s == fs.SnapshotList {
		_, list, err := b.snapshotDir(dir)
		list = slices.DeleteFunc(list, func(e fs.Dirent) bool { return e.Cookie <= after })
		return fs.Listing{Entries: list[:min(len(list), limit)], End: fs.FirstCookie + math.MaxUint32}, err
	}
	return readPermitted(b, dir, PermList, func(v View, dir fs.Ino) (fs.Listing, error) { return v.Readdir(dir, after, limit) })
}

// Names is a cheaper Readdir. Of the entries' attributes it may set only Ino and Type, and it may
// treat a directory that does not exist as empty.
func (b ScopedView) Names(dir fs.Ino, after fs.Cookie, limit int) ([]fs.Dirent, error) {
	if s, _ := dir.Snapshot(); s != 0 || limit < 1 || limit > fs.ReaddirMax {
		list, err := b.Readdir(dir, after, limit)
		return list.Entries, err
	}
	return readPermitted(b, dir, PermList, func(v View, dir fs.Ino) ([]fs.Dirent, error) { return v.Names(dir, after, limit) })
}

// Readlink is View.Readlink.
func (b ScopedView) Readlink(ino fs.Ino) (string, error) { return readInScope(b, ino, View.Readlink) }

// Layout is View.Layout. For a session whose certificate does not allow all files it
// hides the blobs' checksums, because a blob may also contain data of other files.
func (b ScopedView) Layout(ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return b.LayoutUntil(ino, off, length, 0)
}

// LayoutUntil is Layout with an fs.LeaseCall.NeededUntil.
func (b ScopedView) LayoutUntil(ino fs.Ino, off, length, needed uint64) (*fs.Layout, error) {
	l, err := readPermitted(b, ino, PermRead, func(v View, ino fs.Ino) (*fs.Layout, error) {
		return v.layout(ino, off, length, needed)
	})
	if err == nil && b.s.NeedsFileRef {
		for n := range l.Blobs {
			l.Blobs[n].Sum = 0
		}
	}
	return l, err
}

// Getxattr is View.Getxattr.
func (b ScopedView) Getxattr(ino fs.Ino, name string) ([]byte, error) {
	want, visible := b.xattrNeeds(name)
	if !visible {
		return nil, fs.ErrNoXattr
	}
	return readPermitted(b, ino, want, func(v View, ino fs.Ino) ([]byte, error) { return v.Getxattr(ino, name) })
}

// Listxattr is View.Listxattr.
func (b ScopedView) Listxattr(ino fs.Ino) ([]string, error) {
	names, err := readInScope(b, ino, View.Listxattr)
	return slices.DeleteFunc(names, func(name string) bool {
		_, visible := b.xattrNeeds(name)
		return !visible
	}), err
}

// Statfs is View.Statfs.
func (b ScopedView) Statfs(ino fs.Ino, whole fs.Statfs) (fs.Statfs, error) {
	return readInScope(b, ino, func(v View, ino fs.Ino) (fs.Statfs, error) { return v.Statfs(ino, whole) })
}

// StatfsReaped is View.StatfsReaped for an inode that the session may see.
func (b ScopedView) StatfsReaped(ino fs.Ino, whole fs.Statfs, isOpen func(fs.Ino) bool) (fs.Statfs, error) {
	return readInScope(b, ino, func(v View, ino fs.Ino) (fs.Statfs, error) {
		if v.snapshot != 0 {
			return v.Statfs(ino, whole)
		}
		return v.StatfsReaped(ino, whole, isOpen)
	})
}

// Maps reports whether the bytes [off, off+n) of a file are the bytes of a blob from blobOff on, in
// one or more extents.
func (v View) Maps(ino fs.Ino, off uint64, id fs.BlobID, blobOff, n uint32) (bool, error) {
	v, ino, err := v.at(ino)
	if err != nil {
		return false, err
	}
	at, end := off, off+uint64(n)
	i, err := record.ReadInode(v.r, ino)
	if err != nil || i != nil && end > i.Size { // a tail is not part of the file
		return false, err
	}
	err = record.ScanExtents(v.r, ino, off, end, func(e fs.Extent) (bool, error) {
		if e.Inline() || e.Blob != id || e.Off > at || e.BlobOff+(at-e.Off) != uint64(blobOff)+(at-off) {
			return false, nil
		}
		at = e.End()
		return at < end, nil
	})
	return at >= end && end > off, err
}
