package vfs

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Caller says for whom something is created. The Squash of the mount's certificate may replace the ids.
type Caller struct {
	UID, GID uint32
	Umask    uint32 // see fs.Create
}

// Mknod makes a file of any type but a directory or a symlink.
func (f *FS) Mknod(ctx context.Context, who Caller, parent fs.Ino, name string, typ fs.FileType,
	mode, rdev uint32) (fs.Attr, error) {
	if typ == fs.TypeDir || typ == fs.TypeSymlink {
		return fs.Attr{}, fmt.Errorf("mknod %q: %w", name, fs.ErrInvalid)
	}
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: typ, Mode: mode, Rdev: rdev})
}

// Mkdir makes a directory.
func (f *FS) Mkdir(ctx context.Context, who Caller, parent fs.Ino, name string, mode uint32) (fs.Attr, error) {
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: fs.TypeDir, Mode: mode})
}

// Symlink makes a symlink.
func (f *FS) Symlink(ctx context.Context, who Caller, parent fs.Ino, name, target string) (fs.Attr, error) {
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: fs.TypeSymlink, Mode: fs.ModePerm, Target: target})
}

// Create creates and opens a regular file. Without O_EXCL it opens an existing one.
func (f *FS) Create(ctx context.Context, who Caller, parent fs.Ino, name string, mode, flags uint32) (fs.Attr, *Handle, error) {
	ctx = f.client.Begin(ctx)
	for range createTries {
		a, h, err := f.createOpen(ctx, who, fs.Create{Parent: parent, Name: name, Mode: mode}, flags, 0)
		if !errors.Is(err, fs.ErrExist) || flags&syscall.O_EXCL != 0 {
			return a, h, err
		}
		a, err = f.Lookup(ctx, parent, name)
		if err == nil {
			a, h, _, err = f.Open(ctx, a.Ino, flags)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrStale) {
			return a, h, err
		}
		// The file was removed in between, so create it after all.
	}
	return fs.Attr{}, nil, fmt.Errorf("create %q: others keep removing it: %w", name, fs.ErrBusy)
}

// createTries bounds how often Create tries while other clients create and remove the name all the
// time.
const createTries = 8

// Tmpfile creates and opens a regular file without a name, as O_TMPFILE does in the directory near.
// Link may give it a name.
func (f *FS) Tmpfile(ctx context.Context, who Caller, near fs.Ino, mode, flags uint32) (fs.Attr, *Handle, error) {
	return f.createOpen(ctx, who, fs.Create{Near: near, Mode: mode}, flags, 0)
}

func (f *FS) create(ctx context.Context, who Caller, op fs.Create) (fs.Attr, error) {
	ctx = f.client.Begin(ctx)
	if err := f.fillCreate(ctx, who, &op); err != nil {
		return fs.Attr{}, err
	}
	r, err := writeback.Last(f.writer.Do(ctx, &op))
	return r.Attr, err
}

func (e *engine) fillCreate(ctx context.Context, who Caller, op *fs.Create) error {
	if _, err := e.client.BeginChange(ctx); err != nil {
		return err
	}
	ino, err := e.client.NewIno(ctx)
	if err != nil {
		return err
	}
	op.Ino, op.Umask, op.Time = ino, who.Umask, e.now()
	op.UID, op.GID = e.writer.SquashOf(ctx).Map(who.UID, who.GID)
	return nil
}

// createOpen makes a regular file and opens it. If the leader decides that, the same transaction
// pins the file. replaces is for TmpfileFor, and otherwise 0.
func (f *FS) createOpen(ctx context.Context, who Caller, op fs.Create, flags uint32, replaces fs.Ino) (fs.Attr, *Handle, error) {
	ctx, lockLosses, err := f.beginOpen(ctx)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	op.Type = fs.TypeRegular
	if err := f.fillCreate(ctx, who, &op); err != nil {
		return fs.Attr{}, nil, err
	}
	ino := op.Ino                     // op belongs to the journal now
	f.client.Pins.HoldUnreported(ino) // nobody else has opened the new number
	n := f.writer.Use(ino)
	defer n.Release()
	n.MarkPrivate()
	// Before the file has its handle, another thread may write, remove and close it, and another mount
	// may ask whether it is still being written.
	n.Open(isWritable(flags))
	defer n.Close(isWritable(flags))
	errs := n.NewCursor() // the creation may be lost before this call returns
	results, here, err := f.writer.Apply(ctx, &op)
	if err != nil {
		f.client.Pins.Release(ino)
		return fs.Attr{}, nil, err
	}
	var a fs.Attr
	if here {
		a = results[0].Attr
	} else if a, err = f.createPinned(ctx, op, replaces); err != nil {
		return fs.Attr{}, nil, err
	}
	if !here && !f.cache.IsAlone(ino) { // the leader has not granted the lease
		n.MarkKnown()
	}
	n.Retain() // for the handle
	a = n.Observe(a)
	f.cache.Opened(a) // a create is an open, too
	return a, f.newHandle(n, errs, flags, lockLosses), nil
}

// createPinned has the leader create a file and pin it for the session. The caller has counted the
// file as open; after an error createPinned takes that back.
func (f *FS) createPinned(ctx context.Context, op fs.Create, replaces fs.Ino) (fs.Attr, error) {
	op.Pin = true
	under := f.client.Session()
	do, ops := f.writer.Do, []fs.Op{&op}
	if replaces != 0 { // Do would ask for a lease on the new inode
		do, ops = f.writer.DoAcquired, append(ops, &fs.Announce{Ino: op.Ino, Replaces: replaces})
	}
	r, err := writeback.Last(do(ctx, ops...))
	if err != nil {
		f.client.Pins.Release(op.Ino)
		return fs.Attr{}, err
	}
	f.client.Pins.Reported(op.Ino)
	if under != nil && under == f.client.Session() {
		return r.Attr, nil
	}
	// The next session has pinned what was open. If it did so before this inode was in the table,
	// nobody was told whether that worked.
	a, err := f.client.ReportPin(ctx, op.Ino)
	if err != nil {
		f.client.Pins.Release(op.Ino)
		return fs.Attr{}, fs.StaleIfGone(err)
	}
	return a, nil
}
