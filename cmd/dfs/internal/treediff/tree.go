package treediff

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"dfs/fs"
)

// Metadata has methods of fs.Reader. They are called concurrently.
type Metadata interface {
	Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error)
	Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error)
	Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error)
	Readlink(ctx context.Context, ino fs.Ino) (string, error)
	Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error)
	Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error)
	Listxattr(ctx context.Context, ino fs.Ino) ([]string, error)
}

// Tree is a directory that does not change, and all below it.
type Tree struct {
	Metadata
	Root fs.Ino
	// Read returns verified bytes of a blob. It is called concurrently.
	Read func(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error)
}

// Enter makes a directory the root.
func (t *Tree) Enter(ctx context.Context, path string) error {
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		a, err := t.Lookup(ctx, t.Root, name)
		if err != nil {
			return err
		}
		t.Root = a.Ino
	}
	return nil
}

func (t *Tree) entries(ctx context.Context, dir fs.Ino) (map[string]*fs.Dirent, error) {
	all := map[string]*fs.Dirent{}
	for after := fs.Cookie(0); ; {
		l, err := t.Readdir(ctx, dir, after, fs.ReaddirMax)
		for _, e := range l.Entries {
			all[e.Name], after = &e, e.Cookie
		}
		if err != nil || len(l.Entries) < fs.ReaddirMax {
			return all, err
		}
	}
}

// bytesOf adds up the regular files at and below an inode, once for each name.
func (t *Tree) bytesOf(ctx context.Context, a *fs.Attr) (sum uint64, err error) {
	if a.Type == fs.TypeRegular {
		return a.Used, nil
	}
	if !a.IsDir() {
		return 0, nil
	}
	entries, err := t.entries(ctx, a.Ino)
	for _, e := range entries {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			break
		}
		var bytes uint64
		bytes, err = t.bytesOf(ctx, &e.Attr)
		sum += bytes
	}
	return sum, err
}

// xattrs returns the extended attributes, with ACLs and flags.
func (t *Tree) xattrs(ctx context.Context, e *fs.Dirent) (map[string]string, error) {
	if e.NoXattrs {
		return nil, nil
	}
	names, err := t.Listxattr(ctx, e.Attr.Ino)
	all := map[string]string{}
	for _, name := range append(names, fs.XattrInodeFlags) {
		value, failure := t.Getxattr(ctx, e.Attr.Ino, name)
		if !errors.Is(failure, fs.ErrNoXattr) && !strings.HasPrefix(name, fs.XattrRestorePrefix) {
			all[name], err = string(value), cmp.Or(err, failure)
		}
	}
	return all, err
}

// contentSum returns a checksum of a file's bytes and holes, however they are divided into extents.
func (t *Tree) contentSum(ctx context.Context, a *fs.Attr) (string, error) {
	sum := fileSum{data: sha256.New(), holes: sha256.New()}
	var unread fs.BlobID
	for more := a.Size > 0; more; {
		l, err := t.Layout(ctx, a.Ino, sum.end, a.Size-sum.end)
		if err != nil {
			return "", err
		}
		failed, err := t.addExtents(ctx, &sum, l)
		if err != nil && failed == unread { // otherwise compaction may have moved the bytes since the call
			return "", err
		}
		unread, more = failed, err != nil || l.More != 0
	}
	return string(sum.data.Sum(sum.holes.Sum(nil))), nil
}

// fileSum has the checksums of a file up to an offset.
type fileSum struct {
	data, holes hash.Hash
	end         uint64
}

// addExtents adds the bytes of a layout that the sum lacks. It stops at a blob that it cannot read.
func (t *Tree) addExtents(ctx context.Context, sum *fileSum, l *fs.Layout) (failed fs.BlobID, err error) {
	for _, x := range l.Extents {
		x = x.Slice(sum.end, x.End())
		if n := slices.IndexFunc(l.Blobs, func(b fs.BlobInfo) bool { return b.ID == x.Blob }); n >= 0 {
			if x.Data, err = t.Read(ctx, &l.Blobs[n], uint32(x.BlobOff), uint32(x.Len)); err != nil {
				return x.Blob, err
			}
		}
		if x.Off > sum.end {
			sum.holes.Write(fmt.Appendln(nil, sum.end, x.Off))
		}
		sum.data.Write(x.Data)
		sum.end = x.End()
	}
	return fs.BlobID{}, nil
}
