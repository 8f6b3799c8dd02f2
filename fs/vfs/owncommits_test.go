package vfs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestFlushedData_IsReadWithoutTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, content := newWorld(t, memleader.Config{}).leased(t, Config{}), pattern(1, 100<<10)
		h := m.stored("f", content)
		rewrite := func() {
			copy(content, pattern(2, 4096))
			h.mustWrite(t, content[:4096], 0)
			h.mustFlush(t)
			h.mustBe(t, content)
		}
		if n := m.asked(rewrite, "layout", "getattr"); n > 0 {
			t.Errorf("%d requests", n)
		}
	})
}

func TestWrite_ChangesACtimeFromAClockThatIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.mount(t, Config{Now: func() time.Time { return time.Now().Add(time.Minute) }}).stored("f", []byte("a"))
		m := w.leased(t, Config{})
		h := m.open("f", rw)
		before := m.attr(h.Ino()).Ctime
		h.mustWrite(t, []byte("b"), 0)
		written := m.attr(h.Ino()).Ctime
		h.mustFlush(t)
		if flushed := m.attr(h.Ino()).Ctime; written == before || flushed != written {
			t.Errorf("the ctime was %d, then %d after the write, and %d after the flush", before, written, flushed)
		}
	})
}

func TestFlush_DuringADecisionDoesNotSetTheCtimeBack(t *testing.T) {
	for name, change := range map[string]func(*mount, fs.Ino) error{
		"setxattr": func(m *mount, ino fs.Ino) error { return m.Setxattr(ctxT(m.t), ino, "user.a", nil, 0) },
		"unlink":   func(m *mount, _ fs.Ino) error { return m.Unlink(ctxT(m.t), fs.RootIno, "g") },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			ino, m := w.linkedFile(t), w.leased(t, Config{WriteThrough: true})
			m.open("f", rw).mustWrite(t, []byte("a"), 0)
			time.Sleep(time.Millisecond) // of fake time
			var delayed atomic.Bool
			m.sw.hook("commit.answer", func() error {
				if first := !delayed.Swap(true); first {
					m.writer.StartFlush()
					time.Sleep(time.Millisecond)
				}
				return nil
			})
			must.Succeed(t, change(m, ino))
			if a := m.attr(ino); a.Ctime <= a.Mtime {
				t.Errorf("%s: the ctime is that of the write", name)
			}
		})
	}
}

func TestRescue_KnowsTheExtentsAfterADecidedXattr(t *testing.T) {
	withRescue(t, Config{WriteThrough: true}, func(t *testing.T, m *rescuing) {
		h := m.create("f")
		for i := range 20 { // more extents than come with the attributes
			h.mustWrite(t, pattern(i, 100), uint64(i)*200)
		}
		h.mustFlush(t)
		must.Succeed(t, m.Setxattr(ctxT(t), h.Ino(), "user.a", nil, 0))
		h.mustWrite(t, []byte("unsynced"), 0)
		r := m.fence(func() {
			other := m.w.mount(t, Config{}).open("f", rw)
			other.mustWrite(t, []byte("other"), 0)
			other.mustFlush(t)
		})
		wantCounts(t, r, 1, 0)
	})
}

func TestDecidedXattrs_AreReadWithoutTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{WriteThrough: true})
		ino := m.stored("f", []byte("a")).Ino()
		change := func() {
			must.Succeed(t, m.Setxattr(ctxT(t), ino, "user.a", []byte("b"), 0))
			m.attr(ino)
			if value, err := m.Getxattr(ctxT(t), ino, "user.a"); string(value) != "b" {
				t.Errorf("the value is %q, %v", value, err)
			}
		}
		if n := m.asked(change, "getattr", "getxattr"); n > 0 {
			t.Errorf("%d requests", n)
		}
	})
}
