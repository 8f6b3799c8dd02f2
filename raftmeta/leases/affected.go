package leases

import "dfs/fs"

// Resolver returns the inode that a name means in the state as it is applied now, or 0.
type Resolver func(dir fs.Ino, name string) (fs.Ino, error)

// touched is what a transaction changes: inodes whose attributes, data, extended attributes or
// names become different. Inodes that it creates count only as created, whatever else it does to them.
type touched struct {
	changes map[fs.Ino]bool // true: only by pages of a shared mapping
	looks   map[fs.Ino]bool // read, and not changed
	created map[fs.Ino]bool
	names   []fs.Name // what it resolves or binds
}

// touch lists the inodes that a transaction names by number. resolve finds those that it names by
// name, once these names are locked. mapped: its writes are pages of shared mappings.
func touch(tx *fs.Tx, mapped bool) *touched {
	t := &touched{changes: map[fs.Ino]bool{}, looks: map[fs.Ino]bool{}, created: map[fs.Ino]bool{}}
	for _, op := range tx.Ops {
		e := op.Effects()
		_, write := op.(*fs.Write)
		for _, ino := range e.Changes {
			onlyPages, seen := t.changes[ino]
			t.changes[ino] = mapped && write && (onlyPages || !seen)
		}
		for _, ino := range e.Reads {
			t.looks[ino] = true
		}
		if e.Creates != 0 {
			t.created[e.Creates] = true
		}
		t.names = append(t.names, e.Names...)
	}
	t.names = sorted(t.names)
	return t
}

// resolve lists the inodes that a transaction changes by name. Only the first use of a name needs a
// lookup: after it, the name can only refer to an inode that the transaction has touched already. It
// does not matter if an operation will be refused, since then nothing changes at all.
func resolve(tx *fs.Tx, now Resolver) (map[fs.Ino]bool, error) {
	found, used := map[fs.Ino]bool{}, map[fs.Name]bool{}
	for _, op := range tx.Ops {
		e := op.Effects()
		for _, n := range e.Names {
			if !used[n] && !e.NewNames {
				ino, err := now(n.Dir, n.Name)
				if err != nil {
					return nil, err
				}
				if ino != 0 {
					found[ino] = true
				}
			}
			used[n] = true
		}
	}
	return found, nil
}
