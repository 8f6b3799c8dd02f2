package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// fill creates n files in the root directory.
func (m *mount) fill(n int) {
	m.t.Helper()
	m.fillNamed("f", n)
}

func (m *mount) fillNamed(prefix string, n int) {
	m.t.Helper()
	for i := range n {
		if _, err := m.Mknod(ctxT(m.t), Caller{}, fs.RootIno, fmt.Sprint(prefix, i), fs.TypeFIFO, 0, 0); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *mount) openRoot() *DirHandle {
	m.t.Helper()
	d, err := m.OpenDir(ctxT(m.t), fs.RootIno)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(d.Release)
	return d
}

// readSome reads up to k entries behind after.
func (d *DirHandle) readSome(t *testing.T, after fs.Cookie, k int) []fs.Dirent {
	t.Helper()
	var list []fs.Dirent
	err := d.Read(ctxT(t), after, func(e fs.Dirent) bool {
		if len(list) == k {
			return false
		}
		list = append(list, e)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// renameAll lists the root directory and renames each entry after reading it. It returns how often
// each inode was listed.
func (m *mount) renameAll(t *testing.T, d *DirHandle, k, most int) map[fs.Ino]int {
	t.Helper()
	seen, total, after := map[fs.Ino]int{}, 0, fs.Cookie(0)
	for {
		some := d.readSome(t, after, k)
		if len(some) == 0 {
			return seen
		}
		for _, e := range some {
			seen[e.Attr.Ino]++
			after = e.Cookie
			if total++; total > most {
				t.Fatalf("%d entries of a directory that has had %d", total, most)
			}
			if err := m.Rename(ctxT(t), fs.RootIno, e.Name, fs.RootIno, e.Name+"+", 0); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestListing_OfADirectoryWhoseEntriesAreRenamedEndsAndHasEachOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 2500 // several replies; the largest have 1024 entries
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		m.fill(n)
		for _, k := range []int{1, 100} {
			if seen := m.renameAll(t, m.openRoot(), k, n); len(seen) != n {
				t.Errorf("read %d at once: %d entries of %d", k, len(seen), n)
			}
		}
	})
}

func TestListing_HasWhatStaysAndEndsWhereTheDirectoryEndedWhenItBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		m.fill(1500)
		d := m.openRoot()
		first := d.readSome(t, 0, 10)
		rename := func(name, to string) {
			t.Helper()
			if err := m.Rename(ctxT(t), fs.RootIno, name, fs.RootIno, to, 0); err != nil {
				t.Fatal(err)
			}
		}
		rename("f700", "other")  // the file stays, with another name
		rename("f0", "f1499")    // the name stays, as when an editor saves a file
		rename("f1", "f2")       // both are behind the reader
		m.fillNamed("new", 2000) // these are created after the listing began
		place := first[9].Cookie
		rest := d.readSome(t, place, 5000)
		if len(rest) != 1490 || rest[690].Name != "other" || rest[1489].Name != "f1499" || rest[1489].Attr.Ino != first[0].Attr.Ino {
			t.Errorf("%d entries follow the first ten", len(rest))
		}
		// telldir and seekdir: a position stays valid, and the listing ends where it did before.
		if again := d.readSome(t, first[4].Cookie, 5000); len(again) != 1495 || again[0].Name != "f5" {
			t.Errorf("%d entries behind the fifth", len(again))
		}
		if rewound := d.readSome(t, 0, 5000); len(rewound) != 3498 {
			t.Errorf("%d entries after rewinding", len(rewound))
		}
		if seen := m.renameAll(t, d, 7, 3498); len(seen) != 3498 {
			t.Errorf("%d entries were renamed", len(seen))
		}
	})
}

// ghosts lists an additional first entry, of an inode that does not exist.
type ghosts struct{ fs.Meta }

func (g ghosts) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	l, err := g.Meta.Readdir(ctx, dir, after, limit)
	gone := fs.Dirent{Name: "gone", Cookie: fs.FirstCookie - 1, Attr: fs.Attr{Ino: 1 << 40, Type: fs.TypeRegular}}
	if after < gone.Cookie {
		l.Entries = append([]fs.Dirent{gone}, l.Entries...)
		l.Entries = l.Entries[:min(len(l.Entries), limit)]
	}
	return l, err
}

// movedOut lists an additional entry, whose file has since been moved out of the mount's subtree.
type movedOut struct{ ghosts }

func (g movedOut) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, err := g.Meta.Getattr(ctx, ino)
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrAccess
	}
	return a, err
}

func TestList_LeavesOutAFileThatHasLeftTheSubtree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return movedOut{ghosts{m}} }
		m := w.mount(t, Config{})
		m.fill(3)
		if l, err := m.List(ctxT(t), fs.RootIno, 0, 10); err != nil || len(l.Entries) != 3 {
			t.Errorf("%d entries, %v", len(l.Entries), err)
		}
	})
}

func TestList_LeavesOutOnlyWhatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return ghosts{m} }
		m := w.mount(t, Config{})
		m.fill(3)
		if l, err := m.List(ctxT(t), fs.RootIno, 0, 2); err != nil || len(l.Entries) != 2 {
			t.Errorf("%d entries, %v: the caller takes a page that is not full for the last one", len(l.Entries), err)
		}
		l, err := m.List(ctxT(t), fs.RootIno, 0, 10)
		if err != nil || len(l.Entries) != 3 {
			t.Fatalf("%d entries, %v", len(l.Entries), err)
		}
		for _, e := range l.Entries {
			if e.Attr.Ino == 0 || e.Attr.Nlink != 1 {
				t.Errorf("%s has the attributes %+v", e.Name, e.Attr)
			}
		}
	})
}

// The leader decides a create. Before its reply, another call brings the directory's attributes,
// which contain the change already.
func TestCreateAtLeader_IsNotAppliedTwiceToTheListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{WriteThrough: true})
		m.names(t) // from now on, the mount knows the whole directory
		getattr := func() error {
			_, _, err := m.client.FetchAttr(ctxT(t), fs.RootIno)
			return err
		}
		m.untilReply(getattr)
		m.create("a")
		if err := getattr(); err != nil {
			t.Fatal(err)
		}
		m.create("b")
		if got := m.names(t); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("the directory contains %q, want a and b", got)
		}
	})
}

func TestListing_DuringWhichAnotherMountRemovesANameIsNotCached(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		other.fill(listMin + 10)
		d := m.openRoot()
		first := d.readSome(t, 0, 1)[0]
		must.Succeed(t, other.Unlink(ctxT(t), fs.RootIno, first.Name))
		d.readSome(t, first.Cookie, 2*listMin)
		if again := m.openRoot().readSome(t, 0, 1)[0]; again.Name == first.Name {
			t.Errorf("%q is still listed", again.Name)
		}
	})
}

func TestRewoundListing_HasTheNewNamesAndNotTheRemovedOnes(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		other.fill(listMin + 10)
		d := m.openRoot()
		first := d.readSome(t, 0, 1)[0]
		other.mustRename(first.Name, "renamed")
		other.fillNamed("new", 1)
		for range 2 { // the second time from the cache
			if n := len(d.readSome(t, 0, 4*listMin)); n != listMin+11 {
				t.Errorf("%d entries", n)
			}
			mustBeErr(t, errOf(m.Lookup(ctxT(t), fs.RootIno, first.Name)), fs.ErrNotExist)
		}
	})
}

func TestListing_ThatSkipsEntriesIsNotCached(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		const count = 2 * listMin
		other.fill(count)
		must.Succeed(t, other.Sync(ctxT(t)))
		all, d := other.openRoot().readSome(t, 0, count), m.openRoot()
		d.readSome(t, 0, 1)
		d.readSome(t, all[count-2].Cookie, count)
		if names := m.names(t); len(names) != count {
			t.Errorf("%d names, want %d", len(names), count)
		}
	})
}

func TestCachedListing_DoesNotReachNamesThatWereAddedSinceItBegan(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.fill(3)
		m.names(t) // the listing is cached now
		d := m.openRoot()
		begun := d.readSome(t, 0, 2)
		m.create("late")
		if rest := d.readSome(t, begun[0].Cookie, 10); len(rest) != 2 {
			t.Errorf("the rest is %+v", rest)
		}
	})
}
