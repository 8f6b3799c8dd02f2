package record

import "dfs/fs"

// AncestorsMax bounds how many inodes one search through the ancestors looks at. A top directory
// that is farther away is not found.
const AncestorsMax = 16 << 10

// AncestorsTxMax bounds the same for all operations of a transaction together. It is enough for
// 4096 operations at a depth of 128 directories each.
const AncestorsTxMax = 64 * AncestorsMax

// Ancestry finds the ancestors of an inode, in a change or in a View.
type Ancestry struct {
	R     Reader
	Inode func(fs.Ino) (*Inode, error) // returns nil if the inode does not exist
	// How many more inodes and names may be looked at; nil: any number.
	Left *int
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
			if n == 0 {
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
			if seen == nil || !seen[dir] {
				todo = append(todo, dir)
			}
			if seen != nil {
				seen[dir] = true
			}
		}
	}
	return false, nil
}
