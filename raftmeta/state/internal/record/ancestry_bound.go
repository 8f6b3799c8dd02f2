package record

import "dfs/fs"

// withinBound is Within below LevelWholeSearches. It searches breadth first, and is false after
// AncestorsMax inodes. Older nodes apply the same log, so its results and what it spends must not change.
func (t Ancestry) withinBound(ino, top fs.Ino) (bool, error) {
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
		parents, err := t.Parents(i, AncestorsMax)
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
