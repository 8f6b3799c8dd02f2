package record

import (
	"math"

	"dfs/fs"
)

// AncestorsMax bounds how many inodes one search through the ancestors looks at. A top directory
// that is farther away is not found.
const AncestorsMax = 16 << 10

// AncestorsTxMax bounds the same for all operations of a transaction together. It is enough for
// 4096 operations at a depth of 128 directories each.
const AncestorsTxMax = 64 * AncestorsMax

// PruneDepth returns how many levels of a removed tree command.PruneTree reaches at a feature level,
// including the top. Deeper directories become removed trees of their own. No path is that long.
func PruneDepth(level uint64) int {
	if level < LevelBoundedDepth {
		return math.MaxInt
	}
	return fs.PathMax / 2
}

// Ancestry finds the ancestors of an inode, in a change or in a View.
type Ancestry struct {
	R     Reader
	Inode func(fs.Ino) (*Inode, error) // returns nil if the inode does not exist
	// How many more inodes and names may be looked at; nil: any number.
	Left *int
	// Enters reports whether a path may lead through a directory; nil: through all.
	Enters func(dir *Inode) (bool, error)
	// Gaps says that ancestors may be missing, as they are in the trash.
	Gaps bool
}

// spend counts n inodes or names that were looked at.
func (t Ancestry) spend(n int) error {
	if t.Left == nil {
		return nil
	}
	if *t.Left -= n; *t.Left < 0 {
		return Refuse(fs.ErrTooManyExtents)
	}
	return nil
}

// Parents returns the parent directories of an inode. The root has none. Neither has an O_TMPFILE
// inode, unless its session is restricted to a subtree.
func (t Ancestry) Parents(i *Inode) ([]fs.Ino, error) {
	switch {
	case i.Ino == fs.RootIno:
		return nil, nil
	case i.IsDir() && i.Nlink > 0:
		return []fs.Ino{i.Parent}, nil
	case i.ParentDir != 0:
		return []fs.Ino{i.ParentDir}, nil
	case i.Nlink == 0:
		return nil, nil
	}
	return ReadParents(t.R, i.Ino, AncestorsMax)
}

// Within reports whether an inode is top, or lies below it by any of its names. It is false for an
// inode that does not exist.
func (t Ancestry) Within(ino, top fs.Ino) (bool, error) {
	todo := []fs.Ino{ino}
	// Set from the first file with hard links on: only then can two paths upwards meet.
	var seen map[fs.Ino]bool
	for n := 0; n < len(todo) && n < AncestorsMax; n++ {
		if todo[n] == top {
			return true, nil
		}
		i, err := t.Inode(todo[n])
		if err != nil {
			return false, err
		}
		if i == nil {
			if n == 0 || t.Gaps {
				return false, nil
			}
			return false, Corrupt("directory %d, an ancestor of inode %d, is missing", todo[n], ino)
		}
		parents, err := t.Parents(i)
		if err == nil {
			err = t.spend(1 + len(parents))
		}
		if err != nil {
			return false, err
		}
		if len(parents) > 1 && seen == nil {
			seen = make(map[fs.Ino]bool)
		}
		for _, dir := range parents {
			if seen[dir] {
				continue
			}
			if seen != nil {
				seen[dir] = true
			}
			if open, err := t.enters(dir); err != nil {
				return false, err
			} else if open {
				todo = append(todo, dir)
			}
		}
	}
	return false, nil
}

func (t Ancestry) enters(dir fs.Ino) (bool, error) {
	if t.Enters == nil {
		return true, nil
	}
	d, err := t.Inode(dir)
	if err != nil || d == nil { // Within reports the missing directory
		return true, err
	}
	return t.Enters(d)
}
