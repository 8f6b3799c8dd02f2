package access

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
)

// DirMode is the permissions of new directories, before the umask.
const DirMode = 0o777

var errRoot = fmt.Errorf("the root directory cannot be removed, moved or replaced: %w", fs.ErrPermission)

// ResolveName resolves a path without following a symlink at its end.
func (t *Tree) ResolveName(ctx context.Context, p Path) (Target, error) {
	if len(p.Names) == 0 {
		return Target{}, errRoot
	}
	return t.Resolve(ctx, p, false)
}

// retry executes a change, and does so again if somebody else has changed the file after the
// checks. change gets the present state of the file, and guards: the state machine refuses the
// change if the file is no longer in the state for which preconditions and permissions were
// checked.
func (t *Tree) retry(ctx context.Context, p Path, pre Condition, change func(Target, vfs.Guards) error) error {
	for range changeTries {
		x, err := t.ResolveName(ctx, p)
		if err != nil {
			return err
		}
		switch err := pre.check(&x.Attr); {
		case x.Exists() && errors.Is(err, fs.ErrNotExist): // it was removed or replaced after the lookup
			continue
		case err != nil:
			return err
		case !x.Exists():
			return fs.ErrNotExist
		}
		if err := t.mayRemove(ctx, &x); err != nil {
			return err
		}
		var g vfs.Guards
		if pre != nil || t.mustOwn(&x) {
			g = vfs.Guards{guard(&x.Attr)}
		}
		if err = change(x, g); !errors.Is(err, errTryAgain) && !errors.Is(err, fs.ErrConflict) {
			return err
		}
	}
	return errChanging
}

// errTryAgain says that the name referred to another file when the change was applied than when it
// was checked.
var errTryAgain = errors.New("it has changed")

func tryAgainOn(err, changed error) error {
	if errors.Is(err, changed) {
		return errTryAgain
	}
	return err
}

// Remove removes a file or an empty directory.
func (t *Tree) Remove(ctx context.Context, p Path, pre Condition) error {
	return t.retry(ctx, p, pre, func(x Target, g vfs.Guards) error {
		if x.Attr.IsDir() {
			return tryAgainOn(t.FS.RmdirIf(ctx, g, x.Dir.Ino, x.Name), fs.ErrNotDir)
		}
		return tryAgainOn(t.FS.UnlinkIf(ctx, g, x.Dir.Ino, x.Name), fs.ErrIsDir)
	})
}

// RmdirUnlessQuota is Remove for a directory. From feature level 15 on, it returns ErrBusy if the
// directory has a quota or policy, even one that was set after pre was checked.
func (t *Tree) RmdirUnlessQuota(ctx context.Context, p Path, pre Condition) error {
	return t.retry(ctx, p, pre, func(x Target, _ vfs.Guards) error {
		g := vfs.Guards{guard(&x.Attr), {Ino: x.Attr.Ino, Version: fs.VersionWithoutQuota}}
		err := t.FS.RmdirIf(ctx, g, x.Dir.Ino, x.Name)
		if errors.Is(err, fs.ErrConflict) { // the level is lower, or the first guard will fail again
			return t.FS.RmdirIf(ctx, g[:1], x.Dir.Ino, x.Name)
		}
		return err
	})
}

// Mkdir creates a directory.
func (t *Tree) Mkdir(ctx context.Context, p Path, pre Condition) (fs.Attr, error) {
	return t.MkdirWith(ctx, p, pre, DirMode, vfs.Metadata{})
}

// MkdirWith creates a directory together with its metadata. The umask or a default ACL restricts
// mode.
func (t *Tree) MkdirWith(ctx context.Context, p Path, pre Condition, mode uint32, m vfs.Metadata) (fs.Attr, error) {
	x, err := t.Resolve(ctx, p, false)
	if err != nil {
		return fs.Attr{}, err
	}
	if err := pre.check(&x.Attr); err != nil {
		return fs.Attr{}, err
	}
	if x.Exists() {
		// Even if it is removed now: the permission to create one was not checked.
		return fs.Attr{}, fs.ErrExist
	}
	if err := t.MayAdd(ctx, &x.Dir); err != nil {
		return fs.Attr{}, err
	}
	a, _, err := t.FS.CreateWith(ctx, vfs.NewName{Parent: x.Dir.Ino, Name: x.Name, Maker: t.Maker()},
		fs.Create{Type: fs.TypeDir, Mode: mode}, m)
	return a, err
}

// EnsureDir creates a directory as PublishWith creates a file. If it exists, EnsureDir only checks
// the precondition. ErrNotDir: there is something else.
func (t *Tree) EnsureDir(ctx context.Context, p Path, o Put) (Published, error) {
	p.Dir = true
	return publishing(ctx, func() (done Published, err error) {
		d, err := t.resolveNew(ctx, p, o.Base)
		if err == nil {
			err = o.If.check(&d.Attr)
		}
		if err != nil || d.Exists() {
			return Published{Attr: d.Attr}, err
		}
		if err := t.MayAdd(ctx, &d.Dir); err != nil {
			return done, err
		}
		done.Made = true
		done.Attr, done.Dirs, err = t.FS.CreateWith(ctx, t.newName(&d), fs.Create{Type: fs.TypeDir, Mode: DirMode},
			t.metadata(&d.Attr, &o))
		return done, overtaken(err)
	})
}
