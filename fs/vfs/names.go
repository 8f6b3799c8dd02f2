package vfs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Lookup finds a name. The front end resolves "." and "..".
func (f *FS) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	a, _, err := f.LookupFor(ctx, dir, name)
	if err == fs.ErrNotExist {
		err = fmt.Errorf("%q: %w", name, err)
	}
	return a, err
}

// LookupFor is Lookup that also returns for how long the reply may be cached, even if it is
// ErrNotExist. That error may lack the name: programs often ask before they create a file, and to
// format it would take half of the time.
func (f *FS) LookupFor(ctx context.Context, dir fs.Ino, name string) (fs.Attr, Validity, error) {
	if len(name) > fs.NameMax {
		return fs.Attr{}, Validity{}, fmt.Errorf("a name of %d bytes: %w", len(name), fs.ErrNameTooLong)
	}
	if err := f.writer.PermitSearch(ctx, dir); err != nil {
		return fs.Attr{}, Validity{}, err
	}
	flushes := f.writer.Flushes()
	atimes := f.atimes.View()
	a, valid, err := f.client.Lookup(ctx, dir, name)
	if f.hidesFromRoot(dir) {
		valid.Entry = 0
	}
	if err != nil {
		return fs.Attr{}, valid, err
	}
	if a = f.view(a, atimes); valid.Outdated || a.Type == fs.TypeRegular && flushes != f.writer.Flushes() {
		a, valid.Attr, err = f.GetattrFor(ctx, a.Ino)
		if errors.Is(err, fs.ErrNotExist) { // the name may mean another file by now
			return f.LookupFor(ctx, dir, name)
		}
		return a, Validity{Entry: f.NameValid(dir, name, a.Ino), Attr: valid.Attr}, err
	}
	return a, valid, nil
}

// NameValid returns how long a front end may assume that a name means an inode. It must be called
// within the request that has looked up the name.
func (f *FS) NameValid(dir fs.Ino, name string, ino fs.Ino) time.Duration {
	if a, valid, ok := f.cache.Lookup(dir, name); ok && a.Ino == ino && !f.hidesFromRoot(dir) {
		return valid.Entry
	}
	return 0
}

// Readlink returns a symlink's target.
func (f *FS) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return f.client.Readlink(ctx, ino)
}

// Link gives an inode another name.
func (f *FS) Link(ctx context.Context, ino, parent fs.Ino, name string) (fs.Attr, error) {
	ctx = f.client.Begin(ctx)
	n := f.writer.Use(ino)
	defer n.Release()
	if err := n.BeginLink(); err != nil {
		return fs.Attr{}, fmt.Errorf("link %q: %w", name, err)
	}
	needs, err := f.writer.PrepareName(ctx, ino)
	if err != nil {
		return fs.Attr{}, fmt.Errorf("link %q: %w", name, err)
	}
	atimes := f.atimes.View()
	r, err := writeback.Last(f.writer.DoAfter(ctx, needs, &fs.Link{Ino: ino, Parent: parent, Name: name, Time: f.now()}))
	if err != nil {
		return fs.Attr{}, err
	}
	a := f.writer.ObserveChange(r.Attr)
	atimes.Show(&a)
	return a, nil
}

// Unlink removes a name of anything but a directory.
func (f *FS) Unlink(ctx context.Context, parent fs.Ino, name string) error {
	return f.UnlinkIf(ctx, nil, parent, name)
}

// UnlinkIf is Unlink with preconditions.
func (f *FS) UnlinkIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	return f.remove(ctx, g, &fs.Unlink{Parent: parent, Name: name, Time: f.now()})
}

// Rmdir removes an empty directory.
func (f *FS) Rmdir(ctx context.Context, parent fs.Ino, name string) error {
	return f.RmdirIf(ctx, nil, parent, name)
}

// RmdirIf is Rmdir with preconditions.
func (f *FS) RmdirIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	return f.remove(ctx, g, &fs.Rmdir{Parent: parent, Name: name, Time: f.now()})
}

// RemoveTree removes a directory with everything in it, if a user may; see fs.RemoveTree.
// ErrNotSupported: not all nodes run a version that can do that.
func (f *FS) RemoveTree(ctx context.Context, g Guards, parent fs.Ino, name string, by fs.Remover) error {
	err := f.remove(ctx, g, &fs.RemoveTree{Parent: parent, Name: name, By: by, Time: f.now()})
	if errors.Is(err, fs.ErrInvalid) { // an older leader cannot decode the operation
		err = fs.ErrNotSupported
	}
	return err
}

func (f *FS) remove(ctx context.Context, g Guards, op fs.Op) error {
	if err := f.flushIfLinked(ctx, op.Effects().Names[0]); err != nil {
		return err
	}
	r, err := writeback.Last(f.doGuarded(ctx, nil, g, op))
	if err == nil {
		f.nameRemoved(r.Parent.Ino, r.Attr)
	}
	return err
}

// hidesFiles reports whether the session has a subtree or a Squash. A file is then out of its reach if
// it has names only elsewhere, and the leader refuses changes to it.
func (f *FS) hidesFiles() bool {
	s := f.client.Session()
	return s != nil && s.HidesFiles()
}

// flushIfLinked is called before a name is removed. It flushes the file if that may take it out of reach.
func (f *FS) flushIfLinked(ctx context.Context, name fs.Name) error {
	if !f.hidesFiles() || !f.writer.AnyUnflushed() {
		return nil
	}
	a, err := f.Lookup(ctx, name.Dir, name.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || a.IsDir() || a.Nlink < 2 {
		return err
	}
	return f.writer.FlushIfKnown(writeback.Urgent(ctx), a.Ino)
}

func (f *FS) nameRemoved(dir fs.Ino, a fs.Attr) {
	f.writer.NameRemovedFrom(dir, a)
	if a.Nlink > 0 && f.hidesFiles() && f.writer.HasWritersAndIsKnown(a.Ino) {
		f.cache.Invalidate([]fs.Ino{a.Ino}) // the next write asks the leader, and fails if it is out of reach
	}
}

// Rename moves a name. What this mount has written to the file is durable before the new name is,
// so that replacing a file by rename leaves the old content or the new one, whatever crashes.
func (f *FS) Rename(ctx context.Context, parent fs.Ino, name string, newParent fs.Ino, newName string,
	flags fs.RenameFlags) error {
	return f.RenameIf(ctx, nil, parent, name, newParent, newName, flags)
}

// RenameIf is Rename with preconditions.
func (f *FS) RenameIf(ctx context.Context, g Guards, parent fs.Ino, name string, newParent fs.Ino,
	newName string, flags fs.RenameFlags) error {
	_, err := f.RenameOp(ctx, g, fs.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags})
	return err
}

// RenameWhiteout is RenameOp that leaves a whiteout at the old name, in the same transaction: a
// character device 0:0, with which overlayfs hides a name of a lower layer.
func (f *FS) RenameWhiteout(ctx context.Context, who Caller, op fs.Rename) (fs.Result, error) {
	return f.RenameWhiteoutIf(ctx, nil, who, op)
}

// RenameWhiteoutIf is RenameWhiteout with preconditions.
func (f *FS) RenameWhiteoutIf(ctx context.Context, g Guards, who Caller, op fs.Rename) (fs.Result, error) {
	ctx = f.client.Begin(ctx)
	whiteout := fs.Create{Parent: op.Parent, Name: op.Name, Type: fs.TypeChar}
	if err := f.fillCreate(ctx, who, &whiteout); err != nil {
		return fs.Result{}, err
	}
	return f.RenameOp(ctx, g, op, &whiteout)
}

// RenameOp is RenameIf that returns what was moved and replaced. Time of op is set here. The
// operations in then are part of the same transaction.
func (f *FS) RenameOp(ctx context.Context, g Guards, op fs.Rename, then ...fs.Op) (fs.Result, error) {
	ctx, err := f.client.BeginChange(ctx)
	if err != nil {
		return fs.Result{}, err
	}
	needs, err := f.prepareMove(ctx, op.Parent, op.Name)
	if err == nil && op.Flags&fs.RenameExchange != 0 {
		var other writeback.Data
		other, err = f.prepareMove(ctx, op.NewParent, op.NewName)
		needs = append(needs, other...)
	} else if err == nil {
		err = f.flushIfLinked(ctx, fs.Name{Dir: op.NewParent, Name: op.NewName})
	}
	if err != nil {
		return fs.Result{}, err
	}
	op.Time = f.now()
	results, err := f.doGuarded(ctx, needs, g, append([]fs.Op{&op}, then...)...)
	if err != nil {
		return fs.Result{}, err
	}
	// The kernel keeps a moved name for the time that it had in the old directory.
	if op.Parent != op.NewParent && (!f.isOpenToRoot(ctx, op.NewParent) ||
		op.Flags&fs.RenameExchange != 0 && !f.isOpenToRoot(ctx, op.Parent)) {
		f.cache.Kernel().DropNames()
	}
	r := results[len(results)-1-len(then)]
	f.writer.ObserveChange(r.Attr)
	if r.Replaced.Ino != 0 {
		f.nameRemoved(op.NewParent, r.Replaced)
	}
	return r, nil
}

// prepareMove returns the unflushed data of the file that has a name, and is about to get another
// one.
func (f *FS) prepareMove(ctx context.Context, dir fs.Ino, name string) (writeback.Data, error) {
	if !f.writer.AnyUnflushed() && !f.writer.AnyIncomplete() {
		return nil, nil
	}
	a, err := f.Lookup(ctx, dir, name)
	if err != nil || a.IsDir() {
		return nil, err
	}
	data, err := f.writer.PrepareName(ctx, a.Ino)
	if err != nil {
		return nil, fmt.Errorf("rename %q: %w", name, err)
	}
	return data, nil
}
