package treecopy

import (
	"context"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Source is a tree to copy that has inode numbers, such as a snapshot. It must not change meanwhile.
type Source interface {
	List(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error)
	Readlink(ctx context.Context, ino fs.Ino) (string, error)
	Listxattr(ctx context.Context, ino fs.Ino) ([]string, error)
	Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error)
	// CopyData copies the content of a regular file to a new, empty one. path is for messages.
	CopyData(ctx context.Context, a *fs.Attr, to *vfs.Handle, path string) error
}

const (
	pageEntries = 1024 // entries of a directory that are read at once
	readsAtOnce = 16   // calls for extended attributes and symlinks
)

// sourceTree makes Files of a Source.
type sourceTree struct {
	from  Source
	reads int // at the same time; at least 1
}

// top returns the entry from which a walk begins.
func (s sourceTree) top(ctx context.Context, name string, a *fs.Attr) (*Entry, error) {
	e := &Entry{Dirent: fs.Dirent{Name: name, Attr: *a}}
	return e, s.read(ctx, e)
}

// Pages implements Tree.
func (s sourceTree) Pages(ctx context.Context, dir *Entry) iter.Seq2[[]Entry, error] {
	return func(yield func([]Entry, error) bool) {
		for after := fs.Cookie(0); ; {
			page, err := s.page(ctx, dir, after)
			if !yield(page, err) || err != nil || len(page) < pageEntries {
				return
			}
			after = page[len(page)-1].Cookie
		}
	}
}

func (s sourceTree) page(ctx context.Context, dir *Entry, after fs.Cookie) ([]Entry, error) {
	l, err := s.from.List(ctx, dir.Attr.Ino, after, pageEntries)
	if err != nil {
		return nil, dir.failed(err)
	}
	page := make([]Entry, len(l.Entries))
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(s.reads)
	for i := range page {
		e := &page[i]
		e.Dirent, e.Dir = l.Entries[i], dir
		if !e.NoXattrs || e.Attr.Type == fs.TypeSymlink {
			reads.Go(func() error { return s.read(reading, e) })
		}
	}
	return page, reads.Wait()
}

// read gets what a listing does not say about an entry.
func (s sourceTree) read(ctx context.Context, e *Entry) (err error) {
	var names []string
	if e.Attr.Type == fs.TypeSymlink {
		e.Target, err = s.from.Readlink(ctx, e.Attr.Ino)
	}
	if err == nil && !e.NoXattrs {
		names, err = s.from.Listxattr(ctx, e.Attr.Ino)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, vfs.XattrImportPrefix) })
	for i := 0; err == nil && i < len(names); i++ {
		x := vfs.Xattr{Name: names[i]}
		x.Value, err = s.from.Getxattr(ctx, e.Attr.Ino, x.Name)
		e.Xattrs = append(e.Xattrs, x)
	}
	if err != nil {
		return e.failed(err)
	}
	return nil
}

// CopyData implements Files.
func (s sourceTree) CopyData(ctx context.Context, e *Entry, to *vfs.Handle) error {
	return s.from.CopyData(ctx, &e.Attr, to, "/"+e.Path())
}
