package vfs

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// In these tests the leader has applied a transaction of a mount, and other replies overtake the one to
// that transaction.

// holdReply starts a change, and returns when the leader has applied its first transaction. The mount
// gets the reply when deliver is called, which also waits for the change.
func (m *mount) holdReply(change func() error) (deliver func()) {
	applied, reply, done := make(chan struct{}), make(chan struct{}), make(chan error)
	var held atomic.Bool
	m.sw.hook("commit.answer", func() error {
		if !held.Swap(true) {
			close(applied)
			<-reply
		}
		return nil
	})
	go func() { done <- change() }()
	<-applied
	deliver = sync.OnceFunc(func() {
		close(reply)
		if err := <-done; err != nil {
			m.t.Error(err)
		}
	})
	m.t.Cleanup(deliver)
	return deliver
}

// stored creates a file with content that the leader knows.
func (m *mount) stored(name string, content []byte) *Handle {
	h := m.create(name)
	h.mustWrite(m.t, content, 0)
	if err := m.Sync(ctxT(m.t)); err != nil {
		m.t.Fatal(err)
	}
	return h
}

// replacing returns a change that replaces the content of a file in one transaction.
func (m *mount) replacing(name string, content []byte) func() error {
	next, g := m.nameless(content), m.now(name)
	next.mustFlush(m.t)
	return func() error {
		_, err := next.Replace(ctxT(m.t), g)
		return err
	}
}

// The extents come without the new size if the lease is being revoked.
func TestLateReply_AReadDoesNotMixOldSizeAndNewExtents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.mount(t, Config{WriteThrough: true}), w.mount(t, Config{})
		old, replaced := pattern(1, 3<<20), pattern(2, 1<<20)
		h := m.stored("f", old)
		change := m.replacing("f", replaced)
		m.cache.ForgetLayout(h.Ino())
		deliver := m.holdReply(change)
		done := make(chan error, 1)
		go func() {
			_, err := other.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600})
			done <- err
		}()
		must.Happen(t, waitMax, "the lease is revoked", func() bool { return m.cache.IsReleasing(h.Ino()) })
		got := make([]byte, len(old))
		n, readErr := h.Read(ctxT(t), got, 0)
		a, err := m.Getattr(ctxT(t), h.Ino())
		deliver()
		if err := errors.Join(readErr, err, <-done); err != nil {
			t.Fatal(err)
		}
		if got = got[:n]; !bytes.Equal(got, replaced) || a.Size != uint64(len(replaced)) {
			t.Errorf("the size is %d; the content: %s", a.Size, diff(got, replaced))
		}
		h.mustBe(t, replaced)
	})
}

func TestLateReply_TheExtentsOfANeighbourComeWithItsSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
		first, h := m.stored("first", []byte("first")), m.stored("f", []byte("the old content"))
		change := m.replacing("f", []byte("new"))
		m.cache.ForgetLayout(first.Ino())
		m.cache.ForgetLayout(h.Ino())
		deliver := m.holdReply(change)
		first.mustBe(t, []byte("first"))
		got := make([]byte, 100)
		if n, err := h.Read(ctxT(t), got, 0); err != nil || string(got[:n]) != "new" {
			t.Errorf("read %q, %v", got[:n], err)
		}
		deliver()
		h.mustBe(t, []byte("new"))
	})
}

func TestLateReply_DoesNotUndoALaterChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, typ := range []string{"file", "directory"} {
			m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
			ino := fs.RootIno
			if typ == "file" {
				ino = m.stored("f", []byte("x")).Ino()
			}
			set := func(value string) error { return m.Setxattr(ctxT(t), ino, "user.a", []byte(value), 0) }
			deliver := m.holdReply(func() error { return set("first") })
			if err := set("second"); err != nil {
				t.Fatal(err)
			}
			deliver()
			if got, err := m.Getxattr(ctxT(t), ino, "user.a"); err != nil || string(got) != "second" {
				t.Errorf("%s: the attribute is %q, %v", typ, got, err)
			}
		}
	})
}

// A file is changed twice, and the reply to the first change is late. Once the mount reports the
// Version after the second change, it must show both changes. Otherwise a program could read stale
// data, and a write that is conditional on that Version would still succeed.
func TestLateReply_IsContainedInALaterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{WriteThrough: true})
		ino := m.stored("f", []byte("x")).Ino()
		m.holdReply(func() error { return m.Setxattr(ctxT(t), ino, "user.a", []byte("a"), 0) })
		if err := m.Setxattr(ctxT(t), ino, "user.b", []byte("b"), 0); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Getxattr(ctxT(t), ino, "user.a"); err != nil {
			t.Error(err)
		}
	})
}

func TestLateReply_ToAFlushDoesNotLetAnAppendOverwrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, moreInJournal := range []bool{false, true} {
			w := newWorld(t, memleader.Config{})
			m, content := w.leased(t, Config{}), pattern(1, 3<<20)
			ino := m.stored("f", content[:1<<20]).Ino()
			if moreInJournal { // the journal takes no operations on a file without a name
				if _, err := m.Link(ctxT(t), ino, fs.RootIno, "g"); err != nil || m.Sync(ctxT(t)) != nil {
					t.Fatal("cannot add a name:", err)
				}
			}
			h := m.open("f", rw|syscall.O_APPEND)
			m.cache.ForgetLayout(ino)
			h.mustWrite(t, content[1<<20:2<<20], 0)
			deliver := m.holdReply(func() error { return h.Fsync(ctxT(t), true) })

			if moreInJournal {
				m.sw.hook("commit", sync.OnceValue(func() error { return m.Setxattr(ctxT(t), ino, "user.a", nil, 0) }))
			}
			if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
				t.Fatal(err)
			}
			if err := m.writer.CommitJournal(ctxT(t), fs.RootIno); err != nil {
				t.Fatal(err)
			}
			deliver()
			h.mustWrite(t, content[2<<20:], 0)
			h.mustBe(t, content)
			if err := m.Sync(ctxT(t)); err != nil {
				t.Fatal(err)
			}
			cached, err := m.Getattr(ctxT(t), ino)
			committed, leaderErr := m.client.CommittedAttr(ctxT(t), ino)
			if err != nil || leaderErr != nil || cached.Size != committed.Size || cached.Version != committed.Version {
				t.Errorf("the mount has %+v, %v; the leader %+v, %v", cached, err, committed, leaderErr)
			}
		}
	})
}

func TestLateReply_ToACloneDoesNotBringTheNewContentOfItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.mount(t, Config{})
		old, changed := pattern(1, 2*cloneMin), pattern(2, 2*cloneMin)
		theirs := other.stored("source", old)
		source, clone := m.open("source", syscall.O_RDONLY), m.stored("clone", nil)
		deliver := m.holdReply(func() error {
			_, err := source.CopyTo(ctxT(t), clone, fs.Clone{Len: uint64(len(old))})
			return err
		})
		theirs.mustWrite(t, changed, 0)
		theirs.mustFlush(t)
		source.mustBe(t, changed)
		deliver()
		clone.mustBe(t, old)
	})
}

// lateGetattr holds back the reply to the next Getattr after hold is set.
type lateGetattr struct {
	fs.Meta
	hold atomic.Pointer[func()]
}

func (l *lateGetattr) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, err := l.Meta.Getattr(ctx, ino)
	if hold := l.hold.Swap(nil); hold != nil {
		(*hold)()
	}
	return a, err
}

func TestLateReply_ToAReadDoesNotBringBackOlderRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, line := newWorld(t, memleader.Config{}), &lateGetattr{}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.leased(t, Config{WriteThrough: true})
		ino := m.stored("f", []byte("x")).Ino()
		fetch := func() {
			if _, _, err := m.client.FetchAttr(ctxT(t), ino); err != nil {
				t.Fatal(err)
			}
		}
		line.hold.Store(new(func() {
			m.holdReply(func() error { return m.Setxattr(ctxT(t), ino, "user.a", []byte("a"), 0) })
			fetch()
		}))
		fetch()
		if _, err := m.Getxattr(ctxT(t), ino, "user.a"); err != nil {
			t.Error(err)
		}
	})
}

func TestLateReply_ToNewFlagsDoesNotLetAWriteThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{})
		h := m.stored("f", []byte("x"))
		deliver := m.holdReply(func() error { return m.SetFlags(ctxT(t), h.Ino(), fs.Immutable) })
		if _, _, err := m.client.FetchAttr(ctxT(t), h.Ino()); err != nil {
			t.Fatal(err)
		}
		deliver()
		_, err := h.Write(ctxT(t), []byte("y"), 0)
		mustBeErr(t, err, fs.ErrPermission)
	})
}
