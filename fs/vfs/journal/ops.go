package journal

import (
	"slices"

	"dfs/fs"
)

// Name is a name in a directory.
type Name struct {
	Dir  fs.Ino
	Name string
}

// NamesOf returns the names that an operation reads or changes.
func NamesOf(op fs.Op) []Name {
	switch op := op.(type) {
	case *fs.Create:
		if op.Parent != 0 {
			return []Name{{op.Parent, op.Name}}
		}
	case *fs.Link:
		return []Name{{op.Parent, op.Name}}
	case *fs.Unlink:
		return []Name{{op.Parent, op.Name}}
	case *fs.Rmdir:
		return []Name{{op.Parent, op.Name}}
	case *fs.Rename:
		return []Name{{op.Parent, op.Name}, {op.NewParent, op.NewName}}
	}
	return nil
}

// InosOf returns the inodes that operations change by number, including directories, in ascending
// order. New inodes are not among them, nor those that an operation finds by their names.
func InosOf(ops ...fs.Op) []fs.Ino {
	var list []fs.Ino
	for _, op := range ops {
		switch op := op.(type) {
		case *fs.Create:
			list = append(list, op.Parent)
		case *fs.Link:
			list = append(list, op.Parent, op.Ino)
		case *fs.Unlink:
			list = append(list, op.Parent)
		case *fs.Rmdir:
			list = append(list, op.Parent)
		case *fs.Rename:
			list = append(list, op.Parent, op.NewParent)
		case *fs.Setattr:
			list = append(list, op.Ino)
		case *fs.Write:
			list = append(list, op.Ino)
		case *fs.Allocate:
			list = append(list, op.Ino)
		case *fs.Clone:
			list = append(list, op.Dst)
		case *fs.Setxattr:
			list = append(list, op.Ino)
		case *fs.Removexattr:
			list = append(list, op.Ino)
		}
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
