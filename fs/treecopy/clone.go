package treecopy

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Cloner copies a tree from a snapshot of the cluster into a vfs.Stage. Unlike Copier, it reads no
// file data, and commits hundreds of files in one transaction.
type Cloner struct {
	From Past
	// Admit is called for each name before it is copied, and for a directory before its entries. An
	// error ends the clone. Admit may change the mode, the owner and the extended attributes that the
	// copy gets. With Progress.Count it is called twice for each name, from two goroutines.
	Admit    func(context.Context, *Entry) error
	Progress *Progress // may be nil
}

// Entry is a name in the source.
type Entry struct {
	fs.Dirent
	Dir    *Entry // nil for the top of the tree
	Xattrs []vfs.Xattr
	Place  vfs.Place // for Admit to set, and to use for the entries of a directory

	target string // of a symlink
	made   fs.Ino // the copy
}

// path returns the path from the top of the tree, for messages.
func (e *Entry) path() string {
	if e.Dir.Dir == nil {
		return e.Name
	}
	return e.Dir.path() + "/" + e.Name
}

func (e *Entry) failed(err error) error {
	if e.Dir == nil {
		return err
	}
	return fmt.Errorf("%q: %w", e.path(), err)
}

// StagedName is the name of the copy in the stage.
const StagedName = "clone"

// Progress counts names.
type Progress struct {
	Count       bool // read the source a second time, to set Total
	Done, Total atomic.Uint64
}

const (
	pageEntries = 1024 // entries of a directory that are read at once
	readsAtOnce = 16   // calls for extended attributes and symlinks
)

// Clone copies a file, or a directory with everything in it, to StagedName in the stage. Its
// memory grows only with the depth of the tree, and with the files whose other names it has not met.
func (c *Cloner) Clone(ctx context.Context, top fs.Attr, to *vfs.Stage) error {
	group, ctx := errgroup.WithContext(ctx)
	counting, stop := context.WithCancel(ctx)
	defer stop()
	if c.Progress != nil && c.Progress.Count {
		group.Go(func() error {
			var n counter
			if c.walk(counting, top, &n) == nil { // otherwise the copy meets the same error, or is complete
				c.Progress.Total.Store(uint64(n))
			}
			return nil
		})
	}
	batches := make(chan *batch, 1)
	group.Go(func() error {
		defer close(batches)
		b := &builder{to: to, full: batches, open: &batch{}, links: map[fs.Ino]*link{}}
		if err := c.walk(ctx, top, b); err != nil {
			return err
		}
		return b.send(ctx)
	})
	group.Go(func() error {
		defer stop()
		for b := range batches {
			if err := commit(ctx, to, b.ops, b.entries); err != nil {
				return err
			}
			if c.Progress != nil {
				c.Progress.Done.Add(b.names)
			}
		}
		return nil
	})
	return group.Wait()
}

// visitor gets each entry twice: before and after what is below it.
type visitor interface {
	enter(context.Context, *Entry) error
	leave(context.Context, *Entry) error
}

type counter uint64

func (n *counter) enter(context.Context, *Entry) error { *n++; return nil }
func (n *counter) leave(context.Context, *Entry) error { return nil }

func (c *Cloner) walk(ctx context.Context, top fs.Attr, v visitor) error {
	return c.page(ctx, nil, []fs.Dirent{{Name: StagedName, Attr: top}}, v)
}

// page visits some entries of a directory, and everything below them.
func (c *Cloner) page(ctx context.Context, dir *Entry, list []fs.Dirent, v visitor) error {
	entries := make([]Entry, len(list))
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(readsAtOnce)
	for i := range list {
		e := &entries[i]
		if e.Dirent, e.Dir = list[i], dir; !e.NoXattrs || e.Attr.Type == fs.TypeSymlink {
			reads.Go(func() error { return c.read(reading, e) })
		}
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	for i := range entries {
		if err := c.visit(ctx, &entries[i], v); err != nil {
			return err
		}
	}
	return nil
}

// read gets what a listing does not say about an entry.
func (c *Cloner) read(ctx context.Context, e *Entry) (err error) {
	var names []string
	if e.Attr.Type == fs.TypeSymlink {
		e.target, err = c.From.Readlink(ctx, e.Attr.Ino)
	}
	if err == nil && !e.NoXattrs {
		names, err = c.From.Listxattr(ctx, e.Attr.Ino)
	}
	for i := 0; err == nil && i < len(names); i++ {
		x := vfs.Xattr{Name: names[i]}
		x.Value, err = c.From.Getxattr(ctx, e.Attr.Ino, x.Name)
		e.Xattrs = append(e.Xattrs, x)
	}
	if err != nil {
		return e.failed(err)
	}
	return nil
}

func (c *Cloner) visit(ctx context.Context, e *Entry, v visitor) error {
	if err := c.Admit(ctx, e); err != nil {
		return e.failed(err)
	}
	if err := v.enter(ctx, e); err != nil {
		return err
	}
	for after, more := fs.Cookie(0), e.Attr.IsDir(); more; {
		l, err := c.From.List(ctx, e.Attr.Ino, after, pageEntries)
		if err != nil {
			return e.failed(err)
		}
		if more = len(l.Entries) == pageEntries; more {
			after = l.Entries[pageEntries-1].Cookie
		}
		if err := c.page(ctx, e, l.Entries, v); err != nil {
			return err
		}
	}
	return v.leave(ctx, e)
}

// commit applies operations in order, in as many transactions as the limits of the cluster require.
// entries has the source of each operation.
func commit(ctx context.Context, to *vfs.Stage, ops []fs.Op, entries []*Entry) error {
	err := to.Commit(ctx, ops)
	if errors.Is(err, fs.ErrTooManyExtents) {
		if first, ok := ops[0].(*fs.Clone); ok && len(ops) == 1 && first.Len > 1 {
			second := *first
			first.Len /= 2
			second.SrcOff, second.DstOff, second.Len = first.SrcOff+first.Len, first.DstOff+first.Len, second.Len-first.Len
			ops, entries = []fs.Op{first, &second}, []*Entry{entries[0], entries[0]}
		}
		if half := len(ops) / 2; half > 0 {
			if err := commit(ctx, to, ops[:half], entries[:half]); err != nil {
				return err
			}
			return commit(ctx, to, ops[half:], entries[half:])
		}
	}
	if refused, ok := errors.AsType[*vfs.RefusedOp](err); ok {
		return entries[refused.Index].failed(err)
	}
	return err
}
