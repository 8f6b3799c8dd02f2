package restore

import (
	"context"
	"errors"
	"fmt"
	"path"

	"dfs/fs"
)

// publish moves the finished files from the work directory to their destination.
func (b *builder) publish(ctx context.Context, top *node) error {
	t := b.job.To
	err := b.from.eachEntry(b.from.top, func(e *fs.Dirent) error {
		name, err := b.nameOf(e)
		if err != nil {
			return err
		}
		switch _, err := t.fs.Lookup(ctx, t.parent, name); {
		case err != nil && !isGone(err):
			return err
		case err != nil && b.steps.nextIsDone():
			b.damage(fmt.Errorf("%q was restored, but somebody has moved or removed it since", path.Join(top.name, name)))
		case err == nil && !b.steps.nextIsDone():
			return fmt.Errorf("somebody has made %q meanwhile; move it away, or begin again: %w",
				path.Join(top.name, name), fs.ErrExist)
		}
		return b.steps.do(ctx, top, func(dir fs.Ino) ([]fs.Op, error) {
			return []fs.Op{&fs.Rename{Parent: dir, Name: name, NewParent: t.parent, NewName: name,
				Flags: fs.RenameNoReplace, Time: now()}}, nil
		})
	})
	if err != nil {
		return err
	}
	return b.steps.commit(ctx)
}

// isGone reports whether a path leads nowhere. Users can change the files as soon as they are published.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) }

func (b *builder) setFlags(ctx context.Context) error {
	for _, f := range b.flagged {
		ino, err := b.steps.resolve(ctx, f.node)
		if err == nil {
			err = b.job.To.fs.SetFlags(ctx, ino, f.flags)
		}
		switch {
		case isGone(err), errors.Is(err, fs.ErrNotSupported): // old nodes know no flags
			b.damage(fmt.Errorf("%q lacks its flags: %w", f.path(), err))
		case err != nil:
			return fmt.Errorf("set the flags of %q: %w", f.path(), err)
		}
	}
	return nil
}

// rootAttributes returns the operations that restore the root itself, if everything is restored.
func (b *builder) rootAttributes() ([]fs.Op, error) {
	if !b.job.To.isWhole() {
		return nil, nil
	}
	a, err := b.from.Getattr(fs.RootIno)
	if err != nil {
		return nil, err
	}
	flags, err := b.from.flags(a.Ino)
	if err != nil {
		return nil, err
	}
	root := b.job.To.parent
	ops := []fs.Op{&fs.Removexattr{Ino: root, Name: fs.XattrACLDefault, Time: now()},
		&fs.Setattr{Ino: root, Set: fs.SetUID | fs.SetGID, UID: a.UID, GID: a.GID, Time: now()}}
	err = b.from.eachAttribute(&a, func(set func(fs.Ino) fs.Op) error { ops = append(ops, set(root)); return nil })
	if flags != 0 {
		ops = append(ops, &fs.Setxattr{Ino: root, Name: fs.XattrInodeFlags, Value: flags.Encode(), Flags: fs.XattrSetFlags,
			Time: now()})
	}
	return ops, err
}
