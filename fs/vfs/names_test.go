package vfs

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestCreate_OpensWhatIsThereUnlessExclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("old"), 0)
		a, h2, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o600, rw)
		if err != nil || a.Ino != h.Ino() || a.Size != 3 {
			t.Fatal(a, err)
		}
		defer h2.Release()
		_, _, err = m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o600, rw|syscall.O_EXCL)
		mustBeErr(t, err, fs.ErrExist)
		a, h3, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o600, rw|syscall.O_TRUNC)
		if err != nil || a.Size != 0 {
			t.Fatal(a, err)
		}
		defer h3.Release()
		h.mustBe(t, nil)
		if _, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755); err != nil {
			t.Fatal(err)
		}
		_, _, err = m.Create(ctxT(t), Caller{}, fs.RootIno, "d", 0o600, rw)
		mustBeErr(t, err, fs.ErrIsDir)
	})
}

// racingPin removes an inode before it can be pinned.
type racingPin struct {
	fs.Meta
	before     func()
	unattached bool
}

func (r *racingPin) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	if r.unattached {
		return nil, fs.ErrUnavailable
	}
	return r.Meta.Attach(ctx, s, held)
}

func (r *racingPin) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	if before := r.before; before != nil {
		r.before = nil
		before()
	}
	return r.Meta.Pin(ctx, s, ino)
}

func TestCreate_OfAFileThatIsRemovedBeforeItIsPinnedMakesItAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		other := w.mount(t, Config{WriteThrough: true})
		race := &racingPin{}
		w.wrap = func(m fs.Meta) fs.Meta { race.Meta = m; return race }
		race.unattached = true // without leases, so that opening pins; Attach would also pin the file
		m := w.mount(t, Config{})
		old, err := other.Mknod(ctxT(t), Caller{}, fs.RootIno, "f", fs.TypeRegular, 0o644, 0)
		if err != nil {
			t.Fatal(err)
		}
		race.before = func() {
			if err := other.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
				t.Error(err)
			}
		}
		h := m.create("f")
		if a, err := m.Lookup(ctxT(t), fs.RootIno, "f"); err != nil || a.Ino != h.Ino() || a.Ino == old.Ino {
			t.Fatal(a, err)
		}
	})
}

func TestNamesAndAttributes_GoThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		ctx := ctxT(t)
		d, err := m.Mkdir(ctx, Caller{UID: 3, GID: 4}, fs.RootIno, "d", 0o750)
		if err != nil || d.UID != 3 || d.GID != 4 || d.Mode != 0o750 || !d.IsDir() {
			t.Fatal(d, err)
		}
		l, err := m.Symlink(ctx, Caller{}, d.Ino, "l", "target")
		if err != nil || l.Type != fs.TypeSymlink {
			t.Fatal(l, err)
		}
		if s, err := m.Readlink(ctx, l.Ino); err != nil || s != "target" {
			t.Fatal(s, err)
		}
		if a, err := m.Link(ctx, l.Ino, fs.RootIno, "l2"); err != nil || a.Nlink != 2 {
			t.Fatal(a, err)
		}
		mustBeErr(t, m.Rmdir(ctx, fs.RootIno, "d"), fs.ErrNotEmpty)
		if err := m.Rename(ctx, d.Ino, "l", fs.RootIno, "l3", fs.RenameNoReplace); err != nil {
			t.Fatal(err)
		}
		if err := m.Rmdir(ctx, fs.RootIno, "d"); err != nil {
			t.Fatal(err)
		}
		if err := m.Setxattr(ctx, l.Ino, "user.a", []byte("v"), fs.XattrCreate); err != nil {
			t.Fatal(err)
		}
		mustBeErr(t, m.Setxattr(ctx, l.Ino, "user.a", nil, fs.XattrCreate), fs.ErrExist)
		if v, err := m.Getxattr(ctx, l.Ino, "user.a"); err != nil || string(v) != "v" {
			t.Fatal(v, err)
		}
		if names, err := m.Listxattr(ctx, l.Ino); err != nil || len(names) != 1 {
			t.Fatal(names, err)
		}
		if err := m.Removexattr(ctx, l.Ino, "user.a"); err != nil {
			t.Fatal(err)
		}
		_, err = m.Getxattr(ctx, l.Ino, "user.a")
		mustBeErr(t, err, fs.ErrNoXattr)
		if s, err := m.Statfs(ctx, fs.RootIno); err != nil || s.Inodes != 2 {
			t.Fatal(s, err)
		}
		_, err = m.OpenDir(ctx, l.Ino)
		mustBeErr(t, err, fs.ErrNotDir)
		_, _, _, err = m.FS.Open(ctx, fs.RootIno, rw)
		mustBeErr(t, err, fs.ErrIsDir)
	})
}

func TestRenameOverAnOpenFile_KeepsItReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		old := m.create("f")
		old.mustWrite(t, pattern(1, 10_000), 0)
		m.create("g")
		if err := m.Rename(ctxT(t), fs.RootIno, "g", fs.RootIno, "f", 0); err != nil {
			t.Fatal(err)
		}
		old.mustBe(t, pattern(1, 10_000))
		old.mustFlush(t)
		old.mustBe(t, pattern(1, 10_000))
	})
}

func TestUnlinkedUnopenedDirtyFile_IsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.switchTrashOff()
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, pattern(1, 10_000), 0)
		h.Release()
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		if m.writer.MemoryInUse() != 0 || m.sw.count("stage") != 0 {
			t.Fatal("data that nobody can reach is kept, or flushed")
		}
	})
}

// If both names are hard links to the same file, rename(2) does nothing. The kernel usually sees this
// itself, but not if another mount has only just created the second name.
func TestRenameBetweenTwoNamesOfAFile_LeavesBoth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		f := m.create("f").Ino()
		if _, err := m.Link(ctxT(t), f, fs.RootIno, "g"); err != nil {
			t.Fatal(err)
		}
		for _, flags := range []fs.RenameFlags{0, fs.RenameExchange} {
			if err := m.Rename(ctxT(t), fs.RootIno, "f", fs.RootIno, "g", flags); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"f", "g"} {
				if a, err := m.Lookup(ctxT(t), fs.RootIno, name); err != nil || a.Ino != f || a.Nlink != 2 {
					t.Errorf("flags %d: %s is inode %d with %d links, %v; want %d with 2", flags, name, a.Ino, a.Nlink, err, f)
				}
			}
		}
		// A rename to a new name removes the old one.
		if err := m.Rename(ctxT(t), fs.RootIno, "f", fs.RootIno, "h", 0); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Lookup(ctxT(t), fs.RootIno, "f"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("f was renamed, but is there: %v", err)
		}
	})
}

func TestNameOf_FindsWhatWasMovedToALargeDirectoryInTwoCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		mkdir := func(parent fs.Ino, name string) fs.Ino {
			a, err := m.Mkdir(ctxT(t), Caller{}, parent, name, 0o755)
			if err != nil {
				t.Fatal(err)
			}
			return a.Ino
		}
		large, moved := mkdir(fs.RootIno, "large"), mkdir(fs.RootIno, "before")
		var middle fs.Ino
		for i := range 3 * listMax {
			if ino := mkdir(large, fmt.Sprint(i)); i == 3*listMax/2 {
				middle = ino
			}
		}
		if err := m.Rename(ctxT(t), fs.RootIno, "before", large, "after", 0); err != nil {
			t.Fatal(err)
		}
		calls := m.sw.count("readdir")
		if name, err := m.NameOf(ctxT(t), large, moved); name != "after" || err != nil || m.sw.count("readdir") != calls+2 {
			t.Errorf("%q, %v, after %d calls", name, err, m.sw.count("readdir")-calls)
		}
		if name, err := m.NameOf(ctxT(t), large, middle); name != fmt.Sprint(3*listMax/2) || err != nil {
			t.Errorf("in the middle: %q, %v", name, err)
		}
		_, err := m.NameOf(ctxT(t), fs.RootIno, moved)
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

// overtakenLookup calls meanwhile before it delivers the reply to a lookup.
type overtakenLookup struct {
	fs.Meta
	meanwhile func()
}

func (l *overtakenLookup) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	a, err := l.Meta.Lookup(wantNoLease(ctx), dir, name)
	if l.meanwhile != nil {
		l.meanwhile()
	}
	return a, err
}

func TestLookup_ShowsAChangeThatOvertakesItsReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, line := newWorld(t, memleader.Config{}), new(overtakenLookup)
		owner := w.leased(t, Config{})
		dir, file := owner.mkdir(fs.RootIno, "d"), owner.stored("f", nil).Ino()
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m, ctx := w.mount(t, Config{WriteThrough: true}), ctxT(t)

		line.meanwhile = func() {
			setattr(t, m, dir, mtime(5))
			owner.attr(dir)
			setattr(t, owner, dir, fs.Setattr{Set: fs.SetMode, Mode: 0o700}) // revokes the lease
		}
		if a := must.Get(m.Lookup(ctx, fs.RootIno, "d")); a.Mtime != 5 {
			t.Errorf("the mtime is %d", a.Mtime)
		}

		_, h, _, err := m.Open(ctx, file, rw)
		must.Succeed(t, err)
		h.mustWrite(t, []byte("data"), 0)
		h.Release()
		line.meanwhile = func() {
			must.Succeed(t, m.Sync(ctx))
			setattr(t, owner, file, mtime(5))
		}
		if a := must.Get(m.Lookup(ctx, fs.RootIno, "f")); a.Size != 4 {
			t.Errorf("the size is %d", a.Size)
		}
	})
}

func TestExchange_IsRefusedIfEitherFileHasLostData(t *testing.T) {
	for _, names := range [][2]string{{"lost", "f"}, {"f", "lost"}} {
		race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
			m.stored("f", []byte("old"))
			m.loseAWrite("lost")
			mustBeErr(t, m.Rename(ctxT(t), fs.RootIno, names[0], fs.RootIno, names[1], fs.RenameExchange), errFinal)
			other.open("f", 0).mustBe(t, []byte("old"))
		})
	}
}

func TestRenameWhiteout_LeavesADeviceAndReturnsTheMovedFile(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		ino, op := m.stored("f", nil).Ino(), fs.Rename{Parent: fs.RootIno, Name: "f", NewParent: fs.RootIno, NewName: "g"}
		if r := must.Get(m.RenameWhiteout(ctxT(t), Caller{}, op)); r.Attr.Ino != ino {
			t.Errorf("the result is %+v", r.Attr)
		}
		if a := other.entryOf("f").Attr; a.Type != fs.TypeChar || a.Rdev != 0 {
			t.Errorf("the whiteout is %+v", a)
		}
	})
}

func TestMknod_KeepsTheDeviceNumber(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		must.Get(m.Mknod(ctxT(t), Caller{}, fs.RootIno, "null", fs.TypeChar, 0o666, 0x103))
		a := other.entryOf("null").Attr
		if a.Rdev != 0x103 {
			t.Errorf("the device is %+v", a)
		}
		_, _, _, err := other.Open(ctxT(t), a.Ino, rw)
		mustBeErr(t, err, fs.ErrInvalid)
		mustBeErr(t, errOf(other.OpenReaderOf(a)), fs.ErrInvalid)
	})
}

func TestLink_DoesNotNameAFileWhoseDataIsLost(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		done, ino := m.createStoring("new"), m.now("new").Ino
		linked := underWay(func() error { return errors.Join(errOf(m.Link(ctxT(t), ino, fs.RootIno, "f")), m.Sync(ctxT(t))) })
		done(errFinal)
		mustBeErr(t, <-linked, errFinal)
		other.mustFind(fs.RootIno, "f", 0)
	})
}

func TestCreate_OfAnExistingFileKeepsTheAppendFlag(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("f", []byte("a"))
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o644, rw|syscall.O_APPEND)
		must.Succeed(t, err)
		defer h.Release()
		h.mustWrite(t, []byte("b"), 0)
		h.mustBe(t, []byte("ab"))
	})
}

func TestRemoveTree_HasThePermissionsOfItsCaller(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		ctx := ctxT(t)
		setattr(t, m, fs.RootIno, fs.Setattr{Set: fs.SetMode, Mode: 0o777})
		m.mustMake(must.Get(m.Mkdir(ctx, Caller{}, fs.RootIno, "d", 0o700)).Ino, "f", fs.TypeRegular)
		must.Succeed(t, m.Sync(ctx))
		if m.RemoveTree(ctx, nil, fs.RootIno, "d", fs.Remover{UID: 7}) == nil {
			t.Error("a user has removed the private directory of another")
		}
	})
}
