package vfs

import (
	"context"
	"errors"

	"dfs/fs"
)

// RenameOverAll renames a file of any type over dst, which may be a directory with entries. One
// transaction removes dst, as Unlink or RemoveTree do and with their errors, so the trash has it under
// its name. ErrConflict: dst has another Version, or g does not hold.
func (f *FS) RenameOverAll(ctx context.Context, g Guards, from fs.Name, dst Entry, by fs.Remover) error {
	ctx = f.client.Begin(ctx)
	needs, err := f.prepareMove(ctx, from.Dir, from.Name)
	if err == nil {
		err = f.flushIfLinked(ctx, fs.Name{Dir: dst.Parent, Name: dst.Name})
	}
	if err != nil {
		return err
	}
	now := f.now()
	var remove fs.Op = &fs.Unlink{Parent: dst.Parent, Name: dst.Name, Time: now}
	if dst.Attr.IsDir() {
		remove = &fs.RemoveTree{Parent: dst.Parent, Name: dst.Name, By: by, Time: now}
	}
	g = append(Guards{dst.guard()}, g...)
	results, err := f.writer.DoAfter(ctx, needs, g.before(remove, &fs.Rename{Parent: from.Dir, Name: from.Name,
		NewParent: dst.Parent, NewName: dst.Name, Flags: fs.RenameNoReplace, Time: now})...)
	if errors.Is(err, fs.ErrInvalid) && dst.Attr.IsDir() { // from an older leader
		return fs.ErrNotSupported
	}
	if err == nil {
		f.nameRemoved(dst.Parent, results[len(g)].Attr)
		f.writer.ObserveChange(results[len(g)+1].Attr)
	}
	return err
}

// RmdirAs removes an empty directory so that the trash has it under an earlier name in the same parent.
// A file that has that name now keeps it. ErrConflict: dir has another Version.
func (f *FS) RmdirAs(ctx context.Context, dir Entry, name string) error {
	ctx = f.client.Begin(ctx)
	_, err := f.Lookup(ctx, dir.Parent, name)
	taken, now := err == nil, f.now()
	if !taken && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	rename := func(flags fs.RenameFlags) fs.Op {
		return &fs.Rename{Parent: dir.Parent, Name: dir.Name, NewParent: dir.Parent, NewName: name, Flags: flags, Time: now}
	}
	rmdir := &fs.Rmdir{Parent: dir.Parent, Name: name, Time: now}
	ops := []fs.Op{rename(fs.RenameNoReplace), rmdir}
	if taken {
		ops = []fs.Op{rename(fs.RenameExchange), rmdir, rename(fs.RenameNoReplace)}
	}
	results, err := f.writer.Do(ctx, Guards{dir.guard()}.before(ops...)...)
	if err != nil {
		return err
	}
	f.nameRemoved(dir.Parent, results[2].Attr)
	if taken {
		f.writer.ObserveChange(results[3].Attr)
	}
	return nil
}
