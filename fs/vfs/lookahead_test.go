package vfs

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/tier"
)

// counting counts the names that the leader was asked for.
type counting struct {
	fs.Meta
	lookups atomic.Int64
}

func (c *counting) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	c.lookups.Add(1)
	return c.Meta.Lookup(ctx, dir, name)
}

func TestLookups_InOrderAreReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := w.mount(t, Config{})
		const files = 2 * lookAheadMax
		name := func(n int) string { return fmt.Sprint("f", n) }
		for n := range files {
			a.create(name(n)).Release()
		}
		line := &counting{}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		b := w.mount(t, Config{})
		for n := range files {
			if _, err := b.Lookup(ctxT(t), fs.RootIno, name(n)); err != nil {
				t.Fatal(err)
			}
		}
		if n := line.lookups.Load(); n > files/50 {
			t.Errorf("the leader was asked for %d names of %d", n, files)
		}
		if err := a.Unlink(ctxT(t), fs.RootIno, name(files-1)); err != nil {
			t.Fatal(err)
		}
		_, err := b.Lookup(ctxT(t), fs.RootIno, name(files-1))
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

// A compiler writes its results into a directory that exists already.
func TestLookupsOfNewNames_InAnExistingDirectoryAreLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := w.leased(t, Config{})
		for n := range 20 {
			a.create(fmt.Sprint("old", n)).Release()
		}
		line := &counting{}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		b := w.leased(t, Config{})
		const files = 200
		for n := range files {
			name := fmt.Sprint("new", n)
			_, err := b.Lookup(ctxT(t), fs.RootIno, name)
			mustBeErr(t, err, fs.ErrNotExist)
			b.create(name).Release()
		}
		if n := line.lookups.Load(); n > lookupsMissing {
			t.Errorf("the leader was asked for %d names of %d", n, files)
		}
		a.create("late").Release()
		if _, err := b.Lookup(ctxT(t), fs.RootIno, "late"); err != nil {
			t.Error(err)
		}
	})
}

// Two mounts write to different files in one directory. That a mount learns all names does not
// concern the files of the other one.
func TestLookupsOfNewNames_LeaveTheDataOfOtherMountsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		var files []*Handle
		for n := range 10 {
			files = append(files, b.create(fmt.Sprint("old", n)))
		}
		a.awaitLeases()
		for _, h := range files {
			h.mustWrite(t, pattern(1, 100), 0)
		}
		commits := b.asked(func() {
			lists := a.asked(func() {
				for n := range lookupsMissing + 1 {
					_, err := a.Lookup(ctxT(t), fs.RootIno, fmt.Sprint("new", n))
					mustBeErr(t, err, fs.ErrNotExist)
				}
			}, "readdir")
			if lists != 1 {
				t.Errorf("%d listings, the test is void", lists)
			}
		}, "commit")
		if commits != 0 {
			t.Errorf("the other mount has flushed its files, in %d transactions", commits)
		}
	})
}

// A mail server creates and removes names in one directory for years.
func TestMetadata_OfADirectoryInUseIsBounded(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		const limit = 200_000
		m := w.mount(t, Config{MetadataMax: limit})
		m.create("stays").Release()
		for n := range 10_000 {
			name := fmt.Sprint("message", n)
			m.create(name).Release()
			if err := m.Unlink(ctxT(t), fs.RootIno, name); err != nil {
				t.Fatal(err)
			}
			_, err := m.Lookup(ctxT(t), fs.RootIno, name)
			mustBeErr(t, err, fs.ErrNotExist)
		}
		bytes := m.cache.Bytes()
		if bytes > 5*limit {
			t.Errorf("the records take %d bytes, the limit is %d", bytes, limit)
		}
		if _, err := m.Lookup(ctxT(t), fs.RootIno, "stays"); err != nil {
			t.Error(err)
		}
	})
}

// git status asks for the names in its index, in an order that is not that of the directory.
func TestLookups_InAnyOrderEndInOneListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, files := range []int{10, 500} {
			w := newWorld(t, memleader.Config{})
			maker := w.start(t, Config{})
			maker.fill(files)
			names := maker.names(t)
			slices.Reverse(names)
			if err := maker.Close(ctxT(t)); err != nil {
				t.Fatal(err)
			}
			a, b := w.leased(t, Config{}), w.leased(t, Config{})
			b.awaitLeases()
			calls := b.asked(func() {
				for _, name := range names {
					if _, err := b.Lookup(ctxT(t), fs.RootIno, name); err != nil {
						t.Fatal(err)
					}
				}
			}, "lookup", "readdir")
			if want := max(lookupsFound, files/entriesPerLookup) + 1; calls != want {
				t.Errorf("%d calls for %d names, want %d", calls, files, want)
			}
			if err := a.Unlink(ctxT(t), fs.RootIno, names[files/2]); err != nil {
				t.Fatal(err)
			}
			_, err := b.Lookup(ctxT(t), fs.RootIno, names[files/2])
			mustBeErr(t, err, fs.ErrNotExist)
		}
	})
}

// Each mount writes its own file in one directory, and looks at some of the others.
func TestLookups_DoNotDisturbTheWritersOfOtherFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		b.fill(10)
		names := b.names(t)
		written := b.createKnown("written")
		a.awaitLeases()
		written.mustWrite(t, pattern(1, 100), 0)
		commits := b.asked(func() {
			lists := a.asked(func() {
				for _, name := range slices.Backward(names) {
					if _, err := a.Lookup(ctxT(t), fs.RootIno, name); err != nil {
						t.Fatal(err)
					}
				}
			}, "readdir")
			if lists != 1 {
				t.Errorf("%d listings, want 1", lists)
			}
		}, "commit")
		if commits != 0 || !b.cache.Holds(written.Ino(), fs.LeaseExclusive) {
			t.Errorf("the writer has lost its lease, after %d transactions", commits)
		}
		if got, err := a.Lookup(ctxT(t), fs.RootIno, "written"); err != nil || got.Size != 100 {
			t.Errorf("the written file has %d bytes: %v", got.Size, err)
		}
	})
}

// The mount forgets a directory's records if it cannot follow an operation that the leader has decided.
func TestLookup_SeesTheJournalAfterTheDirectoryWasForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.createKnown("removed").Release()
		m.create("new").Release()
		if err := m.Unlink(ctxT(t), fs.RootIno, "removed"); err != nil {
			t.Fatal(err)
		}
		m.forgetRecords(&fs.Create{Parent: fs.RootIno, Name: "other"}, fs.RootIno)
		if _, err := m.Lookup(ctxT(t), fs.RootIno, "new"); err != nil {
			t.Error(err)
		}
		_, err := m.Lookup(ctxT(t), fs.RootIno, "removed")
		mustBeErr(t, err, fs.ErrNotExist)
	})
}
