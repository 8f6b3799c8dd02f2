package torture

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"syscall"
)

// No path in a tree is created twice, and none is renamed. So a path exists only while its directory
// does, and a call by path says as much as a call by name would. Each path has a history of its own
// in the model of names, where it is the only name, and each file has one in the model of content.

// treeHistories sorts the steps of the operations on trees into histories.
type treeHistories struct {
	lapse
	rivals         []*Record // the steps that late work may conflict with
	copies         []Copy
	names, content map[string][]*Record // by path
	children       map[string][]string  // the paths that were created or listed in each directory
}

func splitTrees(steps []*Record, l lapse, copies []Copy) []history {
	t := &treeHistories{l, nil, copies, map[string][]*Record{}, map[string][]*Record{}, map[string][]string{}}
	for _, r := range steps {
		if l.mayConflict(r) {
			t.rivals = append(t.rivals, r)
		}
		if r.Kind == Create || r.Kind == Mkdir {
			t.note(r.Path)
		}
		for _, e := range r.Names {
			if !isConflictName(e.Name) {
				t.note(path.Join(r.Path, e.Name))
			}
		}
	}
	for _, r := range steps {
		if r.Wrong == "" && (r.outcomeKnown() || r.changes()) {
			t.split(r)
		}
	}
	var all []history
	for _, name := range slices.Sorted(maps.Keys(t.names)) {
		m := namesModel{lapse: l, mayLeaveOut: t.mayLeaveOut(name)}
		all = append(all, newHistory("the name "+name, m.model(), slices.Concat(t.names[name], t.touches(t.content[name]))))
	}
	for _, name := range slices.Sorted(maps.Keys(t.content)) {
		records := append(t.withoutExcepted(name), t.touches(t.names[name])...)
		m := newContentModel(t.content[name][0].File, l, records, copies)
		m.isOrphan = t.mayBeOrphan(name)
		h := newHistory(fmt.Sprint("the content of ", name), m.model(), records)
		h.copies = copies
		all = append(all, h)
	}
	return all
}

func (t *treeHistories) note(name string) {
	if dir := path.Dir(name); !slices.Contains(t.children[dir], name) {
		t.children[dir] = append(t.children[dir], name)
	}
}

// split adds all that a step says about its own path, its directory and its children.
func (t *treeHistories) split(r *Record) {
	found := r.Errno != syscall.ENOENT
	switch creates := r.Kind == Create || r.Kind == Mkdir; {
	case r.onContent():
		t.content[r.Path] = append(t.content[r.Path], r)
	case (r.Kind == lookup || r.Kind == List) && (r.Errno == 0 || !found), r.Errno == syscall.ENOTEMPTY && r.Kind == Rmdir:
		t.saw(r, r.Path, found, r.Kind != lookup)
	case r.Errno == syscall.ESTALE: // it has done nothing
	case creates && !found:
		t.saw(r, path.Dir(r.Path), false, true)
	default:
		t.names[r.Path] = append(t.names[r.Path], r)
	}
	if r.Errno != 0 {
		return
	}
	switch r.Kind {
	case Create, Mkdir:
		if dir := path.Dir(r.Path); dir != forest {
			t.saw(r, dir, true, true)
		}
	case List, Rmdir:
		for _, child := range t.children[r.Path] {
			i := slices.IndexFunc(r.Names, func(e Entry) bool { return e.Name == path.Base(child) })
			t.saw(r, child, i >= 0, i >= 0 && r.Names[i].IsDir)
		}
	case Stat:
		size := *r
		size.Kind = Size
		t.content[r.Path] = append(t.content[r.Path], &size)
	}
}

// saw adds that a path has existed, or has not, at some moment during r.
func (t *treeHistories) saw(r *Record, name string, there, isDir bool) {
	t.names[name] = append(t.names[name], &Record{Op: Op{Kind: listed, Path: name}, Worker: r.Worker, Mount: r.Mount,
		Call: r.Call, Return: r.Return, There: there, IsDir: isDir})
}

// withoutExcepted returns the records about the content of a file, without the reads during which
// their own mount has changed the file. The kernel may use an old size for these: docs/guarantees.md.
func (t *treeHistories) withoutExcepted(name string) []*Record {
	all := slices.Concat(t.content[name], t.names[name])
	return slices.DeleteFunc(slices.Clone(t.content[name]), func(r *Record) bool {
		return !r.changes() && slices.ContainsFunc(all, func(o *Record) bool {
			return o.changes() && o.Mount == r.Mount && o.overlaps(r)
		})
	})
}
