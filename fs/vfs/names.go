package vfs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// namespace has the calls that look up, add and remove names.
type namespace struct{ *engine }

// Lookup finds a name. The front end resolves "." and "..".
func (ns namespace) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	a, _, err := ns.LookupFor(ctx, dir, name)
	if err == fs.ErrNotExist {
		err = fmt.Errorf("%q: %w", name, err)
	}
	return a, err
}

// LookupFor is Lookup that also returns for how long the reply may be cached, even if it is
// ErrNotExist. That error may lack the name: programs often ask before they create a file, and to
// format it would take half of the time.
func (ns namespace) LookupFor(ctx context.Context, dir fs.Ino, name string) (fs.Attr, Validity, error) {
	if len(name) > fs.NameMax {
		return fs.Attr{}, Validity{}, fmt.Errorf("a name of %d bytes: %w", len(name), fs.ErrNameTooLong)
	}
	if err := ns.writer.PermitSearch(ctx, dir); err != nil {
		return fs.Attr{}, Validity{}, err
	}
	flushes := ns.writer.Flushes()
	atimes := ns.atimes.View()
	a, valid, err := ns.client.Lookup(ctx, dir, name)
	if ns.hidesFromRoot(dir) {
		valid.Entry = 0
	}
	if err != nil {
		return fs.Attr{}, valid, err
	}
	if a = ns.view(a, atimes); valid.Outdated || a.Type == fs.TypeRegular && flushes != ns.writer.Flushes() {
		a, valid.Attr, err = attributes(ns).GetattrFor(ctx, a.Ino)
		if errors.Is(err, fs.ErrNotExist) { // the name may mean another file by now
			return ns.LookupFor(ctx, dir, name)
		}
		return a, Validity{Entry: ns.NameValid(dir, name, a.Ino), Attr: valid.Attr}, err
	}
	return a, valid, nil
}

// NameValid returns how long a front end may assume that a name means an inode. It must be called
// within the request that has looked up the name.
func (ns namespace) NameValid(dir fs.Ino, name string, ino fs.Ino) time.Duration {
	if a, valid, ok := ns.cache.Lookup(dir, name); ok && a.Ino == ino && !ns.hidesFromRoot(dir) {
		return valid.Entry
	}
	return 0
}

// Readlink returns a symlink's target.
func (ns namespace) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return ns.client.Readlink(ctx, ino)
}

// Link gives an inode another name.
func (ns namespace) Link(ctx context.Context, ino, parent fs.Ino, name string) (fs.Attr, error) {
	ctx = ns.client.Begin(ctx)
	n := ns.writer.Use(ino)
	defer n.Release()
	if err := n.BeginLink(); err != nil {
		return fs.Attr{}, fmt.Errorf("link %q: %w", name, err)
	}
	needs, err := ns.writer.PrepareName(ctx, ino)
	if err != nil {
		return fs.Attr{}, fmt.Errorf("link %q: %w", name, err)
	}
	atimes := ns.atimes.View()
	r, err := writeback.Last(ns.writer.DoAfter(ctx, needs, &fs.Link{Ino: ino, Parent: parent, Name: name, Time: ns.now()}))
	if err != nil {
		return fs.Attr{}, err
	}
	a := ns.writer.ObserveChange(r.Attr)
	atimes.Show(&a)
	return a, nil
}

// Unlink removes a name of anything but a directory.
func (ns namespace) Unlink(ctx context.Context, parent fs.Ino, name string) error {
	return ns.UnlinkIf(ctx, nil, parent, name)
}

// UnlinkIf is Unlink with preconditions.
func (ns namespace) UnlinkIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	return ns.remove(ctx, g, &fs.Unlink{Parent: parent, Name: name, Time: ns.now()})
}

// Rmdir removes an empty directory.
func (ns namespace) Rmdir(ctx context.Context, parent fs.Ino, name string) error {
	return ns.RmdirIf(ctx, nil, parent, name)
}

// RmdirIf is Rmdir with preconditions.
func (ns namespace) RmdirIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	return ns.remove(ctx, g, &fs.Rmdir{Parent: parent, Name: name, Time: ns.now()})
}

// RemoveTree removes a directory with everything in it, if a user may; see fs.RemoveTree.
// ErrNotSupported: not all nodes run a version that can do that.
func (ns namespace) RemoveTree(ctx context.Context, g Guards, parent fs.Ino, name string, by fs.Remover) error {
	err := ns.remove(ctx, g, &fs.RemoveTree{Parent: parent, Name: name, By: by, Time: ns.now()})
	if errors.Is(err, fs.ErrInvalid) { // an older leader cannot decode the operation
		err = fs.ErrNotSupported
	}
	return err
}

func (ns namespace) remove(ctx context.Context, g Guards, op fs.Op) error {
	if err := ns.flushIfLinked(ctx, op.Effects().Names[0]); err != nil {
		return err
	}
	r, err := writeback.Last(ns.writer.Do(ctx, g.before(op)...))
	if err == nil {
		ns.nameRemoved(r.Parent.Ino, r.Attr)
	}
	return err
}

// hidesFiles reports whether the session has a subtree or a Squash. A file is then out of its reach if
// it has names only elsewhere, and the leader refuses changes to it.
func (ns namespace) hidesFiles() bool {
	s := ns.client.Session()
	return s != nil && s.HidesFiles()
}

// flushIfLinked is called before a name is removed. It flushes the file if that may take it out of reach.
func (ns namespace) flushIfLinked(ctx context.Context, name fs.Name) error {
	if !ns.hidesFiles() || !ns.writer.AnyUnflushed() {
		return nil
	}
	a, err := ns.Lookup(ctx, name.Dir, name.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || a.IsDir() || a.Nlink < 2 {
		return err
	}
	return ns.writer.FlushIfKnown(writeback.Urgent(ctx), a.Ino)
}

func (ns namespace) nameRemoved(dir fs.Ino, a fs.Attr) {
	ns.writer.NameRemovedFrom(dir, a)
	if a.Nlink > 0 && ns.hidesFiles() && ns.writer.HasWritersAndIsKnown(a.Ino) {
		ns.cache.Invalidate([]fs.Ino{a.Ino}) // the next write asks the leader, and fails if it is out of reach
	}
}

// Rename moves a name. What this mount has written to the file is durable before the new name is,
// so that replacing a file by rename leaves the old content or the new one, whatever crashes.
func (ns namespace) Rename(ctx context.Context, parent fs.Ino, name string, newParent fs.Ino, newName string,
	flags fs.RenameFlags) error {
	return ns.RenameIf(ctx, nil, parent, name, newParent, newName, flags)
}

// RenameIf is Rename with preconditions.
func (ns namespace) RenameIf(ctx context.Context, g Guards, parent fs.Ino, name string, newParent fs.Ino,
	newName string, flags fs.RenameFlags) error {
	_, err := ns.RenameOp(ctx, g, fs.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags})
	return err
}

// RenameWhiteout is RenameOp that leaves a whiteout at the old name, in the same transaction: a
// character device 0:0, with which overlayfs hides a name of a lower layer.
func (ns namespace) RenameWhiteout(ctx context.Context, who Caller, op fs.Rename) (fs.Result, error) {
	ctx = ns.client.Begin(ctx)
	whiteout := fs.Create{Parent: op.Parent, Name: op.Name, Type: fs.TypeChar}
	if err := ns.fillCreate(ctx, who, &whiteout); err != nil {
		return fs.Result{}, err
	}
	return ns.RenameOp(ctx, nil, op, &whiteout)
}

// RenameOp is RenameIf that returns what was moved and replaced. Time of op is set here. The
// operations in then are part of the same transaction.
func (ns namespace) RenameOp(ctx context.Context, g Guards, op fs.Rename, then ...fs.Op) (fs.Result, error) {
	ctx, err := ns.writer.BeginChange(ctx)
	if err != nil {
		return fs.Result{}, err
	}
	needs, err := ns.prepareMove(ctx, op.Parent, op.Name)
	if err == nil && op.Flags&fs.RenameExchange != 0 {
		var other writeback.Data
		other, err = ns.prepareMove(ctx, op.NewParent, op.NewName)
		needs = append(needs, other...)
	} else if err == nil {
		err = ns.flushIfLinked(ctx, fs.Name{Dir: op.NewParent, Name: op.NewName})
	}
	if err != nil {
		return fs.Result{}, err
	}
	op.Time = ns.now()
	results, err := ns.writer.DoAfter(ctx, needs, g.before(append([]fs.Op{&op}, then...)...)...)
	if err != nil {
		return fs.Result{}, err
	}
	// The kernel keeps a moved name for the time that it had in the old directory.
	if op.Parent != op.NewParent && (!ns.isOpenToRoot(ctx, op.NewParent) ||
		op.Flags&fs.RenameExchange != 0 && !ns.isOpenToRoot(ctx, op.Parent)) {
		ns.cache.Kernel().DropNames()
	}
	r := results[len(results)-1-len(then)]
	ns.writer.ObserveChange(r.Attr)
	if r.Replaced.Ino != 0 {
		ns.nameRemoved(op.NewParent, r.Replaced)
	}
	return r, nil
}

// prepareMove returns the unflushed data of the file that has a name, and is about to get another
// one.
func (ns namespace) prepareMove(ctx context.Context, dir fs.Ino, name string) (writeback.Data, error) {
	if !ns.writer.AnyUnflushed() && !ns.writer.AnyIncomplete() {
		return nil, nil
	}
	a, err := ns.Lookup(ctx, dir, name)
	if err != nil || a.IsDir() {
		return nil, err
	}
	data, err := ns.writer.PrepareName(ctx, a.Ino)
	if err != nil {
		return nil, fmt.Errorf("rename %q: %w", name, err)
	}
	return data, nil
}
