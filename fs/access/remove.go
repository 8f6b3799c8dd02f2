package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// ErrLeftover says that a request has had its whole effect, but that files which it has deleted are
// still there under a temporary name. The caller logs that, and reports success.
var ErrLeftover = errors.New("deleted files still take space, and can be removed by hand")

// asideName returns a name for what has been deleted or replaced, until all of it is removed.
func asideName() string { return ".dfs-deleted-" + rand.Text() }

// removeOneByOne has the refusals of fs.RemoveTree after which Delete tries it itself. If that fails,
// too, its error names the file.
var removeOneByOne = []fs.Code{fs.CodeNotSupported, fs.CodeBusy, fs.CodeAccess, fs.CodePermission}

func (t *Tree) remover() fs.Remover {
	return fs.Remover{Root: t.User.Root, UID: t.User.UID, Groups: t.User.Groups}
}

// Delete removes a file, or a directory with everything in it, or else changes nothing. If the leader
// does not do that, Delete checks that the user may remove everything, takes the name away in one
// transaction, and only then removes the entries. See ErrLeftover.
func (t *Tree) Delete(ctx context.Context, p Path, pre Condition) error {
	var deleted Target
	var aside string
	err := t.retry(ctx, p, pre, func(x Target, g vfs.Guards) error {
		if !x.Attr.IsDir() {
			return tryAgainOn(t.FS.UnlinkIf(ctx, g, x.Dir.Ino, x.Name), fs.ErrIsDir)
		}
		if err := t.FS.RmdirIf(ctx, g, x.Dir.Ino, x.Name); !errors.Is(err, fs.ErrNotEmpty) {
			return tryAgainOn(err, fs.ErrNotDir)
		}
		err := t.FS.RemoveTree(ctx, g, x.Dir.Ino, x.Name, t.remover())
		if !slices.Contains(removeOneByOne, fs.CodeOf(err)) {
			return tryAgainOn(err, fs.ErrNotDir)
		}
		if err := t.MayRemoveAll(ctx, &x); err != nil {
			return err
		}
		name := asideName()
		err = t.FS.RenameIf(ctx, g, x.Dir.Ino, x.Name, x.Dir.Ino, name, fs.RenameNoReplace)
		if errors.Is(err, fs.ErrNoSpace) { // a full cluster accepts only removals
			return t.removeTree(ctx, &x)
		}
		if err == nil {
			deleted, aside = x, name
		}
		return err
	})
	if err != nil || aside == "" {
		return err
	}
	return t.removeAside(ctx, &deleted, aside)
}

// RemoveTree removes a file, or a directory with everything in it, in one transaction; see
// fs.RemoveTree. After an error nothing has changed.
func (t *Tree) RemoveTree(ctx context.Context, p Path, pre Condition) error {
	return t.retry(ctx, p, pre, func(x Target, g vfs.Guards) error {
		if !x.Attr.IsDir() {
			return tryAgainOn(t.FS.UnlinkIf(ctx, g, x.Dir.Ino, x.Name), fs.ErrIsDir)
		}
		return tryAgainOn(t.FS.RemoveTree(ctx, g, x.Dir.Ino, x.Name, t.remover()), fs.ErrNotDir)
	})
}

// removeAside removes the directory that was at old and has got an asideName, even if the client
// disconnects. All errors are ErrLeftover.
func (t *Tree) removeAside(ctx context.Context, old *Target, name string) (err error) {
	ctx = vfs.AsOneRemoval(context.WithoutCancel(ctx))
	x := Target{Dir: old.Dir, Name: name}
	if x.Attr, err = t.FS.Lookup(ctx, x.Dir.Ino, name); err == nil && x.Attr.IsDir() {
		err = t.empty(ctx, &x.Attr)
	}
	if err == nil && t.rmdirAs(ctx, x, old.Name) != nil { // the file that has that name now may be immutable
		err = t.removeEntry(ctx, &x)
	}
	if err != nil {
		return fmt.Errorf("%w: %s in directory %d: %v", ErrLeftover, name, x.Dir.Ino, err)
	}
	return nil
}

// rmdirAs removes an emptied directory, which the trash then has under the given name.
func (t *Tree) rmdirAs(ctx context.Context, x Target, name string) (err error) {
	if x.Attr, err = t.FS.Lookup(ctx, x.Dir.Ino, x.Name); err == nil {
		err = t.mayRemove(ctx, &x)
	}
	if err != nil {
		return err
	}
	return t.FS.RmdirAs(ctx, x.entry(), name)
}

func (t *Tree) removeTree(ctx context.Context, x *Target) error {
	ctx = vfs.AsOneRemoval(ctx)
	if x.Attr.IsDir() {
		if err := t.empty(ctx, &x.Attr); err != nil {
			return err
		}
	}
	return t.removeEntry(ctx, x)
}

// MayRemoveAll returns an error unless permissions and the flags of chattr(1) allow the user to
// remove a name and everything below it.
func (t *Tree) MayRemoveAll(ctx context.Context, x *Target) error {
	if err := t.mayRemove(ctx, x); err != nil {
		return err
	}
	if err := t.isNotFixed(ctx, x.Dir.Ino); err != nil {
		return err
	}
	if err := t.isNotFixed(ctx, x.Attr.Ino); err != nil || !x.Attr.IsDir() {
		return err
	}
	return t.eachToRemove(ctx, &x.Attr, func(e fs.Dirent) error {
		err := t.MayRemoveAll(ctx, &Target{Dir: x.Attr, Name: e.Name, Attr: e.Attr})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else somebody else has removed it
			return fmt.Errorf("%q: %w", e.Name, err)
		}
		return nil
	})
}

// isNotFixed returns the error with which the state machine would refuse to remove a name of an
// inode, or from a directory, because of its flags.
func (t *Tree) isNotFixed(ctx context.Context, ino fs.Ino) error {
	flags, err := t.FS.Flags(ctx, ino)
	if err == nil && flags&(fs.Immutable|fs.AppendOnly) != 0 {
		err = fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	return err
}

// eachToRemove is Each that needs no permission for an empty directory, as with "rm -r".
func (t *Tree) eachToRemove(ctx context.Context, dir *fs.Attr, visit func(fs.Dirent) error) error {
	err := t.Each(ctx, dir, visit)
	if errors.Is(err, fs.ErrAccess) {
		if empty, failed := t.IsEmpty(ctx, dir.Ino); empty || failed != nil {
			return failed
		}
	}
	return err
}

// removals is how many names of one directory RemoveAll removes at the same time: each is a
// transaction, and the leader commits those that arrive together in one step.
const removals = 16

// RemoveAll removes a file, or a directory with everything in it. It does not follow symlinks. If
// it fails, a part of the directory may be gone; see Delete.
func (t *Tree) RemoveAll(ctx context.Context, p Path, pre Condition) error {
	ctx = vfs.AsOneRemoval(ctx)
	x, err := t.ResolveName(ctx, p)
	if err == nil {
		err = pre.check(&x.Attr)
	}
	if err != nil {
		return err
	}
	if x.Attr.IsDir() {
		if err := t.mayRemove(ctx, &x); err != nil {
			return err
		}
		if err := t.empty(ctx, &x.Attr); err != nil {
			return err
		}
		pre = nil // the directory has changed
	}
	return t.Remove(ctx, p, pre)
}

// empty removes everything in a directory. It works with inodes, not with paths, so that nobody can
// lead it to another directory with a symlink.
func (t *Tree) empty(ctx context.Context, dir *fs.Attr) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(removals)
	err := t.eachToRemove(ctx, dir, func(e fs.Dirent) error {
		x := Target{Dir: *dir, Name: e.Name, Attr: e.Attr}
		if err := t.mayRemove(ctx, &x); err != nil {
			return err
		}
		if x.Attr.IsDir() { // one after the other, so that the depth does not multiply the number of goroutines
			if err := t.empty(ctx, &x.Attr); err != nil {
				return err
			}
		}
		g.Go(func() error { return t.removeEntry(ctx, &x) })
		return nil
	})
	return cmp.Or(g.Wait(), err) // a failed removal cancels the listing
}

func (t *Tree) removeEntry(ctx context.Context, x *Target) (err error) {
	var g vfs.Guards
	if t.mustOwn(x) { // a directory that was emptied has a new Version
		if x.Attr, err = t.FS.Getattr(ctx, x.Attr.Ino); err == nil {
			err = t.mayRemove(ctx, x)
		}
		g = vfs.Guards{guard(&x.Attr)}
	}
	switch {
	case err != nil:
	case x.Attr.IsDir():
		err = t.FS.RmdirIf(ctx, g, x.Dir.Ino, x.Name)
	default:
		err = t.FS.UnlinkIf(ctx, g, x.Dir.Ino, x.Name)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else somebody else has removed it
		return fmt.Errorf("remove %q: %w", x.Name, err)
	}
	return nil
}
