package record

import (
	"iter"
	"math"

	"dfs/fs"
)

// AncestorsMax is the depth beyond which a directory cannot move, and an inode has no path.
const AncestorsMax = 16 << 10

// AncestorsTxMax bounds the inodes and names that all operations of a transaction look at in their
// searches through the ancestors. It is enough for 4096 operations at a depth of 128 directories each.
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
	// GivesUp selects the search of the state machine below LevelWholeSearches.
	GivesUp bool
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

// hasParentKeys reports whether the parents of an inode have keys of their own.
func hasParentKeys(i *Inode) bool { return !i.IsDir() && i.ParentDir == 0 && i.Nlink > 0 }

// onlyParent returns the parent of an inode without parent keys. The root has none, which is 0.
// Neither has an O_TMPFILE inode, unless its session is restricted to a subtree.
func onlyParent(i *Inode) fs.Ino {
	switch {
	case i.Ino == fs.RootIno:
		return 0
	case i.IsDir() && i.Nlink > 0:
		return i.Parent
	}
	return i.ParentDir
}

// Parents returns the parent directories of an inode, by number, but at most limit of them.
func (t Ancestry) Parents(i *Inode, limit int) ([]fs.Ino, error) {
	if hasParentKeys(i) {
		return ReadParents(t.R, i.Ino, limit)
	}
	if dir := onlyParent(i); dir != 0 {
		return []fs.Ino{dir}, nil
	}
	return nil, nil
}

// ParentsFrom yields all parent directories of a file with hard links: those from the number first
// on, and then the lower ones. It reads one at a time, so the caller may scan r meanwhile.
func ParentsFrom(r Reader, ino, first fs.Ino) iter.Seq2[fs.Ino, error] {
	return func(yield func(fs.Ino, error) bool) {
		prefix, middle := Key1(KeyParent, uint64(ino)), ParentKey(ino, first)
		for _, span := range [...]struct{ from, to []byte }{{middle, PrefixEnd(prefix)}, {prefix, middle}} {
			for {
				dir := uint64(0)
				err := Scan(r, span.from, span.to, func(key, _ []byte) (_ bool, err error) {
					dir, err = KeyNumber(key, len(prefix))
					return false, err
				})
				if err == nil && dir == 0 {
					break
				}
				if !yield(fs.Ino(dir), err) || err != nil {
					return
				}
				span.from = ParentKey(ino, fs.Ino(dir)+1)
			}
		}
	}
}

// Within reports whether an inode is top, or lies below it by any of its names. It is false for an
// inode that does not exist. Only Left ends the search early, and that is an error.
//
// It follows one name at a time. Directories are usually younger than those above them, so it
// begins with the first parent whose number is not below that of top.
func (t Ancestry) Within(ino, top fs.Ino) (bool, error) {
	if t.GivesUp {
		return t.withinBound(ino, top)
	}
	if ino == top {
		return true, nil
	}
	i, err := t.Inode(ino)
	if err != nil || i == nil {
		return false, err
	}
	seen := map[fs.Ino]bool{}
	if !hasParentKeys(i) {
		return t.leadsTo(onlyParent(i), top, seen)
	}
	for dir, err := range ParentsFrom(t.R, ino, top) {
		if err != nil {
			return false, err
		}
		if found, err := t.leadsTo(dir, top, seen); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// leadsTo reports whether the way up from a directory passes top. It adds the directories on the
// way to seen, and ends at one that is there already.
func (t Ancestry) leadsTo(dir, top fs.Ino, seen map[fs.Ino]bool) (bool, error) {
	for dir != 0 {
		if err := t.spend(1); err != nil || seen[dir] {
			return false, err
		}
		seen[dir] = true
		if open, err := t.enters(dir); err != nil || !open {
			return false, err
		}
		if dir == top {
			return true, nil
		}
		d, err := t.Inode(dir)
		if err != nil || d == nil && t.Gaps {
			return false, err
		}
		if d == nil {
			return false, Corrupt("directory %d is missing, but an inode lies in it", dir)
		}
		dir = onlyParent(d)
	}
	return false, nil
}

func (t Ancestry) enters(dir fs.Ino) (bool, error) {
	if t.Enters == nil {
		return true, nil
	}
	d, err := t.Inode(dir)
	if err != nil || d == nil { // the caller reports the missing directory
		return true, err
	}
	return t.Enters(d)
}
