package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// Restoration says what Tree.Restore brings back.
type Restoration struct {
	From Path    // in a snapshot or in the trash; a symlink at its end is not followed
	To   fs.Name // a free name
	// Below is empty if To is the name of the copy. Otherwise To is the outermost missing directory above
	// the copy, and Below leads from there to the copy. These directories become like those above From.
	Below []string
	RestoreOptions
}

// RestoreOptions select the files of a directory.
type RestoreOptions struct {
	Shallow bool // none of them
	// All takes whatever the trash has of a removed directory: also the files that were deleted before
	// its removal, and also if some are missing.
	All bool
}

// Restored describes a complete restore.
type Restored struct {
	// Earlier counts the names that other processes had deleted before the removal of a directory. They
	// have not come back.
	Earlier uint64
}

// Restore brings back a file or a directory, as Clone would copy it: all of it, or nothing. From the
// trash, it brings back what the removal of a directory took. progress may be nil.
//
// ErrInexact: the trash cannot give exactly that.
func (t *Tree) Restore(ctx context.Context, r Restoration, progress *Progress) (Restored, error) {
	src, err := t.findPast(ctx, &r)
	if err != nil {
		return Restored{}, err
	}
	if progress == nil {
		progress = &Progress{}
	}
	top, earlier := src.chain[len(src.chain)-1].Attr, uint64(0)
	var removal *removal
	if top.Ino.InTrash() && top.IsDir() && !r.Shallow {
		removal, err = t.surveyRemoval(ctx, src, r.All)
		if err != nil {
			return Restored{}, err
		}
		src.links, earlier = removal.links, removal.earlier
		progress.Count = false
		progress.Total.Store(removal.names + uint64(len(src.chain)))
	}
	err = t.copyByStage(ctx, r.To, true, func(ctx context.Context, stage *vfs.Stage, rules *cloneRules) error {
		cloner := treecopy.Cloner{From: src, Progress: progress, Admit: func(ctx context.Context, e *treecopy.Entry) error {
			if src.isParent(e.Attr.Ino) {
				return rules.admitParent(ctx, e)
			}
			return rules.admit(ctx, e)
		}}
		if err := cloner.Clone(ctx, src.chain[0].Attr, stage); err != nil {
			return err
		}
		if removal != nil && !r.All && progress.Done.Load() != progress.Total.Load() {
			return fmt.Errorf("%w: it has lost some of the files meanwhile", ErrInexact)
		}
		return nil
	})
	return Restored{Earlier: earlier}, err
}

// findPast resolves the source of a restore.
func (t *Tree) findPast(ctx context.Context, r *Restoration) (*pastSource, error) {
	w := &walk{Tree: t}
	from, err := w.resolve(ctx, r.From)
	switch {
	case err != nil:
		return nil, err
	case !from.Exists():
		return nil, fs.ErrNotExist
	case !IsPast(from.Dir.Ino), from.Attr.Ino.InTrash() && !from.Dir.Ino.InTrash():
		return nil, fmt.Errorf("only a file or directory in %s/NAME can be restored: %w", fs.SnapshotDir, fs.ErrInvalid)
	}
	above := slices.DeleteFunc(w.dirs, func(dir fs.Attr) bool {
		s, _ := dir.Ino.Snapshot()
		return s == 0 || s == fs.SnapshotList
	})
	if len(r.Below) > len(above) {
		return nil, fmt.Errorf("the directory of the destination: %w", fs.ErrNotExist)
	}
	if slices.Contains(r.Below, fs.SnapshotDir) {
		return nil, fmt.Errorf("the name %s is reserved: %w", fs.SnapshotDir, fs.ErrReadOnly)
	}
	src := &pastSource{Past: treecopy.Past{FS: t.FS}, options: r.RestoreOptions}
	names := append([]string{r.To.Name}, r.Below...)
	for i, a := range append(above[len(above)-len(r.Below):], from.Attr) {
		src.chain = append(src.chain, fs.Dirent{Name: names[i], Attr: a})
	}
	return src, nil
}

// admitParent is admit for a directory that comes back only because a file in it does. The user need not
// be allowed to list it.
func (r *cloneRules) admitParent(ctx context.Context, e *treecopy.Entry) error {
	if r.User.Root {
		return nil
	}
	e.Place = r.past.of(e.Attr.Ino)
	if r.May(ctx, &e.Attr, state.PermRead) != nil {
		e.Xattrs = slices.DeleteFunc(e.Xattrs, func(x vfs.Xattr) bool { return strings.HasPrefix(x.Name, "user.") })
	}
	r.takeOver(e)
	return nil
}
