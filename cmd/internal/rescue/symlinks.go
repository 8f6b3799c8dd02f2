package rescue

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"dfs/fs/vfs"
)

// Lost symlinks are applied after the files of their directory. Lost renames are not applied: the
// chmod or the removal before one is not saved, so the rename could expose or overwrite a file.

// Symlink is a saved symlink in a Plan.
type Symlink struct {
	*vfs.SavedSymlink
	State  State  // Same once the cluster has it, and New before
	To     string // the path that it has got in this run; empty: none
	number int    // in Set.progress
}

func (s *Set) applySymlinks(p *Plan) (failed error) {
	if !slices.ContainsFunc(p.Symlinks, func(l Symlink) bool { return l.State == New }) {
		return nil
	}
	open, err := s.findOpenParent(p)
	if err == nil && open != nil && !p.Forced {
		err = fmt.Errorf("%s; restore that, so that the symlinks can be applied", open.describe())
	}
	if err == nil {
		err = s.createParents(p)
	}
	if err != nil {
		return err
	}
	dir, err := s.openDir(p.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	_ = dir.Sync() // takes the error of the loss that is being mended
	done := map[int]progress{}
	for i := range p.Symlinks {
		l := &p.Symlinks[i]
		if l.State == Same {
			continue
		}
		if l.To, err = s.createSymlink(dir, l.SavedSymlink); err != nil {
			failed = errors.Join(failed, fmt.Errorf("create the symlink %q: %w", l.Path, err))
		} else {
			l.State, done[l.number] = Same, progress{isDone: true}
		}
	}
	if err := dir.Sync(); err != nil {
		return errors.Join(failed, err)
	}
	s.record(done)
	return failed
}

// createSymlink returns the path that the symlink has in the cluster. It replaces nothing.
func (s *Set) createSymlink(dir *os.File, l *vfs.SavedSymlink) (to string, err error) {
	for _, to := range []string{l.Path, conflictName(l.Path, s.Time)} {
		if target, _ := s.mount.Readlink(to); target == l.Target {
			return to, nil
		}
		if err = unix.Symlinkat(l.Target, int(dir.Fd()), path.Base(to)); err == nil {
			return to, nil
		}
		if !errors.Is(err, os.ErrExist) {
			break
		}
	}
	return "", err
}
