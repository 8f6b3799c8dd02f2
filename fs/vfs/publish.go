package vfs

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/writeback"
)

// A file that others must only ever see complete: it is written without a name (Tmpfile). Then one
// transaction gives it a name (LinkNew), or replaces another file's content with its own (Replace).
// See DESIGN.md, Publishing.

// uncheckedMax is the length of an upload that fits for certain unless space is limited, bytes.
const uncheckedMax = 64 << 20

func (f *FS) fitsForCertain(size int64) bool {
	return size <= 0 || size <= uncheckedMax && !f.client.Nodes.Limited()
}

// CheckRoom returns ErrQuota or ErrNoSpace if h's file certainly cannot take size bytes. An upload can
// then be refused before its content is sent. Writes still report all other errors.
func (h *Handle) CheckRoom(ctx context.Context, size int64) error {
	c := h.f.client
	if h.f.fitsForCertain(size) {
		return nil
	}
	_, err := c.Reserve(c.Begin(ctx), &fs.Addition{Ino: h.Ino(), Announced: uint64(size)}, fs.Return{})
	if fs.LacksRoom(err) {
		return err
	}
	return nil
}

// LinkNew flushes what was written through h, which Tmpfile returned, and gives the file a name.
// Whoever finds the name finds all of the content. Errors: ErrExist if the name is taken,
// ErrNotExist if parent is gone, and ErrStale if the file is gone because its session has ended. If
// any data written through h was lost, it returns that error.
//
// Deprecated: Use LinkWith.
func (h *Handle) LinkNew(ctx context.Context, parent fs.Ino, name string) (fs.Attr, error) {
	a, _, err := h.LinkWith(ctx, NewName{Parent: parent, Name: name}, Metadata{})
	return a, err
}

// NewName is a name for a file, possibly below directories that do not exist yet.
type NewName struct {
	Parent  fs.Ino
	Dirs    []string // directories to create: the first in Parent, each other in the one before
	DirMode uint32   // of these directories, before the umask
	Maker   Caller   // owns what is created
	Name    string   // in the last of these directories, or else in Parent
}

// createDirs returns the operations that create the directories of a name, and the last directory.
func (f *FS) createDirs(ctx context.Context, to *NewName) (ops []fs.Op, parent fs.Ino, err error) {
	parent = to.Parent
	for _, name := range to.Dirs {
		op := &fs.Create{Parent: parent, Name: name, Type: fs.TypeDir, Mode: to.DirMode}
		if err := f.fillCreate(ctx, to.Maker, op); err != nil {
			return nil, 0, err
		}
		ops, parent = append(ops, op), op.Ino
	}
	return ops, parent, nil
}

// created returns the directories from the results of a transaction that begins with createDirs.
func (to *NewName) created(results []fs.Result) (dirs []fs.Attr) {
	for i := range to.Dirs {
		dirs = append(dirs, results[i].Attr)
	}
	return dirs
}

// LinkWith is LinkNew that also sets metadata and creates directories, all in one transaction. It
// returns the attributes of these directories, too. ErrExist: the first name is taken.
func (h *Handle) LinkWith(ctx context.Context, to NewName, m Metadata) (file fs.Attr, dirs []fs.Attr, err error) {
	ctx, cancel := context.WithTimeout(h.f.client.Begin(ctx), h.f.cfg.OpTimeout)
	defer cancel()
	ops, parent, err := h.f.createDirs(ctx, &to)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	done, _, err := h.f.client.Acquire(ctx, to.Parent, h.Ino())
	if err != nil {
		return fs.Attr{}, nil, h.orLost(ctx, err)
	}
	defer done()
	if err := h.n.Lock(ctx); err != nil {
		return fs.Attr{}, nil, err
	}
	defer h.n.Unlock()
	if err := h.complete(ctx); err != nil {
		return fs.Attr{}, nil, err
	}
	now := h.f.now()
	ops = append(append(ops, m.ops(h.Ino(), now)...), &fs.Link{Ino: h.Ino(), Parent: parent, Name: to.Name, Time: now})
	results, err := h.f.writer.DoAcquired(ctx, ops...)
	if err != nil {
		return fs.Attr{}, nil, h.orLost(ctx, err)
	}
	return h.n.Observe(results[len(results)-1].Attr), to.created(results), nil
}

// orLost returns err, or ErrStale if err says that something does not exist, or that the session
// has ended, and the file itself is gone.
func (h *Handle) orLost(ctx context.Context, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrFenced) {
		if _, lost := h.n.Refresh(ctx); lost != nil {
			return lost
		}
	}
	return err
}

// complete flushes h's file, whose operation lock is held. It returns an error if anything that was
// written is lost.
func (h *Handle) complete(ctx context.Context) error {
	if err := h.canWrite(); err != nil {
		return err
	}
	waited := h.n.DrainAll(ctx)
	if err := h.Lost(); err != nil {
		return err
	}
	return waited
}

// RenameWith is LinkWith for a file that has a name, which it loses. ErrConflict: the file has
// another Version.
func (f *FS) RenameWith(ctx context.Context, from Entry, to NewName, m Metadata) (file fs.Attr, dirs []fs.Attr, err error) {
	ctx, cancel := context.WithTimeout(f.client.Begin(ctx), f.cfg.OpTimeout)
	defer cancel()
	ops, parent, err := f.createDirs(ctx, &to)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	done, _, err := f.client.Acquire(ctx, from.Parent, to.Parent, from.Attr.Ino)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	defer done()
	n := f.writer.Use(from.Attr.Ino)
	defer n.Release()
	if err := n.Lock(ctx); err != nil {
		return fs.Attr{}, nil, err
	}
	defer n.Unlock()
	if err := n.DrainWhole(ctx); err != nil { // what this mount has written breaks the guard
		return fs.Attr{}, nil, err
	}
	now := f.now()
	ops = append(append(ops, m.ops(from.Attr.Ino, now)...), &fs.Rename{Parent: from.Parent, Name: from.Name,
		NewParent: parent, NewName: to.Name, Flags: fs.RenameNoReplace, Time: now})
	results, err := f.writer.DoAcquired(ctx, Guards{from.guard()}.before(ops...)...)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	return n.Observe(results[len(results)-1].Attr), to.created(results[1:]), nil
}

// RenameAside is RenameIf for a new name that is taken by a file of any type, or by a directory
// with entries. The same transaction first gives that one the name aside, in its directory. Flags
// and Time of op are set here.
func (f *FS) RenameAside(ctx context.Context, g Guards, op fs.Rename, aside string) error {
	ctx = f.client.Begin(ctx)
	needs, err := f.prepareMove(ctx, op.Parent, op.Name)
	if err != nil {
		return err
	}
	op.Flags, op.Time = fs.RenameNoReplace, f.now()
	first := op
	first.Parent, first.Name, first.NewName = op.NewParent, op.NewName, aside
	results, err := f.writer.DoAfter(ctx, needs, g.before(&first, &op)...)
	if err != nil {
		return err
	}
	for _, r := range results[len(g):] {
		f.writer.ObserveChange(r.Attr)
	}
	return nil
}

// Metadata is what a file gets in the same transaction that makes it, or its new content, visible.
// So nobody sees the one without the other, and a refused change leaves neither.
type Metadata struct {
	// Xattrs returns the extended attributes to change. now is the time of the transaction, and so
	// the file's next ctime. It may be called more than once, and may be nil.
	Xattrs func(now fs.Time) []Xattr
	// Attr is applied after them. Its Ino and Time are ignored, and it must not set the size.
	Attr fs.Setattr
}

// Xattr is a change of an extended attribute.
type Xattr struct {
	Name   string
	Value  []byte
	Remove bool // fails with ErrNoXattr if it is missing, unless it is an ACL
}

// ops returns the operations that give an inode the metadata.
func (m *Metadata) ops(ino fs.Ino, now fs.Time) (ops []fs.Op) {
	if m.Xattrs != nil {
		for _, x := range m.Xattrs(now) {
			ops = append(ops, x.op(ino, now))
		}
	}
	if set := m.Attr; set.Set != 0 {
		set.Ino, set.Time = ino, now
		ops = append(ops, &set)
	}
	return ops
}

func (x *Xattr) op(ino fs.Ino, now fs.Time) fs.Op {
	if x.Remove {
		return &fs.Removexattr{Ino: ino, Name: x.Name, Time: now}
	}
	return &fs.Setxattr{Ino: ino, Name: x.Name, Value: bytes.Clone(x.Value), Time: now}
}

// CreateWith is LinkWith for a new directory or symlink. The caller sets Type, Mode and Target of
// op.
func (f *FS) CreateWith(ctx context.Context, to NewName, op fs.Create,
	m Metadata) (made fs.Attr, dirs []fs.Attr, err error) {
	return f.createWith(ctx, to, op, nil, m)
}

// CreateSmall creates a regular file with its content, in one transaction. ErrTooLarge: the content
// exceeds Config.InlineMax. The other errors are those of LinkNew.
func (f *FS) CreateSmall(ctx context.Context, to NewName, mode uint32, content []byte) (fs.Attr, error) {
	if len(content) > f.cfg.InlineMax {
		return fs.Attr{}, fs.ErrTooLarge
	}
	a, _, err := f.createWith(ctx, to, fs.Create{Type: fs.TypeRegular, Mode: mode}, content, Metadata{})
	return a, err
}

func (f *FS) createWith(ctx context.Context, to NewName, op fs.Create, content []byte,
	m Metadata) (made fs.Attr, dirs []fs.Attr, err error) {
	ctx = f.client.Begin(ctx)
	ops, parent, err := f.createDirs(ctx, &to)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	op.Parent, op.Name = parent, to.Name
	if err := f.fillCreate(ctx, to.Maker, &op); err != nil {
		return fs.Attr{}, nil, err
	}
	done, _, err := f.client.Acquire(ctx, to.Parent) // nobody has a lease on the new inodes
	if err != nil {
		return fs.Attr{}, nil, err
	}
	defer done()
	ops = append(ops, &op)
	if len(content) > 0 {
		ops = append(ops, &fs.Write{Ino: op.Ino, Extents: []fs.Extent{{Len: uint64(len(content)), Data: content}}, Time: op.Time})
	}
	results, err := f.writer.DoAcquired(ctx, append(ops, m.ops(op.Ino, op.Time)...)...)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	return results[len(results)-1].Attr, to.created(results), nil
}

// NewIno returns a number for an fs.Create in Transact.
func (f *FS) NewIno(ctx context.Context) (fs.Ino, error) { return f.client.NewIno(ctx) }

// Transact applies operations together or not at all, if g holds, and returns the result of the last
// one. The files that they touch must be neither open on this mount nor have unflushed data. Renames must
// not be mixed with creations, because the leases are then kept however long the leader waits.
func (f *FS) Transact(ctx context.Context, g Guards, ops ...fs.Op) (fs.Result, error) {
	ctx = f.client.Begin(ctx)
	created := map[fs.Ino]bool{} // nobody has a lease on these
	for _, op := range ops {
		if ino := op.Effects().Creates; ino != 0 {
			created[ino] = true
		}
	}
	if len(created) == 0 {
		return writeback.Last(f.writer.Do(ctx, g.before(ops...)...))
	}
	existing := slices.DeleteFunc(journal.InosOf(ops...), func(ino fs.Ino) bool { return created[ino] })
	done, _, err := f.client.Acquire(ctx, existing...)
	if err != nil {
		return fs.Result{}, err
	}
	defer done()
	return writeback.Last(f.writer.DoAcquired(ctx, g.before(ops...)...))
}
