package state_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/tier"
)

// trashWorld applies random commands to two states, of which only one has a trash. The other one is
// the model for all that exists, and a list of the names that have vanished is the model of the trash.
type trashWorld struct {
	t           *testing.T
	rand        *rand.Rand
	with, plain *state.Memory
	index       uint64
	started     bool

	deleted  map[fs.Name]fs.Ino // the last inode that has lost each name, as long as the trash must have it
	contents map[fs.Ino]string  // of each inode, when it was last seen
	seen     map[string]int
}

func (w *trashWorld) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("command %d: %v", w.index, err)
	}
}

// content describes the data of an inode, which may be in the trash or in a snapshot.
func content(v state.View, ino fs.Ino) (string, error) {
	a, err := v.Whole().Getattr(ino)
	if err != nil || a.Type != fs.TypeRegular {
		return fmt.Sprint(a.Type, a.Mode), err
	}
	l, err := v.Whole().Layout(ino, 0, fs.SizeMax)
	if err != nil {
		return "", err
	}
	xattrs, err := v.Whole().Listxattr(ino)
	return fmt.Sprint(a.Mode, a.Size, a.Mtime, l.Extents, xattrs), err
}

// names returns all names below a directory.
func (w *trashWorld) names(kv *state.Memory, dir fs.Ino, into map[fs.Name]fs.Ino) map[fs.Name]fs.Ino {
	list, err := state.NewView(kv).Whole().Readdir(dir, 0, fs.ReaddirMax)
	w.check(err)
	for _, e := range list.Entries {
		if into[fs.Name{Dir: dir, Name: e.Name}] = e.Attr.Ino; e.Attr.IsDir() {
			w.names(kv, e.Attr.Ino, into)
		}
	}
	return into
}

// apply applies a command to both states. Only the blobs may differ afterwards.
func (w *trashWorld) apply(cmd command.Command) state.Reply {
	w.index++
	want, err := state.Apply(w.plain, w.index, cmd)
	w.check(err)
	got, err := state.Apply(w.with, w.index, cmd)
	w.check(err)
	if _, tx := cmd.(*command.Tx); tx && !reflect.DeepEqual(got, want) {
		w.t.Fatalf("command %d, %+v: %+v with a trash, %+v without", w.index, cmd, got.Tx, want.Tx)
	}
	w.check(errors.Join(state.Check(w.with), state.Check(w.plain)))
	return got
}

// tend applies a command only to the state with a trash.
func (w *trashWorld) tend(m *command.TendTrash) {
	reply, err := state.Apply(w.with, w.index, m)
	w.check(errors.Join(err, fs.FromCode(reply.Err), state.Check(w.with)))
}

func (w *trashWorld) noteDeletions(cmd command.Command, reply state.Reply) {
	tx, ok := cmd.(*command.Tx)
	if !ok || !w.started || reply.Tx == nil || reply.Tx.Err != fs.CodeOK || reply.Tx.Index != w.index {
		return
	}
	for n, op := range tx.Ops {
		r := reply.Tx.Results[n]
		// partial: only these delete names
		switch o := op.(type) {
		case *fs.Unlink, *fs.Rmdir, *fs.RemoveTree:
			w.deleted[op.Effects().Names[0]] = r.Attr.Ino
			w.seen[reflect.TypeOf(op).Elem().Name()]++
		case *fs.Rename:
			if r.Replaced.Ino != 0 && o.Flags != fs.RenameExchange {
				w.deleted[fs.Name{Dir: o.NewParent, Name: o.NewName}] = r.Replaced.Ino
				w.seen["replaced"]++
			}
		}
	}
}

// prune removes some names of a removed tree, whether or not their directories are empty.
func (w *trashWorld) prune() {
	tops, err := state.NewView(w.with).Removals(1)
	if w.check(err); len(tops) == 0 {
		return
	}
	before, m := w.names(w.with, tops[0], map[fs.Name]fs.Ino{}), &command.PruneTree{Top: tops[0]}
	m.Names = append(sortedNames(before), fs.Name{Dir: fs.RootIno, Name: "a"})
	m.Names = slices.DeleteFunc(m.Names, func(fs.Name) bool { return w.rand.IntN(3) == 0 })
	outside := w.names(w.with, fs.RootIno, map[fs.Name]fs.Ino{})
	w.apply(m)
	if !reflect.DeepEqual(outside, w.names(w.with, fs.RootIno, map[fs.Name]fs.Ino{})) {
		w.t.Fatalf("%+v has removed a name outside its tree", m)
	}
	after := w.names(w.with, tops[0], map[fs.Name]fs.Ino{})
	for name, ino := range before {
		if after[name] == 0 {
			w.deleted[name] = ino
			w.seen["pruned"]++
		}
	}
}

func sortedNames(m map[fs.Name]fs.Ino) []fs.Name {
	return slices.SortedFunc(maps.Keys(m), func(a, b fs.Name) int {
		return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Name, b.Name))
	})
}

// purge purges the oldest names, and forgets what depends on them.
func (w *trashWorld) purge(n int) {
	v := state.NewView(w.with)
	names, err := v.TrashedNames(state.TrashedName{}, n)
	w.check(err)
	m := &command.TendTrash{}
	for _, name := range names {
		m.Purge = append(m.Purge, name.TrashedName)
		list, _ := v.Whole().Readdir(name.Dir.In(fs.Trash), 0, fs.ReaddirMax) // after an error, all of it is forgotten
		maps.DeleteFunc(w.deleted, func(at fs.Name, _ fs.Ino) bool {
			later := func(e fs.Dirent) bool { return e.Name == at.Name && e.Cookie > name.Cookie }
			return at.Dir == name.Dir && !slices.ContainsFunc(list.Entries, later)
		})
	}
	w.tend(m)
	w.seen["purged"] += len(names)
}

func (w *trashWorld) compareTrash() {
	v := state.NewView(w.with)
	inos, err := state.AllInos(w.with)
	w.check(err)
	for _, ino := range inos {
		w.contents[ino], err = content(v, ino)
		w.check(err)
	}
	for name, ino := range w.deleted {
		a, err := v.Whole().Lookup(name.Dir.In(fs.Trash), name.Name)
		dirGone := !slices.Contains(inos, name.Dir) && !slices.Contains(slices.Collect(maps.Values(w.deleted)), name.Dir)
		if errors.Is(err, fs.ErrBusy) || dirGone {
			continue
		}
		if w.check(err); a.Ino != ino.In(fs.Trash) {
			w.t.Fatalf("command %d: the trash has inode %x for %+v, want %d", w.index, a.Ino, name, ino)
		}
		got, err := content(v, a.Ino)
		if w.check(err); got != w.contents[ino] {
			w.t.Fatalf("command %d: the trash has %s for %+v, want %s", w.index, got, name, w.contents[ino])
		}
		if !slices.Contains(inos, ino) {
			w.seen["read after it was reaped"]++
		}
	}
}

// compareSnapshots checks that the trash takes nothing from snapshots, and that it leaves nothing in
// them when it is empty.
func (w *trashWorld) compareSnapshots() {
	with, plain := state.NewView(w.with), state.NewView(w.plain)
	list, err := plain.Snapshots(false)
	w.check(err)
	for _, s := range list {
		for _, ino := range w.names(w.plain, fs.RootIno.In(s.ID), map[fs.Name]fs.Ino{}) {
			want, err1 := content(plain, ino)
			got, err2 := content(with, ino)
			if w.check(errors.Join(err1, err2)); got != want {
				w.t.Fatalf("inode %x is %s, want %s", ino, got, want)
			}
			w.seen["read in a snapshot"]++
		}
	}
	got, err1 := with.Stats()
	want, err2 := plain.Stats()
	if w.check(errors.Join(err1, err2)); got.LiveBytes != want.LiveBytes || got.Inodes != want.Inodes {
		w.t.Fatalf("after the trash was emptied: %+v, want %+v", got, want)
	}
}

// usable reports whether a command has the same outcome in both states. One that maps a blob again
// has not if only the trash keeps the blob; and mounts never use the number of a deleted inode again.
func (w *trashWorld) usable(cmd command.Command) bool {
	// partial: the other commands do not depend on which blobs are garbage
	switch m := cmd.(type) {
	case *command.Tx:
		return !slices.ContainsFunc(m.Ops, func(op fs.Op) bool {
			write, ok := op.(*fs.Write)
			return w.contents[op.Effects().Creates] != "" || ok && slices.ContainsFunc(write.Extents, func(e fs.Extent) bool {
				return !e.Inline() && !slices.ContainsFunc(m.Blobs, func(b fs.BlobInfo) bool { return b.ID == e.Blob })
			})
		})
	case *command.DeleteBlobs, *command.MakeStripe, *command.DissolveStripe:
		return false
	}
	return true
}

func (w *trashWorld) step(g *statetest.Generator) {
	level, err := state.NewView(w.with).Level()
	w.check(err)
	switch n := w.rand.IntN(40); {
	case w.index > 4 && !w.started:
		if level < state.LevelTrash {
			w.apply(&command.RaiseLevel{Level: state.LevelTrash})
		}
		w.tend(&command.TendTrash{})
		w.started = true
	case w.started && n == 0:
		w.purge(1)
	case w.started && n < 3:
		w.prune()
	case w.started && n == 3:
		w.apply(&command.CreateSnapshot{Name: fmt.Sprint(w.index)})
	case w.started && n < 6:
		orphans, err := state.NewView(w.with).Orphans(0, 100)
		w.check(err)
		w.apply(&command.Reap{Inos: orphans, Extents: fs.ExtentsMax})
	default:
		cmd := g.Next()
		if !w.usable(cmd) {
			return
		}
		if tx, ok := cmd.(*command.Tx); ok && w.started {
			for n, op := range tx.Ops {
				if o, ok := op.(*fs.Rmdir); ok && o.Time%4 != 0 {
					tx.Ops[n] = &fs.RemoveTree{Parent: o.Parent, Name: o.Name, Time: o.Time}
				}
			}
		}
		reply := w.apply(cmd)
		g.Observe(cmd, reply)
		w.noteDeletions(cmd, reply)
	}
	w.compareTrash()
}

func TestTrash_AgreesWithItsModel(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	seen := map[string]int{}
	for seed := range uint64(*trashRuns) {
		r := rand.New(rand.NewPCG(seed, 2))
		w := &trashWorld{t: t, rand: r, with: state.NewMemory(), plain: state.NewMemory(), deleted: map[fs.Name]fs.Ino{},
			contents: map[fs.Ino]string{}, seen: seen}
		g := statetest.NewGenerator(r.IntN)
		g.EnableQuotas, g.QuotaScanInodes = seed%2 == 0, int(seed%3)
		for step := range 400 {
			w.step(g)
			if step%20 == 19 {
				checkBackups(t, state.NewView(w.with))
			}
		}
		w.purge(fs.TxOpsMax)
		w.compareSnapshots()
	}
	for _, what := range []string{"Unlink", "Rmdir", "RemoveTree", "replaced", "pruned", "purged", "read after it was reaped",
		"read in a snapshot"} {
		if seen[what] == 0 {
			t.Errorf("never %s: %v", what, seen)
		}
	}
}

var trashRuns = flag.Int("trash-runs", 6, "random runs of TestTrash_AgreesWithItsModel")
