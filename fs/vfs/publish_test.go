package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/tier"
)

// nameless creates a file without a name that has unflushed data.
func (m *mount) nameless(data []byte) *Handle {
	m.t.Helper()
	_, h, err := m.Tmpfile(ctxT(m.t), Caller{}, fs.RootIno, 0o644, rw)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(h.Release)
	h.mustWrite(m.t, data, 0)
	return h
}

// now returns a guard for the present state of a name's inode.
func (m *mount) now(name string) Guard {
	m.t.Helper()
	a, err := m.Lookup(ctxT(m.t), fs.RootIno, name)
	if err != nil {
		m.t.Fatal(err)
	}
	return Guard{Ino: a.Ino, Version: a.Version}
}

func TestLinkNew_NamesAllOfTheContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		data := pattern(1, 3<<20)
		h := m.nameless(data)
		a, err := h.LinkNew(ctxT(t), fs.RootIno, "f")
		if err != nil {
			t.Fatal(err)
		}
		if a.Nlink != 1 || a.Size != uint64(len(data)) || a.Version != other.now("f").Version {
			t.Errorf("got %+v", a)
		}
		other.open("f", 0).mustBe(t, data)
		if _, err := m.nameless(nil).LinkNew(ctxT(t), fs.RootIno, "f"); !errors.Is(err, fs.ErrExist) {
			t.Errorf("a taken name: %v", err)
		}
		_, err = m.nameless(nil).LinkNew(ctxT(t), 99, "g")
		if !errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrStale) {
			t.Errorf("in a directory that is gone: %v", err)
		}
		w.audit(t)
	})
}

func TestLinkNew_AfterALossNamesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		h := m.nameless(pattern(1, 100))
		m.sw.set("stage", errFinal)
		h.mustWrite(t, pattern(1, 1<<20), 0)
		if err := m.Sync(ctxT(t)); !errors.Is(err, errFinal) { // so that nothing is left to flush
			t.Fatalf("sync: %v", err)
		}
		m.sw.set("stage", nil)
		_, err := h.LinkNew(ctxT(t), fs.RootIno, "f")
		mustBeErr(t, err, errFinal)

		h = m.nameless([]byte("x"))
		h.mustFlush(t)
		old := expire(t, w, m)
		if err := w.meta.Reap(); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "there is another session", func() bool { r := m.client.Session(); return r != nil && r != old })
		_, err = h.LinkNew(ctxT(t), fs.RootIno, "f")
		mustBeErr(t, err, fs.ErrStale)
		_, err = m.Lookup(ctxT(t), fs.RootIno, "f")
		mustBeErr(t, err, fs.ErrNotExist)
	})
}

func TestLinkNew_OfAFileThatIsGoneSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		h := m.nameless([]byte("x"))
		h.mustFlush(t)
		var once sync.Once
		m.sw.hook("commit", func() error {
			once.Do(func() { expire(t, w, m) })
			return w.meta.Reap()
		})
		_, err := h.LinkNew(ctxT(t), fs.RootIno, "f")
		mustBeErr(t, err, fs.ErrStale)
	})
}

func TestReplace_KeepsTheInodeAndSharesTheBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{NoAtime: true})
		old := other.create("f")
		old.mustWrite(t, pattern(1, 5<<20), 0)
		old.mustFlush(t)
		setattr(t, other, old.Ino(), fs.Setattr{Set: fs.SetMode | fs.SetUID, Mode: 0o4751, UID: 9})
		for _, size := range []int{2 << 20, 0, 10, 3 << 20} {
			data := pattern(size+2, size)
			h := m.nameless(data)
			h.mustFlush(t)
			staged := m.sw.count("stage")
			a, err := h.Replace(ctxT(t), m.now("f"))
			if err != nil {
				t.Fatal(err)
			}
			if a.Ino != old.Ino() || a.UID != 9 || a.Mode != 0o751 || a.Size != uint64(size) || a != other.attr(a.Ino) {
				t.Errorf("got %+v", a)
			}
			if m.sw.count("stage") != staged {
				t.Error("bytes have moved")
			}
			h.Release()
			old.mustBe(t, data)
			w.audit(t)
		}
	})
}

func TestReplace_WhereTheGuardDoesNotHoldChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		data := pattern(1, 100_000)
		f := other.create("f")
		f.mustWrite(t, data, 0)
		f.mustFlush(t)
		g := m.now("f")
		setattr(t, other, f.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		h := m.nameless([]byte("new"))
		_, err := h.Replace(ctxT(t), g)
		mustBeErr(t, err, fs.ErrConflict)
		_, err = h.Replace(ctxT(t), Guard{Ino: 99, Version: 1})
		mustBeErr(t, err, fs.ErrConflict)
		_, err = h.Replace(ctxT(t), Guard{Ino: h.Ino(), Version: 1})
		mustBeErr(t, err, fs.ErrInvalid)
		f.mustBe(t, data)
		mustBeErr(t, m.UnlinkIf(ctxT(t), Guards{g}, fs.RootIno, "f"), fs.ErrConflict)
		mustBeErr(t, m.RenameIf(ctxT(t), Guards{m.now("f"), g}, fs.RootIno, "f", fs.RootIno, "g", 0), fs.ErrConflict)
		if err := m.RenameIf(ctxT(t), Guards{m.now("f")}, fs.RootIno, "f", fs.RootIno, "g", 0); err != nil {
			t.Error(err)
		}
		if err := m.UnlinkIf(ctxT(t), Guards{m.now("g")}, fs.RootIno, "g"); err != nil {
			t.Error(err)
		}
	})
}

func TestReplace_ComesAfterWhatThisMountHasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		f := m.create("f")
		f.mustFlush(t)
		f.mustWrite(t, pattern(1, 1<<20), 0)
		h := m.nameless([]byte("new"))
		_, err := h.Replace(ctxT(t), m.now("f"))
		mustBeErr(t, err, fs.ErrConflict) // the flush has changed it
		f.mustWrite(t, pattern(2, 1<<20), 0)
		f.mustFlush(t)
		if _, err := h.Replace(ctxT(t), m.now("f")); err != nil {
			t.Fatal(err)
		}
		f.mustBe(t, []byte("new"))
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		other.open("f", 0).mustBe(t, []byte("new"))
	})
}

func TestReplace_InManyPiecesIsStillOneTransaction(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{BlobSize: 4096, InlineMax: -1})
		pieces := fs.ExtentsMax + 100
		fragmented := func(h *Handle) {
			for i := range pieces { // backwards, so that no two pieces are adjacent in a blob
				h.mustWrite(t, []byte{byte(i)}, uint64(2*(pieces-i)))
			}
			h.mustFlush(t)
		}
		f := m.create("f")
		fragmented(f)
		h := m.nameless(nil)
		fragmented(h)
		want := h.content(t)
		before := m.sw.count("commit")
		if _, err := h.Replace(ctxT(t), m.now("f")); err != nil {
			t.Fatal(err)
		}
		if n := m.sw.count("commit") - before; n != 2 { // the first one was refused
			t.Errorf("%d transactions", n)
		}
		f.mustBe(t, want)
		w.audit(t)
	})
}

func TestReplaceByMany_LeavesOneOfThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		f := m.create("f")
		f.mustFlush(t)
		g := m.now("f")
		var wg sync.WaitGroup
		var mu sync.Mutex
		var won [][]byte
		for i := range 8 {
			data := pattern(i, 200_000+i)
			h := m.nameless(data)
			wg.Go(func() {
				if _, err := h.Replace(ctxT(t), g); err == nil {
					mu.Lock()
					defer mu.Unlock()
					won = append(won, data)
				} else if !errors.Is(err, fs.ErrConflict) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if len(won) != 1 {
			t.Fatalf("%d have won", len(won))
		}
		f.mustBe(t, won[0])
		w.audit(t)
	})
}

// The result of a rename has only the new directory. A guard with an old Version would always fail.
func TestRename_ShowsTheNewVersionOfTheOldDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, memleader.Config{TimeoutMillis: 600_000}), ctxT(t)
		m := w.leased(t, Config{WriteThrough: true})
		dir := m.mkdir(fs.RootIno, "d")
		if _, err := m.Symlink(ctx, Caller{}, dir, "f", "target"); err != nil {
			t.Fatal(err)
		}
		m.names(t) // so that the cache can follow the rename
		if err := m.Rename(ctx, dir, "f", fs.RootIno, "f", 0); err != nil {
			t.Fatal(err)
		}
		if err := m.RmdirIf(ctx, Guards{{Ino: dir, Version: m.attr(dir).Version}}, fs.RootIno, "d"); err != nil {
			t.Error(err)
		}
	})
}

func TestReplaceFrom_RefusesTheFileItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{})
		h := m.stored("f", []byte("content"))
		e := m.entryOf("f")
		_, err := m.ReplaceFrom(ctxT(t), &e.Attr, e, "aside", Metadata{})
		mustBeErr(t, err, fs.ErrInvalid)
		h.mustBe(t, []byte("content"))
	})
}

func TestStage_ReportsARefusalThatNoOperationHasCaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{})
		err := m.WithStage(ctxT(t), Caller{}, fs.RootIno, func(ctx context.Context, s *Stage) error {
			return s.Commit(ctx, slices.Repeat([]fs.Op{&fs.Setattr{Ino: s.Dir(), Set: fs.SetMode}}, fs.TxOpsMax+1))
		})
		if refused, ok := errors.AsType[*RefusedOp](err); ok {
			t.Errorf("operation %d is blamed", refused.Index)
		}
		mustBeErr(t, err, fs.ErrTooLarge)
	})
}

func TestGuardedChange_IsRefusedIfAFileHasChangedOrANameIsTaken(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("a", []byte("a"))
		m.stored("b", []byte("b"))
		changed := m.stored("changed", []byte("old"))
		ctx, root, a, b, old := ctxT(t), fs.RootIno, m.entryOf("a"), m.entryOf("b"), m.entryOf("changed")
		changed.mustWrite(t, []byte("new"), 0)
		changed.mustFlush(t)
		rename := func(from Entry, to string) error {
			_, _, err := m.RenameWith(ctx, from, NewName{Parent: root, Name: to}, Metadata{})
			return err
		}
		move := func(src, record Entry) error {
			return errOf(m.MoveRange(ctx, Move{Src: src.guard(), Dst: a.guard(), Len: 1, Record: record, NewName: "moved"}))
		}
		create := &fs.Create{Parent: root, Name: "d", Ino: must.Get(m.NewIno(ctx)), Type: fs.TypeDir}
		m.mkdir(root, "empty")
		must.Succeed(t, m.Sync(ctx))
		over, stale := fs.Rename{Parent: root, Name: "a", NewParent: root, NewName: "b"}, Guards{old.guard()}
		intoOld := Move{Src: a.guard(), Dst: old.guard(), Len: 1, Record: b, NewName: "moved"}
		for name, err := range map[string]error{
			"target of a move":        errOf(m.MoveRange(ctx, intoOld)),
			"rename aside":            m.RenameAside(ctx, stale, over, "aside"),
			"rmdir":                   m.RmdirIf(ctx, stale, root, "empty"),
			"removal of a tree":       m.RemoveTree(ctx, stale, root, "empty", fs.Remover{Root: true}),
			"source of a move":        move(old, b),
			"record of a move":        move(b, old),
			"rename":                  rename(old, "new"),
			"source of a replacement": errOf(m.ReplaceFrom(ctx, &a.Attr, old, "aside", Metadata{})),
			"target of a replacement": errOf(m.ReplaceFrom(ctx, &old.Attr, a, "aside", Metadata{})),
			"xattr":                   m.ChangeXattrIf(ctx, old.guard(), Xattr{Name: "user.a"}),
			"creation":                errOf(m.Transact(ctx, Guards{old.guard()}, create)),
			"removal":                 errOf(m.Transact(ctx, Guards{old.guard()}, &fs.Unlink{Parent: root, Name: "b"})),
		} {
			if !errors.Is(err, fs.ErrConflict) {
				t.Errorf("%s: %v", name, err)
			}
		}
		mustBeErr(t, rename(a, "b"), fs.ErrExist)
		mustBeErr(t, m.RenameAside(ctx, nil, over, "changed"), fs.ErrExist)
		mustBeErr(t, m.WithStage(ctx, Caller{}, root, func(ctx context.Context, s *Stage) error {
			op := &fs.Create{Parent: s.Dir(), Name: "f", Ino: must.Get(s.NewIno(ctx)), Type: fs.TypeRegular}
			must.Succeed(t, s.Commit(ctx, []fs.Op{op}))
			return s.Publish(ctx, "f", fs.Name{Dir: root, Name: "b"})
		}), fs.ErrExist)
	})
}

func TestExchangeAndRenameAside_DoNotNameAFileWhoseDataIsLost(t *testing.T) {
	for name, rename := range map[string]func(ctx context.Context, m *mount) error{
		"exchange of the first file": func(ctx context.Context, m *mount) error {
			return m.Rename(ctx, fs.RootIno, "new", fs.RootIno, "f", fs.RenameExchange)
		},
		"exchange of the second file": func(ctx context.Context, m *mount) error {
			return m.Rename(ctx, fs.RootIno, "f", fs.RootIno, "new", fs.RenameExchange)
		},
		"aside": func(ctx context.Context, m *mount) error {
			op := fs.Rename{Parent: fs.RootIno, Name: "new", NewParent: fs.RootIno, NewName: "f"}
			return m.RenameAside(ctx, Guards{m.now("f")}, op, "aside")
		},
		"aside without guards": func(ctx context.Context, m *mount) error {
			return m.RenameAside(ctx, nil, fs.Rename{Parent: fs.RootIno, Name: "new", NewParent: fs.RootIno, NewName: "f"}, "aside")
		},
		"over all": func(ctx context.Context, m *mount) error {
			dst := Entry{Parent: fs.RootIno, Name: "f", Attr: must.Get(m.Lookup(ctx, fs.RootIno, "f"))}
			return m.RenameOverAll(ctx, nil, fs.Name{Dir: fs.RootIno, Name: "new"}, dst, fs.Remover{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
				m.stored("f", []byte("old"))
				done := m.createStoring("new")
				renamed := underWay(func() error { return errors.Join(rename(ctxT(t), m), m.Sync(ctxT(t))) })
				done(errFinal)
				mustBeErr(t, <-renamed, errFinal)
				other.open("f", 0).mustBe(t, []byte("old"))
			})
		})
	}
}

func TestStage_CommitsNothingUnderTheNextSession(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, _ *mount) {
		must.Succeed(t, m.WithStage(ctxT(t), Caller{}, fs.RootIno, func(ctx context.Context, s *Stage) error {
			replaceSession(t, w, m)
			mustBeErr(t, s.Commit(ctx, []fs.Op{&fs.Setattr{Ino: s.Dir(), Set: fs.SetMode}}), fs.ErrFenced)
			return nil
		}))
	})
}

func TestReplacement_ThatExceedsAQuotaLeavesASourceThatIsStillNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		m, ctx := limited(t, size*3/2).mount(t, Config{}).knows(), ctxT(t)
		m.stored("f", nil)
		h := m.nameless(pattern(1, size))
		mustBeErr(t, errOf(h.Replace(ctx, m.now("f"))), fs.ErrQuota)
		must.Get(h.LinkNew(ctx, fs.RootIno, "named"))
		mustBeErr(t, errOf(h.MoveInto(ctx, m.now("f"), Metadata{})), fs.ErrQuota)
		h.mustBe(t, pattern(1, size))
	})
}

func TestNewName_GetsItsDirectoriesAndItsMetadata(t *testing.T) {
	const value = " value "
	meta := Metadata{Attr: mtime(5), Xattrs: func(fs.Time) []Xattr { return []Xattr{{Name: "user.a", Value: []byte(value)}} }}
	for name, publish := range map[string]func(ctx context.Context, m *mount, to NewName) (fs.Attr, []fs.Attr, error){
		"link": func(ctx context.Context, m *mount, to NewName) (fs.Attr, []fs.Attr, error) {
			_, h, err := m.Tmpfile(ctx, to.Maker, fs.RootIno, 0o666, rw)
			must.Succeed(m.t, err)
			defer h.Release()
			return h.LinkWith(ctx, to, meta)
		},
		"rename": func(ctx context.Context, m *mount, to NewName) (fs.Attr, []fs.Attr, error) {
			must.Get(m.Mknod(ctx, to.Maker, fs.RootIno, "upload", fs.TypeRegular, 0o666, 0))
			return m.RenameWith(ctx, m.entryOf("upload"), to, meta)
		},
		"create": func(ctx context.Context, m *mount, to NewName) (fs.Attr, []fs.Attr, error) {
			return m.CreateWith(ctx, to, fs.Create{Type: fs.TypeRegular, Mode: 0o666}, meta)
		},
	} {
		t.Run(name, func(t *testing.T) {
			race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, other *mount) {
				ctx, dir := ctxT(t), m.mkdir(fs.RootIno, "top")
				to := NewName{Parent: dir, Dirs: []string{"a", "b"}, DirMode: 0o755, Maker: Caller{7, 8, 0o007}, Name: "f"}
				file, dirs, err := publish(ctx, m, to)
				must.Succeed(t, err)
				for i, name := range to.Dirs {
					a := must.Get(other.Lookup(ctx, dir, name))
					if dir = a.Ino; a.Ino != dirs[i].Ino || a.UID != 7 || a.GID != 8 || a.Mode != 0o750 {
						t.Errorf("directory %s is %+v, and is reported as inode %d", name, a, dirs[i].Ino)
					}
				}
				if a := must.Get(other.Lookup(ctx, dir, "f")); a != file || a.UID != 7 || a.Mode != 0o660 || a.Mtime != 5 {
					t.Errorf("the file is %+v, and is reported as %+v", a, file)
				}
				if got := must.Get(other.Getxattr(ctx, file.Ino, "user.a")); string(got) != value {
					t.Errorf("the xattr is %q", got)
				}
			})
		})
	}
}

func TestCreateSmall_StoresTheModeAndASingleByte(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		if a := must.Get(m.CreateSmall(ctxT(t), NewName{Parent: fs.RootIno, Name: "f"}, 0o600, []byte("x"))); a.Mode != 0o600 {
			t.Errorf("the mode is %o", a.Mode)
		}
		other.open("f", 0).mustBe(t, []byte("x"))
	})
}

func TestRenameAside_KeepsTheOldFileInItsOwnDirectory(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		old, uploads := m.stored("f", nil).Ino(), m.mkdir(fs.RootIno, "uploads")
		upload := m.mustMake(uploads, "new", fs.TypeRegular)
		op := fs.Rename{Parent: uploads, Name: "new", NewParent: fs.RootIno, NewName: "f"}
		must.Succeed(t, m.RenameAside(ctxT(t), nil, op, "aside"))
		other.mustFind(fs.RootIno, "f", upload)
		other.mustFind(fs.RootIno, "aside", old)
	})
}

func TestStage_IsPrivateAndNamesARefusedOperation(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		must.Succeed(t, m.Setxattr(ctxT(t), fs.RootIno, fs.XattrACLDefault, []byte(groupACL), 0))
		must.Succeed(t, m.WithStage(ctxT(t), Caller{}, fs.RootIno, func(ctx context.Context, s *Stage) error {
			if mode := m.attr(s.Dir()).Mode; mode != 0o700 {
				t.Errorf("the mode is %o", mode)
			}
			mustBeErr(t, errOf(m.Getxattr(ctx, s.Dir(), fs.XattrACLDefault)), fs.ErrNoXattr)
			err := s.Commit(ctx, []fs.Op{&fs.Setattr{Ino: s.Dir(), Set: fs.SetMtime}, &fs.Unlink{Parent: s.Dir(), Name: "f"}})
			if refused, ok := errors.AsType[*RefusedOp](err); !ok || refused.Index != 1 {
				t.Errorf("the error is %#v", err)
			}
			return nil
		}))
	})
}

// lastActors is a leader that remembers the actors of the last transaction.
type lastActors struct {
	fs.Meta
	actors atomic.Value
}

func (l *lastActors) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	l.actors.Store(fmt.Sprint(tx.Actors))
	return l.Meta.Commit(ctx, tx)
}

func TestStage_TellsTheLeaderWhoActs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, line := newWorld(t, memleader.Config{}), new(lastActors)
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		ctx := WithActor(ctxT(t), fs.Actor{Known: true, Account: "alice"})
		must.Succeed(t, w.mount(t, Config{}).WithStage(ctx, Caller{}, fs.RootIno, func(context.Context, *Stage) error {
			if actors := line.actors.Load().(string); !strings.Contains(actors, "alice") {
				t.Errorf("the actors are %s", actors)
			}
			return nil
		}))
	})
}
