package treecopy

import (
	"cmp"
	"context"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Bounds of a batch. The cluster applies one transaction at a time, so others wait for a batch.
const (
	batchOps   = 1024
	batchBytes = 1 << 20 // of symlinks and extended attributes
)

// batch is the operations of one transaction of a Cloner.
type batch struct {
	ops     []fs.Op
	entries []*Entry // the source of each operation
	bytes   int
	names   uint64 // that the operations make
}

// builder is the visitor that turns entries into batches.
type builder struct {
	to   *vfs.Stage
	full chan<- *batch
	open *batch
}

// enter makes the name of a copy.
func (b *builder) enter(ctx context.Context, e *Entry) (err error) {
	a, parent := &e.Attr, b.to.Dir()
	if e.Dir != nil {
		parent = e.Dir.made
	}
	b.open.names++
	if l := e.link; l != nil && len(l.copies) > 0 {
		b.add(e, &fs.Link{Ino: l.copies[0], Parent: parent, Name: e.Name, Time: b.to.Now()})
		return b.sendIfFull(ctx)
	}
	if e.made, err = b.to.NewIno(ctx); err != nil {
		return err
	}
	if e.link != nil {
		e.link.copies = []fs.Ino{e.made}
	}
	mode := a.Mode
	if a.IsDir() {
		mode = 0o700 // until leave
	}
	b.open.bytes += len(e.Target)
	b.add(e, &fs.Create{Parent: parent, Name: e.Name, Ino: e.made, Type: a.Type, Mode: mode,
		UID: a.UID, GID: a.GID, Rdev: a.Rdev, Target: e.Target, Time: b.to.Now()})
	return b.sendIfFull(ctx)
}

// leave gives a copy its data and attributes. A directory gets them after its entries, which would
// change its times, and inherit its default ACL and its group.
func (b *builder) leave(ctx context.Context, e *Entry) error {
	if e.made == 0 { // another name of a file that is complete
		return nil
	}
	a, now := &e.Attr, b.to.Now()
	if a.Type == fs.TypeRegular && a.Size > 0 {
		b.add(e, &fs.Clone{Src: a.Ino, Dst: e.made, Len: a.Size, Time: now})
	}
	for _, x := range e.Xattrs {
		b.open.bytes += len(x.Value)
		b.add(e, &fs.Setxattr{Ino: e.made, Name: x.Name, Value: x.Value, Time: now})
		if err := b.sendIfFull(ctx); err != nil {
			return err
		}
	}
	set := fs.SetAtime | fs.SetMtime
	if a.IsDir() {
		set |= fs.SetMode
	}
	b.add(e, &fs.Setattr{Ino: e.made, Set: set, Mode: a.Mode, Atime: a.Atime, Mtime: a.Mtime, Time: now})
	return b.sendIfFull(ctx)
}

func (b *builder) add(e *Entry, op fs.Op) {
	b.open.ops, b.open.entries = append(b.open.ops, op), append(b.open.entries, e)
}

func (b *builder) sendIfFull(ctx context.Context) error {
	if len(b.open.ops) < cmp.Or(b.to.BatchOps(), batchOps) && b.open.bytes < batchBytes {
		return nil
	}
	return b.send(ctx)
}

// send passes the open batch on, and begins the next one.
func (b *builder) send(ctx context.Context) error {
	if len(b.open.ops) == 0 {
		return nil
	}
	select {
	case b.full <- b.open:
		b.open = &batch{}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
