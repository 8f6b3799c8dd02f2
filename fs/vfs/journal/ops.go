package journal

import (
	"slices"

	"dfs/fs"
)

// Name is a name in a directory.
type Name = fs.Name

// NamesOf returns the names that an operation reads or changes.
func NamesOf(op fs.Op) []Name { return op.Effects().Names }

// InosOf returns the inodes that operations change by number, including directories, in ascending
// order. New inodes are not among them, nor those that an operation finds by their names.
func InosOf(ops ...fs.Op) []fs.Ino {
	var list []fs.Ino
	for _, op := range ops {
		list = append(list, op.Effects().Changes...)
	}
	return Distinct(list)
}

// Distinct sorts inode numbers in place, and removes 0 and duplicates.
func Distinct(inos []fs.Ino) []fs.Ino {
	slices.Sort(inos)
	inos = slices.Compact(inos)
	if len(inos) > 0 && inos[0] == 0 {
		inos = inos[1:]
	}
	return inos
}
