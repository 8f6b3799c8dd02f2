package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/raftmeta/memleader"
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
