package vfs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestHugeTruncationThatIsCutShort_LeavesTheOldFileOrTheNewSize(t *testing.T) {
	const length, refusals = 1600, 2
	for commits := range int64(refusals + 3) {
		for _, crashes := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{})
				w.wrap = func(m fs.Meta) fs.Meta { return &narrow{Meta: m, span: 100, tails: true} }
				m := w.start(t, Config{WriteThrough: true, NoAtime: true})
				h := m.createWith("f", pattern(1, length))
				var sent atomic.Int64
				m.sw.hook("op.decide.before", func() error {
					if sent.Add(1) > commits {
						return fs.ErrNoSpace
					}
					return nil
				})
				_, err := m.Setattr(t.Context(), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 5})
				m.sw.hook("op.decide.before", func() error { return nil })
				if crashes {
					m.abandon()
					must.Succeed(t, w.meta.ExpireAll())
					m = w.mount(t, Config{})
				}
				want := pattern(1, length)
				if commits > refusals {
					must.Succeed(t, err)
					want = want[:5]
				}
				h = m.open("f", rw)
				h.mustBe(t, want)
				w.audit(t)
				truncate(t, m, h, length)
				h.mustFlush(t)
				w.mount(t, Config{}).open("f", 0).mustBe(t, append(want, make([]byte, length-len(want))...))
				w.audit(t)
			})
		}
	}
}

// The flush waits for longer than a mount may keep a revoked lease for a slow flush.
func TestWriteFarIntoATail_WaitsAndIsNotLost(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		// The third attempt succeeds.
		const n = 2*fs.ExtentsMax + 100
		w := newWorld(t, memleader.Config{Expires: true}) // this leader does not free tails
		m, other := w.mount(t, Config{OpTimeout: time.Minute}), w.mount(t, Config{OpTimeout: time.Minute})
		h := m.create("f")
		fragment(t, m, h, n, 2)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize | fs.SetTail})
		const delay = 200 * time.Second
		began := time.Now()
		var attempts atomic.Int64
		m.sw.hook("flush.decide.before", func() error { // few slow attempts stand for many
			if time.Since(began) < min(delay, time.Duration(attempts.Load())*delay/2) {
				return fs.ErrUnavailable
			}
			attempts.Add(1)
			return nil
		})
		h.mustWrite(t, []byte("x"), 2*n)
		must.Get(other.Getattr(t.Context(), h.Ino()))
		if waited := time.Since(began); waited < delay {
			t.Errorf("the lease was released after %v", waited)
		}
		h.mustFlush(t)
		other.open("f", 0).mustBe(t, append(make([]byte, 2*n), 'x'))
		w.audit(t)
	})
}

func TestMoveOver_LeavesTheOldDataOfALinkedFileToTheLeader(t *testing.T) {
	for _, named := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{Trash: true}) // the leader does its long work
			w.wrap = func(m fs.Meta) fs.Meta { return &narrow{Meta: m, span: 100, tails: true} }
			m := w.mount(t, Config{WriteThrough: true, NoAtime: true})
			ctx, old, upload := t.Context(), m.create("f"), m.nameless([]byte("new"))
			fragment(t, m, old, 100, 1<<20) // no number of steps would be enough
			must.Get(m.Link(ctx, old.Ino(), fs.RootIno, "link"))
			var a fs.Attr
			if named {
				must.Get(upload.LinkNew(ctx, fs.RootIno, "upload"))
				a = must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("upload"), "aside", Metadata{}))
			} else {
				a = must.Get(upload.MoveOver(ctx, m.entryOf("f"), "temp", Metadata{}))
			}
			m.open("link", 0).mustBe(t, []byte("new"))
			w.audit(t)
			time.Sleep(2 * time.Second)
			if later := w.mount(t, Config{}).attr(old.Ino()); later != a || a.Used != 3 {
				t.Errorf("%+v has become %+v", a, later)
			}
			if must.Get(m.writer.Do(ctx, &fs.Setattr{Ino: a.Ino, Set: fs.SetSize | fs.SetTail, Size: 3}))[0].N != 0 {
				t.Error("the leader has not freed the tail")
			}
		})
	}
}

func TestTail_BehindAHoleIsNotCountedAsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.stored("f", []byte("abc"))
		h.mustWrite(t, pattern(1, 8192), 8192)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize | fs.SetTail, Size: 4096})
		if used := m.attr(h.Ino()).Used; used != 3 {
			t.Errorf("%d bytes are used", used)
		}
	})
}
