package vfs

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func setattr(t testing.TB, m *mount, ino fs.Ino, s fs.Setattr) fs.Attr {
	t.Helper()
	a, err := m.Setattr(ctxT(t), ino, s)
	if err != nil {
		t.Fatalf("setattr %+v: %v", s, err)
	}
	return a
}

func (m *mount) attr(ino fs.Ino) fs.Attr {
	m.t.Helper()
	a, err := m.Getattr(ctxT(m.t), ino)
	if err != nil {
		m.t.Fatalf("getattr: %v", err)
	}
	return a
}

func mtime(at fs.Time) fs.Setattr { return fs.Setattr{Set: fs.SetMtime, Mtime: at} }

// tar and cp -p do this to each file, in this order.
func TestExtractedFile_CostsOneTransactionForItsDataAndTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		warm(t, m)
		for _, c := range []struct {
			name    string
			behind  []fs.Setattr // between write and close
			commits int
		}{
			{"plain", nil, 1},
			{"utimes", []fs.Setattr{mtime(42)}, 1},
			{"utimes chown", []fs.Setattr{mtime(42), {Set: fs.SetUID | fs.SetGID, UID: 1, GID: 2}}, 1},
			{"chmod", []fs.Setattr{{Set: fs.SetMode, Mode: 0o600}}, 1},
			{"utimes chown chmod", []fs.Setattr{mtime(42), {Set: fs.SetUID, UID: 1}, {Set: fs.SetMode, Mode: 0o600}}, 1},
		} {
			before := m.sw.count("commit")
			h := m.create(c.name)
			h.mustWrite(t, []byte("data"), 0)
			for _, s := range c.behind {
				setattr(t, m, h.Ino(), s)
			}
			if err := h.Flush(ctxT(t)); err != nil {
				t.Fatal(err)
			}
			h.mustFlush(t)
			if n := m.sw.count("commit") - before; n != c.commits {
				t.Errorf("%s: %d transactions, want %d", c.name, n, c.commits)
			}
			if a := w.mount(t, Config{}).attr(h.Ino()); len(c.behind) > 0 && c.behind[0].Set == fs.SetMtime && a.Mtime != 42 {
				t.Errorf("%s: mtime is %d", c.name, a.Mtime)
			}
		}
	})
}

func TestModeOfUnflushedFile_IsSeenByOthersAtTheirNextCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{}), w.mount(t, Config{})
		h := m.createKnown("f")
		h.mustWrite(t, []byte("data"), 0)
		setattr(t, m, h.Ino(), mtime(42))
		a := setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode | fs.SetUID, Mode: 0o4700, UID: 7})
		b := other.attr(h.Ino())
		if a.Version, a.Used = b.Version, b.Used; b != a || a.Mode != 0o4700 || a.UID != 7 || a.Mtime != 42 || a.Size != 4 {
			t.Fatalf("answered\n%+v, the other mount sees\n%+v", a, b)
		}
	})
}

func TestTimesOfUnflushedFile_AreFlushedByAgeAlsoWithoutData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{FlushAge: time.Second})
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("data"), 0)
		g := m.block("commit")
		m.writer.StartFlush()
		<-g.reached
		setattr(t, m, h.Ino(), mtime(42)) // while all data is being flushed
		close(g.open)
		synctest.Wait()
		if a := m.attr(h.Ino()); a.Mtime != 42 || m.writer.MemoryInUse() > 0 {
			t.Fatalf("mtime is %d, %d bytes are unflushed", a.Mtime, m.writer.MemoryInUse())
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if h.n.IsUnflushed() || m.attr(h.Ino()).Mtime != 42 {
			t.Fatalf("after 2 s unflushed is %v, mtime %d", h.n.IsUnflushed(), m.attr(h.Ino()).Mtime)
		}
		h.Release()
		if err := m.Close(ctxT(t)); err != nil {
			t.Fatal(err)
		}
	})
}

func TestWriteBehindUtimes_SetsMtimeAndLeavesAtime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		now := time.Unix(1000, 0)
		m := w.mount(t, Config{Now: func() time.Time { return now }})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: times, Atime: 41, Mtime: 42})
		now = time.Unix(2000, 0)
		h.mustWrite(t, []byte("more"), 2)
		check := func(a fs.Attr) {
			t.Helper()
			if a.Atime != 41 || a.Mtime != fs.TimeOf(now) || a.Ctime != fs.TimeOf(now) {
				t.Fatalf("%+v", a)
			}
		}
		check(m.attr(h.Ino()))
		setattr(t, m, h.Ino(), mtime(43))
		now = time.Unix(3000, 0)
		truncate(t, m, h, 3)
		check(m.attr(h.Ino()))
		h.mustFlush(t)
		check(w.mount(t, Config{}).attr(h.Ino()))
	})
}

// An mtime that says "up to date" must not be committed without its data.
func TestTimesBehindLostData_AreLostWithIt(t *testing.T) {
	for name, lose := range map[string]func(w *world, m *mount) error{
		"refusal": func(_ *world, m *mount) error { m.sw.set("stage", errFinal); return errFinal },
		"fenced":  func(w *world, m *mount) error { expire(t, w, m); return fs.ErrFenced },
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{WriteThrough: true})
			h := m.create("f")
			h.mustWrite(t, pattern(1, 100_000), 0)
			setattr(t, m, h.Ino(), mtime(42))
			want := lose(w, m)
			mustBeErr(t, h.Fsync(ctxT(t), false), want)
			if a := m.attr(h.Ino()); a.Mtime == 42 || a.Size != 0 {
				t.Fatalf("mtime %d, size %d", a.Mtime, a.Size)
			}
		})
	}
}

func TestModeBehindLostData_IsSetNevertheless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{WriteThrough: true})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		m.sw.set("stage", errFinal)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		if a := w.mount(t, Config{WriteThrough: true}).attr(h.Ino()); a.Mode != 0o600 || a.Size != 0 {
			t.Fatalf("mode %o, size %d", a.Mode, a.Size)
		}
		mustBeErr(t, h.Fsync(ctxT(t), false), errFinal)
	})
}

func TestTimesLostAlone_AreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		g := m.block("commit")
		m.writer.StartFlush()
		<-g.reached
		setattr(t, m, h.Ino(), mtime(42))
		close(g.open)
		must.Happen(t, waitMax, "the data is committed", func() bool { return m.writer.MemoryInUse() == 0 })
		expire(t, w, m)
		must.Happen(t, waitMax, "the loss is noticed", func() bool { return !h.n.IsUnflushed() })
		mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
	})
}

// What this mount shows of an unflushed file is what the state machine makes of it in the end.
func TestView_IsWhatTheFlushMakesOfIt(t *testing.T) {
	checkInFakeTime(t, func(t testing.TB, rt *rapid.T) {
		w := newWorld(t, memleader.Config{})
		clock := int64(1000)
		m := w.start(t, Config{BlobSize: 1000, InlineMax: 100, Now: func() time.Time { clock++; return time.Unix(clock, 0) }})
		defer func() {
			if err := m.Close(ctxT(t)); err != nil {
				rt.Error(err)
			}
		}()
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o6777, rw)
		if err != nil {
			rt.Fatal(err)
		}
		defer h.Release()
		shown := m.attr(h.Ino())
		set := func(rt *rapid.T, which ...fs.SetMask) {
			s := fs.Setattr{Set: rapid.SampledFrom(which).Draw(rt, "set"), Mode: rapid.Uint32Range(0, 0o7777).Draw(rt, "mode"),
				UID: 1, GID: 2, Size: rapid.Uint64Range(0, 3000).Draw(rt, "size"),
				Atime: fs.Time(rapid.Int64().Draw(rt, "atime")), Mtime: fs.Time(rapid.Int64().Draw(rt, "mtime")),
				KillPriv: rapid.Bool().Draw(rt, "kill")}
			setattr(t, m, h.Ino(), s)
			shown = m.attr(h.Ino())
		}
		rt.Repeat(map[string]func(*rapid.T){
			"write": func(rt *rapid.T) {
				write := h.Write
				if rapid.Bool().Draw(rt, "kill") {
					write = h.WriteKillPriv
				}
				p := pattern(1, rapid.IntRange(1, 1500).Draw(rt, "len"))
				if _, err := write(ctxT(t), p, rapid.Uint64Range(0, 2000).Draw(rt, "off")); err != nil {
					rt.Fatal(err)
				}
				shown = m.attr(h.Ino())
			},
			"utimes":   func(rt *rapid.T) { set(rt, fs.SetAtime, fs.SetMtime, times) },
			"chmod":    func(rt *rapid.T) { set(rt, fs.SetMode, fs.SetMode|fs.SetMtime) },
			"chown":    func(rt *rapid.T) { set(rt, 0, fs.SetUID, fs.SetGID, fs.SetUID|fs.SetMode) },
			"truncate": func(rt *rapid.T) { set(rt, fs.SetSize, fs.SetSize|fs.SetMtime, fs.SetSize|fs.SetMode) },
			"read": func(rt *rapid.T) {
				if _, err := h.Read(ctxT(t), make([]byte, 1), 0); err != nil {
					rt.Fatal(err)
				}
				shown = m.attr(h.Ino())
			},
			"tell":   func(*rapid.T) { m.sendAtimes(ctxT(t)) },
			"launch": func(*rapid.T) { m.writer.StartFlush() },
			"flush":  func(*rapid.T) { h.mustFlush(t) },
			"": func(rt *rapid.T) {
				compareAttrs(rt, "later it shows", m.attr(h.Ino()), shown)
			},
		})
		h.mustFlush(t)
		m.sendAtimes(ctxT(t))
		var decided fs.Attr
		decided, err = w.meta.Mount(nil).Getattr(ctxT(t), h.Ino())
		if err != nil {
			rt.Fatal(err)
		}
		compareAttrs(rt, "the flush made", decided, shown)
	})
}

// compareAttrs ignores what a flush may change: the Version, and Used, which is an estimate until
// then.
func compareAttrs(rt *rapid.T, what string, got, want fs.Attr) {
	got.Version, got.Used = want.Version, want.Used
	if got != want {
		rt.Fatalf("%s\n%+v, but before it showed\n%+v", what, got, want)
	}
}

// Neither write nor Setattr needs the attributes, so the mount may still have those from the open.
func TestSetattr_OfAnUnflushedFileReturnsWhatAnotherMountHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		h := m.createKnown("f")
		other.open("f", rw).mustWrite(t, pattern(1, 100), 0)
		setattr(t, other, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		h.mustWrite(t, []byte("x"), 0)
		a, err := m.Setattr(ctxT(t), h.Ino(), mtime(42))
		if err != nil || a.Size != 100 || a.Mode != 0o600 {
			t.Errorf("size %d, mode %o: %v", a.Size, a.Mode, err)
		}
	})
}

func TestModeBehindLostData_DoesNotUndoALaterMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.createKnown("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o666})
		g := m.block("flush.prepare.before")
		m.writer.StartFlush()
		<-g.reached
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		m.sw.set("stage", errFinal)
		close(g.open)
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		if err := m.Sync(ctxT(t)); err != nil || m.attr(h.Ino()).Mode != 0o600 {
			t.Errorf("mode %o, %v", m.attr(h.Ino()).Mode, err)
		}
	})
}

func TestModeBehindLostData_DoesNotReplaceAModeThatWaitsForAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.createKnown("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o666})
		g := m.block("flush.prepare.before")
		m.writer.StartFlush()
		<-g.reached
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		m.sw.set("stage", errFinal)
		close(g.open)
		synctest.Wait() // the data is lost before another flush begins
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		if mode := m.attr(h.Ino()).Mode; mode != 0o600 {
			t.Errorf("mode %o", mode)
		}
	})
}

func TestRefusedMode_IsNotSentForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		whole := w.leased(t, Config{})
		sub := whole.mkdir(fs.RootIno, "sub")
		dir := whole.mkdir(sub, "d")
		if err := whole.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		m := w.mount(t, Config{Mount: fs.Mount{Subtree: "/sub"}})
		_, h, err := m.Create(ctxT(t), Caller{}, dir, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		h.mustFlush(t)
		if err := errors.Join(whole.Rename(ctxT(t), sub, "d", fs.RootIno, "d", 0), whole.Sync(ctxT(t))); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("data"), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrAccess) // the data
		mustBeErr(t, m.Sync(ctxT(t)), fs.ErrAccess) // the mode alone
		if err := m.Sync(ctxT(t)); err != nil {
			t.Error(err)
		}
	})
}

// lastSetattr records the actor of the last Setattr that a mount has sent.
type lastSetattr struct {
	fs.Meta
	set fs.Setattr
	by  fs.Actor
}

func (l *lastSetattr) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	for i, op := range tx.Ops {
		if set, ok := op.(*fs.Setattr); ok {
			l.set, l.by = *set, tx.Actors.Of(i)
		}
	}
	return l.Meta.Commit(ctx, tx)
}

func TestGroupBehindLostData_NamesNoUserIfItJoinsTheChangeOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, last := newWorld(t, memleader.Config{}), &lastSetattr{}
		w.wrap = func(m fs.Meta) fs.Meta { last.Meta = m; return last }
		m := w.leased(t, Config{})
		h := m.createKnown("f")
		setAs := func(uid uint32, s fs.Setattr) {
			must.Get(m.Setattr(WithActor(ctxT(t), fs.Actor{Known: true, UID: uid}), h.Ino(), s))
		}
		h.mustWrite(t, pattern(1, 100_000), 0)
		setAs(1, fs.Setattr{Set: fs.SetGID, GID: 7})
		g := m.block("flush.prepare.before")
		m.writer.StartFlush()
		<-g.reached
		setAs(2, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		m.sw.set("stage", errFinal)
		close(g.open)
		synctest.Wait() // the data is lost before another flush begins
		mustBeErr(t, m.Sync(ctxT(t)), errFinal)
		if last.set.Mode != 0o600 || last.set.GID != 7 || last.by.Known {
			t.Errorf("the mount has sent %+v for %+v", last.set, last.by)
		}
	})
}
