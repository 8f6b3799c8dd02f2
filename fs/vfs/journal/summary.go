package journal

import (
	"slices"

	"dfs/fs"
)

// Ctimes returns, for each inode, the ctime that it has after each batch that changes it.
func Ctimes(batches []*Batch) map[fs.Ino][]fs.Time {
	all := map[fs.Ino][]fs.Time{}
	for _, b := range batches {
		last := map[fs.Ino]fs.Time{}
		for _, op := range b.Ops {
			e, named := op.Effects(), b.Named(op)
			for _, ino := range slices.Concat(e.Changes, named[:], []fs.Ino{e.Creates}) {
				last[ino] = TimeOf(op)
			}
		}
		for ino, ctime := range last {
			all[ino] = append(all[ino], ctime)
		}
	}
	return all
}

// TimeOf returns the ctime that an operation gives to the inodes that it changes.
func TimeOf(op fs.Op) fs.Time {
	// partial: Effects has the time of the other operations of a journal
	switch op := op.(type) {
	case *fs.Create:
		return op.Time
	case *fs.Link:
		return op.Time
	case *fs.Rename:
		return op.Time
	case *fs.Unlink:
		return op.Time
	case *fs.Rmdir:
		return op.Time
	case *fs.Setxattr:
		return op.Time
	case *fs.Removexattr:
		return op.Time
	}
	return op.Effects().Time
}

// DirsLosingNames returns the directories in which consecutive batches remove or rename a name that
// they have not created.
func DirsLosingNames(batches []*Batch) map[fs.Ino]bool {
	dirs, created := map[fs.Ino]bool{}, map[fs.Name]bool{}
	for _, b := range batches {
		for _, op := range b.Ops {
			e := op.Effects()
			isOwn := e.NewNames || len(e.Names) > 0 && created[e.Names[0]]
			for _, name := range e.Names {
				created[name] = isOwn
				dirs[name.Dir] = dirs[name.Dir] || !isOwn
			}
		}
	}
	return dirs
}

// NamesByDirectory returns the names that batches read or change. It leaves out the directories that
// they also create, move, remove or give other attributes.
func NamesByDirectory(batches []*Batch) map[fs.Ino][]string {
	names, subjects := map[fs.Ino][]string{}, []fs.Ino{}
	for _, b := range batches {
		for _, op := range b.Ops {
			e, named := op.Effects(), b.Named(op)
			subjects = append(subjects, e.Creates, named[0], named[1], b.losers[op])
			if len(e.Names) == 0 {
				subjects = append(subjects, e.Changes...)
			}
			for _, name := range e.Names {
				names[name.Dir] = append(names[name.Dir], name.Name)
			}
		}
	}
	for _, ino := range subjects {
		delete(names, ino)
	}
	return names
}
