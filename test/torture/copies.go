package torture

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	conflictMark = ".conflict-"
	// standIns matches the directories, at the root of a mount, for files whose own directory is
	// gone.
	standIns = "removed-directory" + conflictMark + "*"
)

// Copy is a file or directory with a conflict name, or a file below one of the standIns. No
// operation uses it, so it stays until the end of its round.
type Copy struct {
	Path   string // relative to the round, or to the root of the mount if it is below one of the standIns
	Ino    uint64
	Size   int64    `json:",omitempty"` // of a file, bytes
	Values []uint32 `json:",omitempty"` // one per slot
}

func isConflictName(name string) bool { return strings.Contains(name, conflictMark) }

// isOf reports whether c is a copy of one of the files of a round.
func (c Copy) isOf(file int) bool { return strings.HasPrefix(c.Path, fileName(file)+conflictMark) }

// isOfName reports whether c is in one of the directories with the names.
func (c Copy) isOfName() bool { return path.Dir(c.Path) == "d0" || path.Dir(c.Path) == "d1" }

// isOfTree reports whether c comes from a tree. No other directory is removed while it has files.
func (c Copy) isOfTree() bool {
	top, _, isBelow := strings.Cut(c.Path, "/")
	return isBelow && (top == forest || isConflictName(top))
}

func (round *Round) copiesWith(match func(Copy) bool) []Copy {
	return slices.DeleteFunc(slices.Clone(round.Copies), func(c Copy) bool { return !match(c) })
}

// collect finds and reads the copies of a round.
func (w *worker) collect(round string) (all []Copy, err error) {
	tops, err := filepath.Glob(w.Dir + "/" + standIns)
	if err != nil {
		return nil, err
	}
	for _, top := range append(tops, round) {
		err = errors.Join(err, filepath.WalkDir(top, func(name string, e fs.DirEntry, err error) error {
			isCopy := err == nil && (top == round && isConflictName(e.Name()) || top != round && !e.IsDir())
			if !isCopy {
				return err
			}
			c := Copy{Path: strings.TrimPrefix(strings.TrimPrefix(name, round+"/"), w.Dir+"/")}
			if err := c.read(name); err != nil {
				return fmt.Errorf("read the conflict copy %s: %w", name, err)
			}
			all = append(all, c)
			return nil
		}))
	}
	return all, err
}

// read checks every byte of the copy.
func (c *Copy) read(name string) error {
	var st syscall.Stat_t
	if err := syscall.Lstat(name, &st); err != nil {
		return err
	}
	c.Ino = st.Ino
	if st.Mode&syscall.S_IFMT == syscall.S_IFDIR {
		return nil
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	c.Size = int64(len(data))
	for f := range files {
		if c.isOf(f) {
			c.Values, err = layouts[f].decodeAll(data)
			return err
		}
	}
	// Its path may not tell the tree, but written bytes fit only one of the layouts of trees.
	if c.Values, err = layouts[log].decodeAll(data); err != nil {
		c.Values, err = layouts[leaf].decodeAll(data)
	}
	return err
}

// remove removes a round with all its copies.
func (w *worker) remove(round string) error {
	tops, err := filepath.Glob(w.Dir + "/" + standIns)
	for _, top := range append(tops, round) {
		err = errors.Join(err, os.RemoveAll(top))
	}
	return err
}
