package mounts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// names has symlinks in two directories.
type names struct {
	*site
	mount   *mount
	dirs    []fs.Ino
	choices int // how many names a directory may have
	entries map[fs.Name]*symlink
	listing *listing // nil: none is under way
}

type symlink struct {
	ino    fs.Ino
	target string
}

// listing is a program that reads a directory in parts.
type listing struct {
	*vfs.DirHandle
	dir     fs.Ino
	cookie  fs.Cookie
	seen    map[fs.Name]int
	changed map[fs.Name]bool // since it began, so it may show these or not
}

// Names changes larger directories while they are listed in pages, and while small caches evict them.
func Names(r *workout.Run) {
	knob.Limits["listMin"] = 1 + r.IntN(8)
	n := &names{choices: workout.Pick(r, 3, 10, 30), entries: map[fs.Name]*symlink{}, site: newSite(r, 2,
		vfs.Config{WriteThrough: r.OneIn(5), LeasesMax: workout.Pick(r, 0, 4, 12), MetadataMax: workout.Pick[int64](r, 0, 8<<10)})}
	n.mount = n.mounts[0]
	for _, name := range []string{"x", "y"} {
		n.dirs = append(n.dirs, must.Get(n.mount.Mkdir(r.Ctx, vfs.Caller{}, fs.RootIno, name, plainMode)).Ino)
	}
	r.Must("sync", n.mount.Sync(r.Ctx))
	r.Add("create", 12, n.create)
	r.Add("lookup", 10, func() { n.lookup(n.pickName()) })
	r.Add("list", 10, n.list)
	r.Add("other mount", 3, func() { n.mount = n.pickMount() })
	r.MayAdd("link", 4, n.link)
	r.MayAdd("unlink", 6, n.unlink)
	r.MayAdd("rename", 10, n.rename)
	r.MayAdd("list sorted", 2, n.listSorted)
	r.MayAdd("pause", 2, func() { r.Pause(2 * time.Second) })
	r.MayAdd("upgrade", 1, func() { n.endListing(); n.mount.upgrade() })
	r.Repeat()
	n.endListing()
	n.unmount()
}

func (n *names) pickName() fs.Name {
	return fs.Name{Dir: workout.Pick(n.Run, n.dirs...), Name: fmt.Sprint(n.IntN(n.choices))}
}

// judge demands an error if a call must be refused, and none otherwise. It reports success.
func (n *names) judge(err error, isRefused bool, about ...any) bool {
	n.Notef("%s, %v: %v", n.mount.link.Name, about, err)
	if code := fs.CodeOf(err); isRefused && code != fs.CodeExist && code != fs.CodeNotExist || !isRefused && err != nil {
		n.Failf("names: a call for %v has returned %v", about, err)
	}
	return err == nil
}

func (n *names) set(name fs.Name, to *symlink) {
	if n.entries[name] = to; to == nil {
		delete(n.entries, name)
	}
	if n.listing != nil {
		n.listing.changed[name] = true
	}
}

func (n *names) create() {
	name, target := n.pickName(), fmt.Sprint(n.Uint32())
	if a, err := n.mount.Symlink(n.Ctx, vfs.Caller{}, name.Dir, name.Name, target); n.judge(err, n.entries[name] != nil, name) {
		n.set(name, &symlink{a.Ino, target})
	}
}

func (n *names) link() {
	if old, name := n.lookup(n.pickName()), n.pickName(); old != nil {
		if _, err := n.mount.Link(n.Ctx, old.ino, name.Dir, name.Name); n.judge(err, n.entries[name] != nil, name) {
			n.set(name, old)
		}
	}
}

func (n *names) unlink() {
	if name := n.pickName(); n.judge(n.mount.Unlink(n.Ctx, name.Dir, name.Name), n.entries[name] == nil, name) {
		n.set(name, nil)
	}
}

func (n *names) rename() {
	from, to, flags := n.pickName(), n.pickName(), fs.RenameFlags(n.IntN(3))
	moved, other := n.entries[from], n.entries[to]
	isRefused := moved == nil || flags == fs.RenameNoReplace && other != nil || flags == fs.RenameExchange && other == nil
	if n.judge(n.mount.Rename(n.Ctx, from.Dir, from.Name, to.Dir, to.Name, flags), isRefused, from, to, flags) && moved != other {
		if flags != fs.RenameExchange {
			other = nil
		}
		n.set(from, other)
		n.set(to, moved)
	}
}

func (n *names) lookup(name fs.Name) *symlink {
	want := n.entries[name]
	if a, err := n.mount.Lookup(n.Ctx, name.Dir, name.Name); n.judge(err, want == nil, name) {
		links := len(slices.DeleteFunc(slices.Collect(maps.Values(n.entries)), func(s *symlink) bool { return s != want }))
		if target, err := n.mount.Readlink(n.Ctx, a.Ino); (symlink{a.Ino, target}) != *want || int(a.Nlink) != links {
			n.Failf("names: %v is %+v to %q (%v), want %v with %d links", name, a, target, err, want, links)
		}
	}
	return want
}

// list reads a few more entries. A whole listing must show each unchanged name once.
func (n *names) list() {
	if n.listing == nil {
		dir := workout.Pick(n.Run, n.dirs...)
		n.listing = &listing{DirHandle: must.Get(n.mount.OpenDir(n.Ctx, dir)), dir: dir,
			seen: map[fs.Name]int{}, changed: map[fs.Name]bool{}}
	}
	l, before, room := n.listing, n.listing.cookie, 1+n.IntN(8)
	n.Must("names", l.Read(n.Ctx, l.cookie, func(e fs.Dirent) bool {
		if room--; room >= 0 {
			l.seen[fs.Name{Dir: l.dir, Name: e.Name}]++
			l.cookie = e.Cookie
		}
		return room >= 0
	}))
	if l.cookie != before {
		return
	}
	for i := range n.choices {
		name := fs.Name{Dir: l.dir, Name: fmt.Sprint(i)}
		if count := l.seen[name]; !l.changed[name] && (count > 1 || count == 0 != (n.entries[name] == nil)) {
			n.Failf("names: a listing has shown %v %d times", name, count)
		}
	}
	l.Release()
	n.listing = nil
}

func (n *names) endListing() {
	for n.listing != nil {
		n.list()
	}
}

func (n *names) listSorted() {
	from, limit := n.pickName(), 1+n.IntN(8)
	var got, want []string
	list := must.Get(n.mount.ListSorted(n.Ctx, from.Dir, from.Name, limit))
	for _, e := range list.Entries {
		got = append(got, e.Name)
	}
	for name := range n.entries {
		if name.Dir == from.Dir && name.Name >= from.Name {
			want = append(want, name.Name)
		}
	}
	if slices.Sort(want); list.Sorted && !slices.Equal(got, want[:min(limit, len(want))]) {
		n.Failf("names: the %d names from %v on are %q, of %q", limit, from, got, want)
	}
}
