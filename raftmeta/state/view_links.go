package state

import "dfs/fs"

// HintedNames is HintedName for a file that may have several names in the directory. It reads no
// directory, so it may return only some of them.
func (v View) HintedNames(dir, ino fs.Ino) ([]string, error) {
	i, err := v.namedInode(ino)
	if err != nil {
		return nil, err
	}
	names, _, err := i.HintedNames(v.r, dir)
	return names, err
}
