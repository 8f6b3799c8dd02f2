package vfs

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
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
}

// A compiler writes its results into a directory that exists already.
func TestLookupsOfNewNames_InAnExistingDirectoryAreLocal(t *testing.T) {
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
}

// Two mounts write to different files in one directory. That a mount learns all names does not
// concern the files of the other one.
func TestLookupsOfNewNames_LeaveTheDataOfOtherMountsAlone(t *testing.T) {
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
}

// A mail server creates and removes names in one directory for years.
func TestMetadata_OfADirectoryInUseIsBounded(t *testing.T) {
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
	m.leases.mu.Lock()
	bytes := m.leases.cache.Bytes()
	m.leases.mu.Unlock()
	if bytes > 5*limit {
		t.Errorf("the records take %d bytes, the limit is %d", bytes, limit)
	}
	if _, err := m.Lookup(ctxT(t), fs.RootIno, "stays"); err != nil {
		t.Error(err)
	}
}

// git status asks for the names in its index, in an order that is not that of the directory.
func TestLookups_InAnyOrderEndInOneListing(t *testing.T) {
	for _, files := range []int{10, 500} {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		a.fill(files)
		names := a.names(t)
		slices.Reverse(names)
		b.awaitLeases()
		calls := b.asked(func() {
			for _, name := range names {
				if _, err := b.Lookup(ctxT(t), fs.RootIno, name); err != nil {
					t.Fatal(err)
				}
			}
			if got := b.names(t); len(got) != files {
				t.Errorf("the directory has %d of %d names", len(got), files)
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
}

// slowListing holds back the answer to a Readdir until the test lets it pass.
type slowListing struct {
	fs.Meta
	answered, pass chan struct{}
}

func (s *slowListing) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	list, err := s.Meta.Readdir(ctx, dir, after, limit)
	close(s.answered)
	<-s.pass
	return list, err
}

// While the answer to a listing is on its way, the mount changes a file, commits that, and releases the
// lease because it has too many. The answer brings a new lease, and the old attributes.
func TestLateListing_DoesNotBringBackOldAttributes(t *testing.T) {
	w := newWorld(t, memleader.Config{})
	line := &slowListing{answered: make(chan struct{}), pass: make(chan struct{})}
	w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
	m := w.leased(t, Config{})
	h := m.createKnown("f")
	h.Release()
	listed := make(chan error)
	go func() {
		_, err := m.readdir(ctxT(t), fs.RootIno, 0, listMin)
		listed <- err
	}()
	<-line.answered
	if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o400}); err != nil {
		t.Error(err)
	}
	m.leases.mu.Lock()
	m.releaseLeases([]fs.Ino{h.Ino()})
	m.leases.mu.Unlock()
	eventually(t, "the lease is released", func() bool { return !m.leases.isUnreleased(h.Ino()) })
	close(line.pass)
	if err := <-listed; err != nil {
		t.Fatal(err)
	}
	if mode := m.attr(h.Ino()).Mode; mode != 0o400 {
		t.Errorf("the mode is %o", mode)
	}
}
