package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Errors of Move and Copy, in addition to those of package fs.
var (
	ErrOverlap  = errors.New("the source and the destination are the same, or one is inside the other")
	ErrNoParent = fmt.Errorf("the directory of the destination: %w", fs.ErrNotExist)
)

// Transfer says how a file or directory is moved or copied.
type Transfer struct {
	Source, Destination Condition
	// ReplaceAll makes Move replace a destination of any type, and a directory with everything in
	// it. Without it, Move replaces what rename(2) does. Copy always replaces all.
	ReplaceAll bool
	// Shallow makes Copy leave out the entries of a directory.
	Shallow bool
	// Xattrs are the extended attributes in the namespace "user." that Copy copies.
	Xattrs []string
}

// Rename moves a file or directory, and replaces an existing one as rename(2) does.
func (t *Tree) Rename(ctx context.Context, from, to Path, pre Condition) error {
	_, err := t.Move(ctx, from, to, Transfer{Source: pre})
	return err
}

// Move moves a file or directory in one transaction, or else changes nothing. made is true if the
// destination did not exist. See ErrLeftover.
func (t *Tree) Move(ctx context.Context, from, to Path, o Transfer) (made bool, err error) {
	var dst Target
	var aside string
	err = t.retry(ctx, from, o.Source, func(x Target, g vfs.Guards) (err error) {
		if dst, err = t.resolveDestination(ctx, to, o.Destination); err != nil {
			return err
		}
		if err := t.mayMove(ctx, &x, &dst); err != nil {
			return err
		}
		if to.Dir && !x.Attr.IsDir() {
			return fs.ErrNotDir
		}
		if o.ReplaceAll {
			if err := t.checkMoveApart(ctx, from, &x, &dst); err != nil {
				return err
			}
		}
		if len(g) == 0 && !t.User.Root && x.Dir.Ino != dst.Dir.Ino {
			g = vfs.Guards{guard(&x.Attr)} // mayMove has checked the directory's own attributes
		}
		aside, err = t.rename(ctx, g, &x, &dst, &o)
		return tryAgainOn(err, fs.ErrExist)
	})
	if err == nil && aside != "" {
		err = t.removeAside(ctx, &dst, aside)
	}
	return !dst.Exists(), err
}

func (t *Tree) resolveDestination(ctx context.Context, to Path, pre Condition) (Target, error) {
	dst, err := t.ResolveName(ctx, to)
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNoParent
	}
	if err != nil {
		return dst, err
	}
	return dst, pre.check(&dst.Attr)
}

// rename commits a move. If the leader does not remove a directory at the destination, that gets the name
// aside.
func (t *Tree) rename(ctx context.Context, g vfs.Guards, x, dst *Target, o *Transfer) (aside string, err error) {
	op := fs.Rename{Parent: x.Dir.Ino, Name: x.Name, NewParent: dst.Dir.Ino, NewName: dst.Name}
	if o.ReplaceAll && dst.Exists() && (x.Attr.IsDir() || dst.Attr.IsDir()) {
		err := t.FS.RenameOverAll(ctx, g, fs.Name{Dir: x.Dir.Ino, Name: x.Name}, dst.entry(), t.remover())
		if !dst.Attr.IsDir() || !slices.Contains(removeOneByOne, fs.CodeOf(err)) {
			return "", tryAgainOn(tryAgainOn(err, fs.ErrNotExist), fs.ErrNotDir)
		}
		if err := t.MayRemoveAll(ctx, dst); err != nil {
			return "", tryAgainOn(err, fs.ErrNotExist)
		}
		aside = asideName()
		return aside, t.FS.RenameAside(ctx, append(g, guard(&dst.Attr)), op, aside)
	}
	switch {
	case !t.mustOwn(dst) && o.Destination == nil:
	case dst.Exists():
		g = append(g, guard(&dst.Attr))
	default: // a file that appears there now may belong to another user, or break the condition
		op.Flags = fs.RenameNoReplace
	}
	return "", t.FS.RenameIf(ctx, g, op.Parent, op.Name, op.NewParent, op.NewName, op.Flags)
}

// checkMoveApart is checkApart for a name and, if it is a symlink, also for its target: a symlink
// that is moved over its target would destroy the file that clients take it for.
func (t *Tree) checkMoveApart(ctx context.Context, from Path, x, dst *Target) error {
	if err := t.checkApart(ctx, x, dst); err != nil || x.Attr.Type != fs.TypeSymlink || !dst.Exists() {
		return err
	}
	target, err := t.Resolve(ctx, from, true)
	if LeadsNowhere(err) || err == nil && !target.Exists() {
		return nil
	}
	if err != nil {
		return err
	}
	return t.checkApart(ctx, &target, dst)
}

// checkApart returns ErrOverlap if the source is the destination, or one is inside the other. It
// compares inodes, because symlinks give a directory many paths.
func (t *Tree) checkApart(ctx context.Context, src, dst *Target) error {
	if src.Attr.Ino == dst.Attr.Ino {
		return ErrOverlap
	}
	if err := t.checkOutside(ctx, dst.Dir, &src.Attr); err != nil {
		return err
	}
	if src.Attr.IsDir() {
		return t.checkOutside(ctx, src.Attr, &dst.Attr)
	}
	return t.checkOutside(ctx, src.Dir, &dst.Attr)
}

// checkOutside returns ErrOverlap if dir is top, or below it. Directories in snapshots are below
// nothing.
func (t *Tree) checkOutside(ctx context.Context, dir fs.Attr, top *fs.Attr) (err error) {
	for top.IsDir() && !IsPast(dir.Ino) {
		if dir.Ino == top.Ino {
			return ErrOverlap
		}
		if dir.Ino == t.root() || dir.Parent == dir.Ino || dir.Parent == 0 {
			return nil
		}
		if dir, err = t.FS.Getattr(ctx, dir.Parent); err != nil {
			return err
		}
	}
	return nil
}
