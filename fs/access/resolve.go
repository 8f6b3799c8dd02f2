package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Bounds for resolving one path.
const (
	SymlinksMax = 40   // as on Linux; see path_resolution(7)
	lookupsMax  = 4096 // all names on the way, including those in symlinks
)

// Errors of paths, in addition to those of package fs.
var (
	ErrReserved = fmt.Errorf("%q in the root is reserved for the status files of mounts", fs.StatusDir)
	ErrSymlinks = errors.New("the path contains too many symlinks")
)

// Target is the result of resolving a path.
type Target struct {
	Dir  fs.Attr // the directory that contains the name
	Name string  // name in Dir; empty if the path ends in the root, "." or ".."
	Attr fs.Attr // Ino 0: there is no such file
}

// Exists reports whether the path leads to a file of any type.
func (t *Target) Exists() bool { return t.Attr.Ino != 0 }

type walk struct {
	*Tree
	dirs    []fs.Attr // the directories from the root to the present one, for ".." in symlinks
	names   []string  // names[n] leads from dirs[n] to dirs[n+1]; any further ones mean nothing
	pending []string  // the names that are left
	links   int       // symlinks so far
	lookups int       // names so far
	last    bool      // also follow a symlink at the end
}

// Resolve follows a path from the root of the tree, and returns a Target with Ino 0 if only the last
// name is missing. Symlinks cannot leave the tree: the target of an absolute one starts at the root
// of the tree, and ".." does not lead above it. ErrNotExist: a directory on the way is missing.
// ErrAccess: the user may not search one.
func (t *Tree) Resolve(ctx context.Context, p Path, followLast bool) (Target, error) {
	w := &walk{Tree: t, last: followLast}
	return w.resolve(ctx, p)
}

// RealPath returns a path from the root of the tree that leads to the same file as p, but through
// no symlink. The errors are those of Resolve.
func (t *Tree) RealPath(ctx context.Context, p Path) (string, error) {
	w := &walk{Tree: t, last: true}
	x, err := w.resolve(ctx, p)
	if err != nil {
		return "", err
	}
	return strings.Join(append(w.names[:len(w.dirs)-1], x.Name), "/"), nil
}

func (w *walk) resolve(ctx context.Context, p Path) (Target, error) {
	root, err := w.Files().Getattr(ctx, w.root())
	if err != nil {
		return Target{}, err
	}
	w.dirs, w.pending = []fs.Attr{root}, slices.Clone(p.Names)
	x, err := w.run(ctx)
	if err == nil && p.Dir && x.Exists() && !x.Attr.IsDir() {
		err = fs.ErrNotDir
	}
	return x, err
}

func (w *walk) run(ctx context.Context) (Target, error) {
	for len(w.pending) > 0 {
		// The engine's cache keeps names as keys. Those of a request may point into a buffer that
		// the HTTP library uses again.
		name := strings.Clone(w.pending[0])
		w.pending = w.pending[1:]
		if err := w.May(ctx, w.here(), state.PermExecute); err != nil {
			return Target{}, err
		}
		switch name {
		case ".":
			continue
		case "..":
			w.dirs = w.dirs[:max(len(w.dirs)-1, 1)]
			continue
		}
		if w.lookups++; w.lookups > lookupsMax {
			return Target{}, ErrSymlinks
		}
		// Checked here, because symlinks can also lead to the root.
		if name == fs.StatusDir && w.here().Ino == fs.RootIno {
			return Target{}, ErrReserved
		}
		t, done, err := w.step(ctx, name)
		if done || err != nil {
			return t, err
		}
	}
	a, err := w.Files().Getattr(ctx, w.here().Ino)
	return Target{Attr: a}, err
}

func (w *walk) here() *fs.Attr { return &w.dirs[len(w.dirs)-1] }

// step follows one name. done is true if t is the end of the path.
func (w *walk) step(ctx context.Context, name string) (t Target, done bool, err error) {
	end := len(w.pending) == 0
	t = Target{Dir: *w.here(), Name: name}
	t.Attr, err = w.Files().Lookup(ctx, t.Dir.Ino, name)
	if name == fs.SnapshotDir && errors.Is(err, fs.ErrNotExist) && !IsPast(t.Dir.Ino) {
		if !w.ShowsPast && !(w.User.Root && !w.ReadOnly && t.Dir.Ino == fs.RootIno) {
			return Target{}, false, err // not as a free name, because it is reserved
		}
		t.Attr, err = t.Dir.SnapshotList(), nil
	}
	if err == nil {
		if err := w.past.note(ctx, w.FS, t.Dir.Ino, name, t.Attr.Ino); err != nil {
			return Target{}, false, err
		}
	}
	switch {
	case err != nil && end && errors.Is(err, fs.ErrNotExist):
		return Target{Dir: t.Dir, Name: name}, true, nil
	case err != nil:
		return Target{}, false, err
	case t.Attr.Type == fs.TypeSymlink && (!end || w.last):
		if end {
			err = w.mayFollow(&t)
		}
		if err == nil {
			err = w.follow(ctx, t.Attr.Ino)
		}
		if errors.Is(err, fs.ErrNotExist) { // a rename may have replaced the symlink; w.links bounds this
			w.pending, err = append([]string{name}, w.pending...), nil
		}
		return Target{}, false, err
	case end:
		return t, true, nil
	case !t.Attr.IsDir():
		return Target{}, false, fs.ErrNotDir
	}
	w.names = append(w.names[:len(w.dirs)-1], name)
	w.dirs = append(w.dirs, t.Attr)
	return Target{}, false, nil
}

// follow inserts the target of a symlink before the remaining names.
func (w *walk) follow(ctx context.Context, ino fs.Ino) error {
	if w.links++; w.links > SymlinksMax {
		return ErrSymlinks
	}
	text, err := w.Files().Readlink(ctx, ino)
	if err != nil {
		return err
	}
	if strings.HasPrefix(text, "/") {
		w.dirs = w.dirs[:1]
	}
	parts := slices.DeleteFunc(strings.Split(text, "/"), func(s string) bool { return s == "" })
	w.pending = append(parts, w.pending...)
	return nil
}
