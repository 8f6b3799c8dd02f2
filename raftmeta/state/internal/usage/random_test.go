package usage_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/usage"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
)

func noPause(int) error { return nil }

// walk is the simple way: it lists one directory after the other.
type walk struct {
	v     state.View
	user  *state.User
	files map[fs.Ino]fs.Attr // all that it has found
	// sizes has each path that it has found. A file with hard links has a size at all of its names.
	sizes      map[string]fs.TreeSize
	unreadable uint64
}

func walkOf(v state.View, u *fs.UsageUser) *walk {
	w := &walk{v: v, files: map[fs.Ino]fs.Attr{}, sizes: map[string]fs.TreeSize{}}
	if u != nil {
		w.user = &state.User{UID: u.UID, Groups: u.Groups}
	}
	w.visit("", must.Get(v.Getattr(fs.RootIno)))
	return w
}

func sizeOf(a fs.Attr) fs.TreeSize {
	s := fs.TreeSize{Bytes: (a.Used + 511) &^ 511, ApparentBytes: a.Size, Files: 1}
	if a.IsDir() {
		s.Files, s.Dirs = 0, 1
	}
	return s
}

func (w *walk) visit(path string, a fs.Attr) {
	w.files[a.Ino], w.sizes[path] = a, sizeOf(a)
	if !a.IsDir() {
		return
	}
	acl, _ := w.v.Getxattr(a.Ino, fs.XattrACLAccess)
	if w.user != nil && !must.Get(w.user.Permits(&a, acl, state.PermRead|state.PermExecute)) {
		w.unreadable++
		return
	}
	for _, e := range must.Get(w.v.Readdir(a.Ino, 0, fs.ReaddirMax)).Entries {
		w.visit(path+"/"+e.Name, e.Attr)
	}
}

// compare checks a reply that lists everything.
func (w *walk) compare(u *fs.DiskUsage) error {
	total, users := fs.TreeSize{Unreadable: w.unreadable}, map[uint32]fs.TreeSize{}
	for _, a := range w.files {
		own := users[a.UID]
		own.Add(sizeOf(a))
		users[a.UID] = own
		total.Add(sizeOf(a))
	}
	got := map[uint32]fs.TreeSize{}
	for _, s := range u.Users {
		got[s.UID] = s.TreeSize
	}
	if u.Top.TreeSize != total || !maps.Equal(got, users) {
		return fmt.Errorf("total %+v and users %+v, want %+v and %+v", u.Top.TreeSize, got, total, users)
	}
	return w.compareEntry("", &u.Top)
}

func (w *walk) compareEntry(path string, e *fs.UsageEntry) (err error) {
	want, found := w.sizes[path]
	if e.Denied {
		want.Unreadable++
	}
	for i := range e.Entries {
		want.Add(e.Entries[i].TreeSize)
		err = errors.Join(err, w.compareEntry(path+"/"+e.Entries[i].Name, &e.Entries[i]))
	}
	sorted := slices.IsSortedFunc(e.Entries, func(a, b fs.UsageEntry) int { return cmp.Compare(b.Bytes, a.Bytes) })
	if !found || !sorted || e.TreeSize != want || e.More != 0 {
		return fmt.Errorf("%q is %+v, want the size %+v; the walk has found it: %v", path, e, want, found)
	}
	return err
}

// onlyInSnapshots counts byte by byte what files had in the copies, and do not have now. Inline data
// has no identity, so it only gives an upper bound.
func onlyInSnapshots(now state.View, copies map[string]*state.Memory) (least, most uint64) {
	type mapping struct {
		ino  fs.Ino
		blob fs.BlobID
		off  uint64
	}
	files := walkOf(now, nil).files
	for _, kv := range copies {
		maps.Copy(files, walkOf(state.NewView(kv), nil).files)
	}
	mapped := func(v state.View, fn func(mapping)) (inline uint64) {
		for ino := range files {
			l, err := v.Layout(ino, 0, fs.SizeMax)
			if err != nil { // not a regular file, or not in this state
				continue
			}
			for _, e := range l.Extents {
				inline += uint64(len(e.Data))
				for n := range e.Len - uint64(len(e.Data)) {
					fn(mapping{ino, e.Blob, e.BlobOff + n})
				}
			}
		}
		return inline
	}
	old := map[mapping]bool{}
	for _, kv := range copies {
		most += mapped(state.NewView(kv), func(m mapping) { old[m] = true })
	}
	mapped(now, func(m mapping) { delete(old, m) })
	return uint64(len(old)), uint64(len(old)) + most
}

func TestCount_AgreesWithASimpleWalk(t *testing.T) {
	t.Parallel()
	var denied, kept, linked uint64
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 3))
		g, kv, index := statetest.NewGenerator(random.IntN), state.NewMemory(), uint64(0)
		apply := func(cmd command.Command) state.Reply { index++; return must.Get(state.Apply(kv, index, cmd)) }
		v, copies := state.NewView(kv), map[string]*state.Memory{}
		for step := 1; step <= 1000; step++ {
			cmd := g.Next()
			g.Observe(cmd, apply(cmd))
			if step%25 != 0 {
				continue
			}
			all := fs.DiskUsageRequest{Depth: fs.UsageDepthMax, ByUser: true}
			check := func(what string, err error) {
				if err != nil {
					t.Fatalf("seed %d, step %d, %s: %v", seed, step, what, err)
				}
			}
			whole := walkOf(v, nil)
			linked += uint64(len(whole.sizes) - len(whole.files))
			check("as root", whole.compare(must.Get(v.DiskUsage(&all, fs.Scope{}, noPause))))

			r := all
			r.User = &fs.UsageUser{UID: uint32(random.IntN(3)), Groups: []uint32{uint32(random.IntN(3))}}
			w := walkOf(v, r.User)
			if u, err := v.DiskUsage(&r, fs.Scope{}, noPause); len(w.sizes) > 1 || !errors.Is(err, fs.ErrAccess) {
				check("as a user", w.compare(must.Get(u, err)))
				denied += u.Top.Unreadable
			}

			for name, then := range copies {
				r := all
				r.Path = "/.snapshots/" + name
				check(r.Path, walkOf(state.NewView(then), nil).compare(must.Get(v.DiskUsage(&r, fs.Scope{}, noPause))))
			}

			r = fs.DiskUsageRequest{Depth: random.IntN(4), Limit: random.IntN(3), Retained: true}
			u := must.Get(v.DiskUsage(&r, fs.Scope{}, noPause))
			least, most := onlyInSnapshots(v, copies)
			if kept += least; u.Top.SnapshotBytes < least || u.Top.SnapshotBytes > most {
				check("snapshots", fmt.Errorf("they keep %d bytes, want %d to %d", u.Top.SnapshotBytes, least, most))
			}
			tree := usage.Tree{Now: kv, Top: must.Get(v.Getattr(fs.RootIno)), Step: noPause}
			if small := must.Get(usage.CountInSmallSteps(tree, &r, 1+random.IntN(4))); !reflect.DeepEqual(small, u) {
				check("in small steps", fmt.Errorf("%+v, want %+v", small, u))
			}

			if name := fmt.Sprint(step); random.IntN(6) == 0 && apply(&command.CreateSnapshot{Name: name}).Err == fs.CodeOK {
				copies[name] = kv.Clone()
			}
		}
	}
	if denied == 0 || kept == 0 || linked == 0 {
		t.Errorf("the trees had %d unreadable directories, %d bytes in snapshots and %d hard links", denied, kept, linked)
	}
}
