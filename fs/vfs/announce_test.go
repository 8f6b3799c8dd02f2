package vfs

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestAnnouncedUpload_KeepsItsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w, ctx := limited(t, size), ctxT(t)
		a, b := w.mount(t, Config{}).knows(), w.mount(t, Config{}).knows()
		first := must.Get(a.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, 0))
		second := must.Get(b.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, 0))
		defer second.Release()
		must.Succeed(t, first.Announce(ctx, Upload{Length: size}))
		mustBeErr(t, second.Announce(ctx, Upload{Length: 1}), fs.ErrQuota)
		first.mustWrite(t, pattern(1, size/2), 0)
		mustBeErr(t, errOf(a.create("beside").Write(ctx, []byte("x"), 0)), fs.ErrQuota)
		must.Succeed(t, first.Fsync(ctx, false))
		first.Release()
		must.Succeed(t, second.Announce(ctx, Upload{Length: size}))
	})
}

func TestAnnouncedUpload_TakesNoRoomThatAMountHasReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w, ctx := limited(t, size), ctxT(t)
		gateway, m := w.mount(t, Config{}).knows(), w.mount(t, Config{}).knows()
		upload := must.Get(gateway.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, 0))
		defer upload.Release()
		m.create("f").mustWrite(t, pattern(1, size/4), 0)
		if err := upload.Announce(ctx, Upload{Length: size}); err != nil {
			mustBeErr(t, err, fs.ErrQuota)
		}
		must.Succeed(t, m.Sync(ctx))
		mustBeErr(t, upload.CheckRoom(ctx, size), fs.ErrQuota)
	})
}

// shortAttempts gives up an attempt to commit, and ignores its reply, as package metarpc does.
type shortAttempts struct{ fs.Meta }

func (l shortAttempts) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	ctx, cancel := context.WithTimeout(ctx, 2500*time.Millisecond)
	defer cancel()
	if result, err := l.Meta.Commit(ctx, tx); ctx.Err() == nil {
		return result, err
	}
	return nil, fs.ErrTimeout
}

func TestAnnouncedUpload_GetsTheRoomThatAMountHasNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w, ctx := limited(t, size), ctxT(t)
		w.wrap = func(line fs.Meta) fs.Meta { return shortAttempts{line} }
		gateway, m := w.mount(t, Config{}).knows(), w.mount(t, Config{}).knows()
		upload := must.Get(gateway.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, 0))
		defer upload.Release()
		m.stored("f", []byte("x"))
		must.Succeed(t, upload.Announce(ctx, Upload{Length: size - 1}))
		mustBeErr(t, m.open("f", rw).CheckRoom(ctx, 1), fs.ErrQuota)
	})
}

// beforeUploads is a leader that refuses the operations of uploads with an error.
type beforeUploads struct {
	fs.Meta
	err error
}

func (l beforeUploads) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	for _, op := range tx.Ops {
		// partial: older leaders know the others
		switch op.(type) {
		case *fs.Announce, *fs.KeepContent:
			return nil, l.err
		}
	}
	return l.Meta.Commit(ctx, tx)
}

// upload replaces a file in the root as a gateway does.
func (m *mount) upload(name string, content []byte) {
	m.t.Helper()
	ctx := ctxT(m.t)
	old := must.Get(m.Lookup(ctx, fs.RootIno, name))
	h := must.Get(m.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, old.Ino))
	defer h.Release()
	must.Succeed(m.t, h.Announce(ctx, Upload{Length: int64(len(content)), Replaces: old}), errOf(h.Write(ctx, content, 0)),
		errOf(h.MoveOver(ctx, Entry{Parent: fs.RootIno, Name: name, Attr: old}, "temp", Metadata{})))
}

func TestUpload_WorksWithOlderNodes(t *testing.T) {
	for _, refusal := range []error{fs.ErrInvalid, fs.ErrNotSupported} {
		synctest.Test(t, func(t *testing.T) {
			w := limited(t, 1<<20)
			w.wrap = func(line fs.Meta) fs.Meta { return beforeUploads{line, refusal} }
			m := w.mount(t, Config{}).knows()
			m.stored("f", []byte("old"))
			m.upload("f", []byte("new"))
			m.open("f", 0).mustBe(t, []byte("new"))
		})
	}
}

func TestMoveOver_LeavesTheOldContentInTheTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000}), pattern(1, 100_000)
		m := w.leased(t, Config{})
		m.stored("f", old)
		m.upload("f", nil) // as the Finder does
		m.upload("f", []byte("new"))
		if !bytes.Equal(m.readDeleted(fs.RootIno, "f"), old) {
			t.Error("the trash has another content")
		}
		must.Succeed(t, w.meta.Check())
	})
}

func TestMoveOver_KeepsTheContentOfAHugeFile(t *testing.T) {
	for _, linked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const extents = fs.ExtentsMax + 1
			m := newWorld(t, memleader.Config{Trash: true, TimeoutMillis: 600_000}).mount(t, Config{WriteThrough: true})
			old := m.create("f")
			fragment(t, m, old, extents, 2)
			if linked {
				must.Get(m.Link(ctxT(t), old.Ino(), fs.RootIno, "link"))
			}
			m.upload("f", []byte("new"))
			m.open("f", 0).mustBe(t, []byte("new"))
			if got := bytes.Count(m.readDeleted(fs.RootIno, "f"), []byte{1}); got != extents {
				t.Errorf("linked %v: the trash has %d of %d extents", linked, got, extents)
			}
		})
	}
}

func TestMoveOver_RefusesALinkedFileThatIsTooLargeForTheTrash(t *testing.T) {
	for _, named := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, ctx := newWorld(t, memleader.Config{Trash: true}), ctxT(t)
			w.wrap = func(line fs.Meta) fs.Meta { return beforeUploads{line, fs.ErrTooManyExtents} }
			m := w.mount(t, Config{WriteThrough: true})
			must.Get(m.Link(ctx, m.createWith("f", []byte("old")).Ino(), fs.RootIno, "link"))
			var err error
			if named {
				m.createWith("upload", []byte("new"))
				_, err = m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("upload"), "aside", Metadata{})
			} else {
				_, err = m.nameless([]byte("new")).MoveOver(ctx, m.entryOf("f"), "temp", Metadata{})
			}
			mustBeErr(t, err, fs.ErrTooManyExtents)
			m.open("link", 0).mustBe(t, []byte("old"))
		})
	}
}

func TestMoveOver_ReplacesAHugeFileThatFillsItsQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w := limited(t, size)
		w.wrap = func(line fs.Meta) fs.Meta { return &narrow{Meta: line, span: 100} }
		m := w.mount(t, Config{WriteThrough: true}).knows()
		m.stored("f", pattern(1, size)).Release()
		m.upload("f", pattern(2, size))
		time.Sleep(time.Minute) // the first content is reaped
		m.upload("f", pattern(3, size))
		m.open("f", 0).mustBe(t, pattern(3, size))
		must.Succeed(t, w.meta.Check())
	})
}

func TestUpload_GetsTheCreditOfOneThatHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		w, ctx := limited(t, size), ctxT(t)
		m := w.mount(t, Config{WriteThrough: true}).knows()
		m.stored("f", pattern(1, size)).Release() // a replaced file counts while it is open
		must.Get(m.TmpfileFor(ctx, Caller{}, fs.RootIno, 0o600, m.entryOf("f").Attr.Ino)).Release()
		m.upload("f", pattern(2, size))
		m.upload("f", nil)
		m.upload("f", pattern(3, size))
		m.upload("f", pattern(4, size))
	})
}
