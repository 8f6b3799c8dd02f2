package journal

import (
	"slices"

	"dfs/fs"
)

// Drop removes operations that cannot be committed from consecutive batches, and the later operations
// that rely on them. It returns all removed operations, and the inodes that these have changed or
// created. An operation relies on a removed one if it
//   - belongs to the same call, before or after the other (see Join),
//   - changes an inode that the other has created,
//   - uses a name that the other has changed, because that name still means what it meant before, or
//   - takes a name from a file that the other has linked, because that may be its last name.
func Drop(batches []*Batch, ops ...fs.Op) (dropped []fs.Op, inos []fs.Ino) {
	created, linked, names := map[fs.Ino]bool{}, map[fs.Ino]bool{}, map[Name]bool{}
	for _, b := range batches {
		var kept []fs.Op
		mustGo := func(op fs.Op) bool {
			e := op.Effects()
			relies := linked[b.losers[op]] || containsAny(created, e.Changes) || containsAny(names, e.Names)
			return relies || slices.Contains(ops, op)
		}
		goes := false
		for _, op := range b.Ops {
			if call := b.joined[op]; call == nil || call[0] == op {
				goes = mustGo(op) || slices.ContainsFunc(call, mustGo)
			}
			if !goes {
				kept = append(kept, op)
				continue
			}
			e := op.Effects()
			named := b.named[op]
			delete(b.named, op)
			dropped = append(dropped, op)
			inos = append(append(inos, e.Changes...), e.Creates, named[0], named[1], b.losers[op])
			for _, name := range e.Names {
				names[name] = true
			}
			if e.Creates != 0 {
				created[e.Creates] = true
			}
			if link, ok := op.(*fs.Link); ok {
				linked[link.Ino] = true
			}
		}
		b.Ops = kept
	}
	return dropped, Distinct(inos)
}

// Drop calls the function Drop for this batch alone. It does not remove operations from later batches.
func (b *Batch) Drop(ops ...fs.Op) (dropped []fs.Op, inos []fs.Ino) { return Drop([]*Batch{b}, ops...) }

func containsAny[K comparable](set map[K]bool, keys []K) bool {
	return slices.ContainsFunc(keys, func(k K) bool { return set[k] })
}
