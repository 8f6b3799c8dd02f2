package trash

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// prunedAtOnce is how many removed trees take turns. Further ones wait.
const prunedAtOnce = 16

// Pruner takes removed trees apart, from the leaves upwards. Only one goroutine may use it.
type Pruner struct {
	Local Local
	// Prune proposes a command after all leases on its names have been released.
	Prune    func(context.Context, *command.PruneTree) error
	BatchOps BatchOps

	walks map[fs.Ino]walk // by the top of the tree
}

// walk is the path from the top of a tree to the directory that is being emptied. The positions save
// the store from stepping over all deleted entries again.
type walk []position

type position struct {
	dir  fs.Ino
	name fs.Name   // of dir; zero for the top
	past fs.Cookie // the last entry that was handled
}

// Step removes some names of each tree, and reports whether there was any tree.
func (p *Pruner) Step(ctx context.Context) (did bool, failed error) {
	var commands []*command.PruneTree
	err := p.Local(func(v state.View, _ uint64) error {
		tops, err := v.Removals(prunedAtOnce)
		walks := make(map[fs.Ino]walk, len(tops))
		for n := 0; n < len(tops) && err == nil; n++ {
			m, w := &command.PruneTree{Top: tops[n]}, p.walks[tops[n]]
			if len(w) == 0 { // also if programs have created files behind the last walk
				w = walk{{dir: m.Top}}
			}
			walks[m.Top], m.Names, err = w.next(v, p.BatchOps.names())
			commands = append(commands, m)
		}
		p.walks = walks
		return err
	})
	if err != nil {
		p.walks = nil
		return false, err
	}
	for _, m := range commands {
		if err := p.Prune(ctx, m); err != nil {
			delete(p.walks, m.Top)
			failed = errors.Join(failed, err)
		}
	}
	return len(commands) > 0, failed
}

// next returns the next names to remove, each directory after its entries.
func (w walk) next(v state.View, most int) (_ walk, names []fs.Name, err error) {
	depthMax, err := v.PruneDepth()
	if err != nil {
		return nil, nil, err
	}
	for len(w) > 0 && len(names) < most {
		at := &w[len(w)-1]
		entries, err := v.Names(at.dir, at.past, min(most-len(names), 64))
		if err != nil {
			return nil, nil, err
		}
		if len(entries) == 0 {
			if len(w) > 1 {
				names = append(names, at.name)
			}
			w = w[:len(w)-1]
		}
		for _, e := range entries {
			name := fs.Name{Dir: at.dir, Name: e.Name}
			if at.past = e.Cookie; e.Attr.IsDir() && len(w) < depthMax {
				w = append(w, position{dir: e.Attr.Ino, name: name})
				break
			}
			names = append(names, name)
		}
	}
	return w, names, nil
}
