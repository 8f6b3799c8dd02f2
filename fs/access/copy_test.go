package access

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/size"
)

// listingCounter counts the entries that are listed.
type listingCounter struct {
	fs.Meta
	entries atomic.Int64
}

func (c *listingCounter) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	l, err := c.Meta.Readdir(ctx, dir, after, limit)
	c.entries.Add(int64(len(l.Entries)))
	return l, err
}

func TestSize_CopyListsWhileItCopies(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("to", 0o755, 1, 1)
		dir := w.dir("d", 0o755, 0, 0)
		w.file("d/unreadable", 0o600, 0, 0, "x") // the copy stops here
		made := 0
		size.Flat(w.T, size.N(130, 5000), "names", func(n int) size.Costs {
			for ; made < n; made++ {
				must.Get(w.writer.Mknod(w.Context(), vfs.Caller{}, dir, fmt.Sprint(made), fs.TypeRegular, 0o644, 0))
			}
			leader := &listingCounter{Meta: w.meta.Mount(nil)}
			tree := &Tree{FS: must.Get(vfs.New(w.Context(), vfs.Config{}, leader, w.store)), User: User{UID: 1}}
			_, err := tree.Copy(w.Context(), pathOf("d"), pathOf("to/d"), Transfer{})
			if !errors.Is(err, fs.ErrAccess) || leader.entries.Load() == 0 {
				w.Errorf("%v after %d entries, want ErrAccess for the first", err, leader.entries.Load())
			}
			w.ok(tree.FS.Close(w.Context()))
			return size.Costs{"entries listed before COPY takes the first": float64(leader.entries.Load())}
		})
	})
}

// pagingMeta calls a function before each page of a listing but the first.
type pagingMeta struct {
	fs.Meta
	beforePage func()
}

func (m pagingMeta) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if after != 0 {
		m.beforePage()
	}
	return m.Meta.Readdir(ctx, dir, after, limit)
}

func TestCopy_HasFilesThatAreRecreatedMeanwhile(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		dir := w.dir("d", 0o755, 0, 0)
		w.dir("d/first", 0o755, 0, 0)
		for n := range 130 { // they fill a page, and are not copied
			must.Get(w.writer.Mknod(w.Context(), vfs.Caller{}, dir, fmt.Sprint(n), fs.TypeFIFO, 0o644, 0))
		}
		w.file("d/last", 0o644, 0, 0, "old")
		leader := pagingMeta{w.meta.Mount(nil), sync.OnceFunc(func() {
			for _, name := range []string{"d/first", "d/last"} {
				w.ok((&Tree{FS: w.writer}).Delete(w.Context(), pathOf(name), nil))
			}
			w.dir("d/first", 0o755, 0, 0)
			w.file("d/last", 0o644, 0, 0, "newer")
		})}
		tree := &Tree{FS: must.Get(vfs.New(w.Context(), vfs.Config{}, leader, w.store))}
		must.Get(tree.Copy(w.Context(), pathOf("d"), pathOf("copy"), Transfer{}))
		w.ok(tree.FS.Close(w.Context()))
		if got := w.at("copy/last").Attr; got.Size != uint64(len("newer")) {
			w.Errorf("the copy of the file is %+v", got)
		}
	})
}

func TestCopy_HasAFileThatIsRecreatedBeforeEachPage(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		dir, pages := w.dir("d", 0o755, 0, 0), 0
		create := func() {
			for n := range 130 {
				must.Get(w.writer.Mknod(w.Context(), vfs.Caller{}, dir, fmt.Sprint(pages, n), fs.TypeFIFO, 0o644, 0))
			}
			w.file("d/last", 0o644, 0, 0, "x")
		}
		create()
		leader := pagingMeta{w.meta.Mount(nil), func() {
			if pages++; pages <= 3 {
				w.ok((&Tree{FS: w.writer}).Delete(w.Context(), pathOf("d/last"), nil))
				create()
			}
		}}
		tree := &Tree{FS: must.Get(vfs.New(w.Context(), vfs.Config{}, leader, w.store))}
		must.Get(tree.Copy(w.Context(), pathOf("d"), pathOf("copy"), Transfer{}))
		w.ok(tree.FS.Close(w.Context()))
		if got := w.at("copy/last").Attr; got.Size != 1 {
			w.Errorf("the copy of the file is %+v", got)
		}
	})
}

func TestCopy_TakesWhatHasReplacedAListedEntry(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		dir, tree := w.dir("d", 0o755, 0, 0), &Tree{FS: w.writer}
		w.dir("copy", 0o755, 0, 0)
		w.dir("d/sub", 0o755, 0, 0)
		w.file("d/sub/f", 0o644, 0, 0, "new")
		w.file("d/f", 0o644, 0, 0, "new")
		c := &dirCopy{t: tree, src: dir, from: pathOf("d"), to: pathOf("copy"), o: &Transfer{}}
		for _, name := range []string{"f", "sub"} {
			listed := fs.Dirent{Name: name, Attr: w.at("d/" + name).Attr}
			listed.Attr.Ino += 1 << 20 // no such inode exists
			w.ok(c.add(w.Context(), listed))
		}
		if w.at("copy/f").Attr.Size != 3 || w.at("copy/sub/f").Attr.Size != 3 {
			w.Error("a file is missing")
		}
	})
}

func TestCopy_TakesWhatHasReplacedItsSource(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.file("f", 0o644, 0, 0, "old")
		w.file("next", 0o644, 0, 0, "newer")
		tree := &Tree{FS: w.writer}
		replace := sync.OnceFunc(func() { must.Get(tree.Move(w.Context(), pathOf("next"), pathOf("f"), Transfer{})) })
		must.Get(tree.Copy(w.Context(), pathOf("f"), pathOf("copy"), Transfer{Source: func(*fs.Attr) error { replace(); return nil }}))
		if got := w.at("copy").Attr; got.Size == 0 { // either Version is right
			w.Errorf("the copy is %+v", got)
		}
	})
}

func TestCopy_DoesNotSkipAnEntryWithTheNameOfTheSnapshots(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		must.Get(w.writer.Mknod(w.Context(), vfs.Caller{}, w.dir("d", 0o755, 0, 0), fs.SnapshotDir, fs.TypeRegular, 0o644, 0))
		_, err := (&Tree{FS: w.writer}).Copy(w.Context(), pathOf("d"), pathOf("copy"), Transfer{})
		if err == nil || w.at("copy").Attr.Ino != 0 {
			w.Errorf("a copy that lacks the entry is left: %v", err)
		}
	})
}
