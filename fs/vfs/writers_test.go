package vfs

import (
	"context"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// unaskable is the connection of a mount that knows nothing of writer checks.
type unaskable struct{ fs.Meta }

type unaskableStream struct{ fs.Stream }

func (u unaskable) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	st, err := u.Meta.Attach(ctx, s, held)
	return unaskableStream{st}, err
}

func (u unaskableStream) Send(k fs.Keepalive) error {
	k.ChecksWriters = false
	return u.Stream.Send(k)
}

// olderEvents is a connection to a leader that would refuse CheckWriter.
type olderEvents struct{ fs.Meta }

type olderEventStream struct{ fs.Stream }

func (o olderEvents) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	st, err := o.Meta.Attach(ctx, s, held)
	return olderEventStream{st}, err
}

func (olderEvents) CheckWriter(context.Context, fs.Session, fs.SessionID, []fs.Ino) (fs.Writing, error) {
	return fs.Writing{}, fs.ErrPermission
}

func (o olderEventStream) Recv() (fs.Event, error) {
	event, err := o.Stream.Recv()
	event.ChecksWriters = false
	return event, err
}

// withWriterVersions runs a test with today's versions, with an older writer, and with an older leader.
func withWriterVersions(t *testing.T, test func(t *testing.T, w *world, writer *mount, isWriting func(fs.Ino) bool)) {
	for _, older := range []string{"nothing", "writer", "leader"} {
		runInFakeTime(t, older, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			start := func(isOlder bool, wrap func(fs.Meta) fs.Meta) *mount {
				w.wrap = nil
				if isOlder {
					w.wrap = wrap
				}
				m := w.mount(t, Config{FlushAge: time.Hour})
				m.awaitLeases()
				return m
			}
			writer := start(older == "writer", func(meta fs.Meta) fs.Meta { return unaskable{meta} })
			watcher := start(older == "leader", func(meta fs.Meta) fs.Meta { return olderEvents{meta} })
			id := writer.Session()
			test(t, w, writer, func(ino fs.Ino) bool {
				return len(must.Get(watcher.StillWriting(t.Context(), id, []fs.Ino{ino})).Inos) > 0
			})
		})
	}
}

func TestStillWriting_LastsUntilTheFileIsClosedAndCommitted(t *testing.T) {
	withWriterVersions(t, func(t *testing.T, w *world, writer *mount, isWriting func(fs.Ino) bool) {
		h := writer.create("f")
		h.mustFlush(t) // no keepalive has reported the pin yet
		for _, step := range []func(){func() {}, func() { must.Do(w.meta.Failover()) }, func() { time.Sleep(time.Hour) }} {
			step()
			if !isWriting(h.Ino()) {
				t.Fatal("an open file counts as finished")
			}
		}
		h.mustWrite(t, []byte("end"), 0)
		h.Release()
		if !isWriting(h.Ino()) && writer.writer.IsUnflushed(h.Ino()) {
			t.Fatal("a file counts as finished before its last write is committed")
		}
		must.Do(writer.Sync(ctxT(t)))
		must.Happen(t, time.Minute, "the file is finished", func() bool { return !isWriting(h.Ino()) })
	})
}

func TestStillWriting_EndsWithTheSession(t *testing.T) {
	withWriterVersions(t, func(t *testing.T, w *world, writer *mount, isWriting func(fs.Ino) bool) {
		h := writer.create("f")
		h.mustFlush(t)
		must.Do(writer.Close(ctxT(t)))
		if isWriting(h.Ino()) {
			t.Error("a session that has ended still writes")
		}
	})
}

func TestStillWriting_IgnoresReaders(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		m.stored("f", []byte("x")).Release()
		inos := []fs.Ino{m.open("f", syscall.O_RDONLY).Ino()}
		if w := must.Get(other.StillWriting(ctxT(t), m.Session(), inos)); len(w.Inos) > 0 || w.Index == 0 {
			t.Errorf("%+v", w)
		}
	})
}

func TestStillWriting_CountsAFileFromTheCommitOfItsCreation(t *testing.T) {
	race(t, Config{WriteThrough: true}, func(t *testing.T, _ *world, m, other *mount) {
		asked := false
		m.sw.hook("commit.answer", func() error {
			for _, ino := range m.client.Pins.All() {
				asked = true
				if len(must.Get(other.StillWriting(ctxT(t), m.Session(), []fs.Ino{ino})).Inos) == 0 {
					t.Error("a file counts as finished before its creator has the handle")
				}
			}
			return nil
		})
		if m.create("f"); !asked {
			t.Error("the leader has not decided the creation")
		}
	})
}

func TestFreezeAttr_DelaysOtherMountsForABoundedTime(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := other.stored("f", []byte("x"))
		a, thaw, err := m.FreezeAttr(ctxT(t), h.Ino(), 300*time.Millisecond)
		must.Succeed(t, err)
		defer thaw()
		began := time.Now()
		h.mustWrite(t, []byte("longer"), 0)
		if waited := time.Since(began); a.Size != 1 || waited < 300*time.Millisecond || waited > time.Second {
			t.Errorf("the size is %d, and the writer has waited for %v", a.Size, waited)
		}
	})
}
