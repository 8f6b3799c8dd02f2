package trash

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/fs"
)

// search finds the copies of a file in the trash and in the snapshots.
type search struct {
	pastName string // see fusefs.PastName
	snapshot string // look only in this one; empty: everywhere
	all      bool   // also take a directory whose trash was off
	errs     io.Writer
}

// oldCopy is a file in a snapshot or in the trash.
type oldCopy struct {
	dir       string // whose past has it; empty: there is none
	within    string // its path below the fs.SnapshotDir of dir
	inTrash   bool
	unchanged bool   // it is in a snapshot, and the present file has not changed since
	snapshot  string // the newest snapshot that has a copy, if any
}

// String returns the path by which "dfs cp" and the like find the copy.
func (c oldCopy) String() string { return filepath.Join(c.dir, fs.SnapshotDir, c.within) }

// newest finds the newest copy of a file. Each directory knows its own snapshots and trash only. If
// it was deleted, too, and perhaps made again, those above it know. A copy that equals the present
// file is the last choice: the user wants what an upload has replaced.
func (s *search) newest(ctx context.Context, path string) (oldCopy, error) {
	var unchanged oldCopy
	found, err := s.upwards(path, func(dir, within string, snapshots []string) (oldCopy, error) {
		found, err := s.newestIn(ctx, dir, within, snapshots)
		if found.unchanged && unchanged.dir == "" {
			unchanged = found
		}
		if unchanged.dir != "" && !found.inTrash {
			return oldCopy{}, err
		}
		return found, err
	})
	if err != nil && unchanged.dir != "" {
		return unchanged, ctx.Err()
	}
	return found, err
}

// upwards calls look for the directories of the mount above a path, until it finds a copy.
func (s *search) upwards(path string, look func(dir, within string, snapshots []string) (oldCopy, error)) (oldCopy, error) {
	dir, within := filepath.Dir(path), filepath.Base(path)
	for ; ; dir, within = filepath.Dir(dir), filepath.Join(filepath.Base(dir), within) {
		names, err := snapshotNames(filepath.Join(dir, s.pastName))
		if err == nil {
			if found, err := look(dir, within, names); err != nil || found.dir != "" {
				return found, err
			}
		} else if !isMissing(err) {
			return oldCopy{}, err
		}
		switch top := err != nil && paths.Exists(dir) && !errors.Is(err, unix.ENOTDIR) || dir == filepath.Dir(dir); {
		case top && s.snapshot != "":
			return oldCopy{}, fmt.Errorf("%s is in no snapshot with the name %q; see \"dfs snapshot ls\"", path, s.snapshot)
		case top:
			return oldCopy{}, fmt.Errorf("%s is neither in the trash nor in a snapshot; see \"dfs trash ls DIR\"", path)
		}
	}
}

// newestIn looks for a path within a directory, in its trash and in the given snapshots of it.
func (s *search) newestIn(ctx context.Context, dir, within string, snapshots []string) (oldCopy, error) {
	var found oldCopy
	var then unix.Stat_t
	past := filepath.Join(dir, s.pastName)
	for _, name := range slices.Backward(snapshots) {
		if s.snapshot != "" && name != s.snapshot {
			continue
		}
		c := oldCopy{dir: dir, within: filepath.Join(name, within), snapshot: name}
		if err := unix.Lstat(filepath.Join(past, c.within), &then); err == nil {
			found = c
			found.unchanged = isUnchanged(filepath.Join(dir, within), &then)
			break
		} else if !isMissing(err) { // an older snapshot would have an older content
			return oldCopy{}, &iofs.PathError{Op: "lstat", Path: c.String(), Err: err}
		}
	}
	if s.snapshot != "" {
		return found, nil
	}
	path, _ := deletedBelow(filepath.Join(past, fs.TrashName), within)
	trashed := oldCopy{dir: dir, within: path[len(past)+1:], inTrash: true, snapshot: found.snapshot}
	deleted, state, err := findInTrash(ctx, path, s.errs)
	switch wasOff := state.Incomplete && state.KeepSeconds == 0; {
	case err != nil && !isMissing(err):
		return oldCopy{}, &iofs.PathError{Op: "read", Path: trashed.String(), Err: err}
	case err != nil || wasOff && !s.all:
	case found.dir == "" || found.unchanged || deleted.Ctim.Nano() >= then.Ctim.Nano():
		return trashed, nil
	case paths.Exists(filepath.Join(dir, within)): // the user may want what that file has replaced
		_ = output.Printf(s.errs, "note: the newest copy is in a snapshot; the trash has an earlier one, %s\n", trashed)
	}
	return found, nil
}

// isUnchanged reports whether a file is still as it was then. The times of a directory do not show that.
func isUnchanged(path string, then *unix.Stat_t) bool {
	var now unix.Stat_t
	return unix.Lstat(path, &now) == nil && now.Mode&unix.S_IFMT != unix.S_IFDIR &&
		now.Ctim == then.Ctim && now.Mtim == then.Mtim && now.Size == then.Size
}

// deletedBelow returns where a path is below a directory in the trash. Each directory on the way
// may have been removed several times; the last one that had the rest of the path counts. Other
// errors than a missing file are left to the caller's own lookup.
func deletedBelow(dir, within string) (path string, found bool) {
	first, rest, _ := strings.Cut(within, "/")
	for back := 0; ; back++ {
		path = filepath.Join(dir, fs.EarlierInTrash(first, back))
		switch _, err := os.Lstat(path); {
		case isMissing(err) || errors.Is(err, unix.ENAMETOOLONG):
			return filepath.Join(dir, within), false
		case err != nil || rest == "":
			return filepath.Join(path, rest), true
		}
		if path, found = deletedBelow(path, rest); found {
			return path, true
		}
	}
}

func isMissing(err error) bool {
	return errors.Is(err, iofs.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
}

// snapshotNames lists a directory of snapshots, the oldest one first.
func snapshotNames(dir string) ([]string, error) {
	list, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer list.Close() // errors do not matter after reading
	return list.Readdirnames(-1)
}
