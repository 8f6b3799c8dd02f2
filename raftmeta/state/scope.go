package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// What a session that is bound to a subtree may access; see DESIGN.md, "Bound sessions".

// As returns a View for one session. It returns ErrAccess for any inode outside the session's
// subtree, even if the inode does not exist.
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

// CheckAccess returns ErrAccess for an inode that the session may not read.
func (b ScopedView) CheckAccess(ino fs.Ino) error {
	_, err := readInScope(b, ino, func(View, fs.Ino) (struct{}, error) { return struct{}{}, nil })
	return err
}

func (b ScopedView) checkAccess(v View, ino fs.Ino) error {
	if !b.s.Bound() {
		return nil
	}
	in, err := v.Within(ino, b.s.Root)
	if err == nil && !in {
		err = fmt.Errorf("inode %d: %w", ino, fs.ErrAccess)
	}
	return err
}

// Pinnable reports whether the session may prevent an inode from being reaped. That is allowed for
// inodes that it may read, and for allocated numbers with which it has not created an inode yet.
// Any other number might become a file of another session.
func (b ScopedView) Pinnable(ino fs.Ino) (bool, error) {
	if !b.s.Bound() {
		return true, nil
	}
	in, err := b.v.Within(ino, b.s.Root)
	if err != nil || in || !b.s.Allocated(ino) {
		return in, err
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
	v, ino, err := b.v.at(ino)
	if err == nil {
		err = b.checkAccess(v, ino)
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
		return fs.Attr{}, cmp.Or(err, fmt.Errorf("snapshot %q: %w", name, fs.ErrNotExist))
	}
	return readInScope(b, dir, func(v View, dir fs.Ino) (fs.Attr, error) { return v.Lookup(dir, name) })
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
// numbers of inodes outside.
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
	list[0].Value = record.Encode(i)
	return slices.DeleteFunc(list, func(r fs.Record) bool { return r.Key[0] == record.KeyParent }), nil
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
	return readInScope(b, dir, func(v View, dir fs.Ino) ([]fs.Record, error) { return v.NameRecord(dir, name) })
}

// Readdir is View.Readdir.
func (b ScopedView) Readdir(dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if s, dir := dir.Snapshot(); s == fs.SnapshotList {
		_, list, err := b.snapshotDir(dir)
		list = slices.DeleteFunc(list, func(e fs.Dirent) bool { return e.Cookie <= after })
		return fs.Listing{Entries: list[:min(len(list), limit)], End: fs.FirstCookie + fs.Cookie(fs.SnapshotList)}, err
	}
	return readInScope(b, dir, func(v View, dir fs.Ino) (fs.Listing, error) { return v.Readdir(dir, after, limit) })
}

// Names is a cheaper Readdir. Of the entries' attributes it may set only Ino and Type, and it may
// treat a directory that does not exist as empty.
func (b ScopedView) Names(dir fs.Ino, after fs.Cookie, limit int) ([]fs.Dirent, error) {
	if s, _ := dir.Snapshot(); s != 0 || limit < 1 || limit > fs.ReaddirMax {
		list, err := b.Readdir(dir, after, limit)
		return list.Entries, err
	}
	return readInScope(b, dir, func(v View, dir fs.Ino) ([]fs.Dirent, error) { return v.Names(dir, after, limit) })
}

// Readlink is View.Readlink.
func (b ScopedView) Readlink(ino fs.Ino) (string, error) { return readInScope(b, ino, View.Readlink) }

// Layout is View.Layout. For a session whose certificate restricts it to a subtree (Claims) it
// hides the blobs' checksums, because a blob may also contain data of other files.
func (b ScopedView) Layout(ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	l, err := readInScope(b, ino, func(v View, ino fs.Ino) (*fs.Layout, error) { return v.Layout(ino, off, length) })
	if err == nil && b.s.NeedsFileRef {
		for n := range l.Blobs {
			l.Blobs[n].Sum = 0
		}
	}
	return l, err
}

// Getxattr is View.Getxattr.
func (b ScopedView) Getxattr(ino fs.Ino, name string) ([]byte, error) {
	return readInScope(b, ino, func(v View, ino fs.Ino) ([]byte, error) { return v.Getxattr(ino, name) })
}

// Listxattr is View.Listxattr.
func (b ScopedView) Listxattr(ino fs.Ino) ([]string, error) {
	return readInScope(b, ino, View.Listxattr)
}

// Statfs is View.Statfs.
func (b ScopedView) Statfs(ino fs.Ino, whole fs.Statfs) (fs.Statfs, error) {
	return readInScope(b, ino, func(v View, ino fs.Ino) (fs.Statfs, error) { return v.Statfs(ino, whole) })
}

// Maps reports whether the bytes [off, off+n) of a file are the bytes of a blob from blobOff on, in
// one or more extents.
func (v View) Maps(ino fs.Ino, off uint64, id fs.BlobID, blobOff, n uint32) (bool, error) {
	v, ino, err := v.at(ino)
	if err != nil {
		return false, err
	}
	at, end := off, off+uint64(n)
	err = record.ScanExtents(v.r, ino, off, end, func(e fs.Extent) (bool, error) {
		if e.Inline() || e.Blob != id || e.Off > at || e.BlobOff+(at-e.Off) != uint64(blobOff)+(at-off) {
			return false, nil
		}
		at = e.End()
		return at < end, nil
	})
	return at >= end && end > off, err
}
