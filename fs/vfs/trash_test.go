package vfs

import (
	"bytes"
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// switchTrashOff lets the mount drop the data of files that are deleted before their flush.
func (m *mount) switchTrashOff() {
	m.t.Helper()
	if err := m.Setxattr(ctxT(m.t), fs.RootIno, fs.XattrTrash, []byte(fs.TrashOff), 0); err != nil {
		m.t.Fatal(err)
	}
}

// readDeleted returns the content of a file in the trash of a directory.
func (m *mount) readDeleted(dir fs.Ino, name string) []byte {
	m.t.Helper()
	ctx, trash := ctxT(m.t), dir.In(fs.Trash)
	a, err := ReadPast(ctx, m.FS, trash, func(ctx context.Context, r fs.Reader) (fs.Attr, error) { return r.Lookup(ctx, trash, name) })
	if err != nil {
		m.t.Fatal(err)
	}
	r, err := m.OpenReaderOf(a)
	if err != nil {
		m.t.Fatal(err)
	}
	defer r.Release()
	data := make([]byte, a.Size)
	if _, err := r.Read(ctx, data, 0); err != nil {
		m.t.Fatal(err)
	}
	return data
}

func TestTrash_HasAFileThatWasDeletedBeforeItsFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000})
		a, b := w.leased(t, Config{}), w.leased(t, Config{})
		for n, reader := range []*mount{a, b, a, b} {
			h, want := a.create("f"), pattern(n, 100_000)
			h.mustWrite(t, want, 0)
			if n < 2 { // otherwise the kernel's RELEASE comes after the unlink
				h.Release()
			}
			if err := a.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
				t.Fatal(err)
			}
			h.Release()
			if got := reader.readDeleted(fs.RootIno, "f"); !bytes.Equal(got, want) {
				t.Errorf("round %d: %s", n, diff(got, want))
			}
		}
		w.audit(t)
	})
}

func TestTrash_NeedsNoDataThatIsWrittenAfterTheUnlink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{Trash: true}).leased(t, Config{})
		h := m.create("f")
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, pattern(1, 10_000), 0)
		if h.Release(); m.writer.MemoryInUse() != 0 || m.sw.count("stage") != 0 {
			t.Fatal("the data is kept, or flushed")
		}
	})
}

func TestRemoveTree_RevokesTheLeasesOfOtherMounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000, ReapDelay: time.Hour})
		a, b, ctx, user := w.leased(t, Config{}), w.leased(t, Config{}), ctxT(t), Caller{UID: 7}
		home, err := b.Mkdir(ctx, user, fs.RootIno, "home", 0o755)
		must.Succeed(t, err)
		top, err := b.Mkdir(ctx, user, home.Ino, "top", 0o755)
		must.Succeed(t, err)
		dir, err := b.Mkdir(ctx, user, top.Ino, "dir", 0o755)
		must.Succeed(t, err)
		_, open, err := b.Create(ctx, user, dir.Ino, "open", 0o644, rw)
		must.Succeed(t, err)
		defer open.Release()
		linked, h, err := b.Create(ctx, user, dir.Ino, "linked", 0o644, rw)
		must.Succeed(t, err)
		h.Release()
		_, err = b.Link(ctx, linked.Ino, fs.RootIno, "outside")
		must.Succeed(t, err)
		_, err = a.Lookup(ctx, fs.RootIno, "home")
		must.Succeed(t, err)

		_, err = b.Setattr(ctx, dir.Ino, fs.Setattr{Set: fs.SetMode, Mode: 0o555}) // only in the journal of b
		must.Succeed(t, err)
		mustBeErr(t, a.RemoveTree(ctx, nil, home.Ino, "top", fs.Remover{UID: 7}), fs.ErrAccess)
		open.mustWrite(t, []byte("unflushed"), 0)
		must.Succeed(t, a.RemoveTree(ctx, nil, home.Ino, "top", fs.Remover{Root: true}))
		for _, m := range []*mount{a, b} {
			_, err = m.Lookup(ctx, home.Ino, "top")
			mustBeErr(t, err, fs.ErrNotExist)
		}
		must.Succeed(t, w.meta.Failover())
		must.Happen(t, waitMax, "the tree is taken apart", func() (done bool) {
			w.meta.View(func(v state.View) {
				left, err := v.Removals(1)
				done = err == nil && len(left) == 0
			})
			return done
		})
		if _, err := b.Lookup(ctx, dir.Ino, "open"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the other mount finds a name in the tree: %v", err)
		}
		if attr, err := b.Getattr(ctx, linked.Ino); err != nil || attr.Nlink != 1 {
			t.Errorf("the file with a name outside: %+v, %v", attr, err)
		}
		b.open("outside", syscall.O_RDONLY)
		open.mustBe(t, []byte("unflushed"))
		if got := a.readDeleted(dir.Ino, "open"); string(got) != "unflushed" {
			t.Errorf("the trash has %q", got)
		}
		w.audit(t)
	})
}

// A chmod waits in memory while the file has unflushed data, and stays there if that data goes.
func TestTrash_HasTheLastModeOfAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000})
		m, ctx, trash := w.leased(t, Config{}), ctxT(t), fs.RootIno.In(fs.Trash)
		h := m.create("f")
		h.mustWrite(t, []byte("secret"), 0)
		h.mustFlush(t)
		h.mustWrite(t, []byte("more"), 6)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 6})
		h.Release()
		if err := m.Unlink(ctx, fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		a, err := ReadPast(ctx, m.FS, trash, func(ctx context.Context, r fs.Reader) (fs.Attr, error) { return r.Lookup(ctx, trash, "f") })
		if err != nil || a.Mode != 0o600 || a.Size != 6 {
			t.Errorf("the trash has the mode %o and %d bytes, want 600 and 6: %v", a.Mode, a.Size, err)
		}
	})
}

func TestTrash_ItsUnflushedDataDoesNotKeepAFileOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000, ReapDelay: time.Hour}).leased(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.Release()
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		_, _, _, err := m.Open(ctxT(t), h.Ino(), syscall.O_RDWR|OpenIfUsed)
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

func TestTrash_ThatIsSwitchedOnGetsNoFileWithoutItsData(t *testing.T) {
	for name, switchOn := range map[string]func(a, b *mount, top fs.Ino) error{
		"by the same mount": func(a, _ *mount, top fs.Ino) error { return a.Removexattr(ctxT(a.t), top, fs.XattrTrash) },
		"by another mount":  func(_, b *mount, top fs.Ino) error { return b.Removexattr(ctxT(b.t), top, fs.XattrTrash) },
		"by a move":         func(_, b *mount, top fs.Ino) error { return b.Rename(ctxT(b.t), top, "mid", fs.RootIno, "mid", 0) },
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000})
			a, b, ctx := w.leased(t, Config{}), w.leased(t, Config{}), ctxT(t)
			top := a.mkdir(fs.RootIno, "top")
			dir := a.mkdir(a.mkdir(top, "mid"), "dir")
			must.Succeed(t, a.Setxattr(ctx, top, fs.XattrTrash, []byte(fs.TrashOff), 0), a.Sync(ctx))
			h := a.create("f")
			must.Succeed(t, a.Rename(ctx, fs.RootIno, "f", dir, "f", 0))
			h.mustWrite(t, []byte("data"), 0)
			h.Release()
			if must.Succeed(t, a.Unlink(ctx, dir, "f")); a.writer.MemoryInUse() != 0 {
				t.Fatal("the data is kept, although the trash is off")
			}
			must.Succeed(t, switchOn(a, b, top), b.Sync(ctx), a.Sync(ctx))
			trash := dir.In(fs.Trash)
			lookup := func(ctx context.Context, r fs.Reader) (fs.Attr, error) { return r.Lookup(ctx, trash, "f") }
			_, err := ReadPast(ctx, b.FS, trash, lookup)
			mustBeErr(t, err, fs.ErrNotExist)
		})
	}
}
