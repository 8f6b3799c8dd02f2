package vfs

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// queue is a front end's queue.
type queue struct {
	newest  atomic.Uint64
	closing chan *Handle // closed by programs, and not released yet
}

func (m *mount) withQueue() *queue {
	q := &queue{closing: make(chan *Handle, 1)}
	m.SetQueue(q)
	return q
}

func (q *queue) Drain() uint64 { return q.newest.Load() }

func (q *queue) AwaitReleases(context.Context, fs.Ino) error {
	select {
	case h := <-q.closing:
		h.Release()
	default:
	}
	return nil
}

// replaceSession ends the mount's session, and waits until the next one can be used.
func replaceSession(t *testing.T, w *world, m *mount) {
	t.Helper()
	old := expire(t, w, m)
	must.Happen(t, waitMax, "a new session is open", func() bool {
		s := m.client.Session()
		return s != nil && s != old && m.cache.Valid()
	})
}

// The next session has all leases, and unflushed data, so each change could be made in memory.
func TestRequestThatWaitedInTheQueue_ChangesNothingUnderTheNextSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		m.withQueue().newest.Store(7)
		h := m.createKnown("f")
		replaceSession(t, w, m)
		m.mkdir(fs.RootIno, "d")
		h.mustWrite(t, []byte("new"), 0)

		ctx, root, ino := WithOrigin(ctxT(t), m.OriginOf(7)), fs.RootIno, h.Ino()
		for name, err := range map[string]error{
			"write":       errOf(h.Write(ctx, []byte("old"), 0)),
			"write pages": errOf(h.WritePages(ctx, []byte("old"), 0)),
			"truncate":    errOf(m.Setattr(ctx, ino, fs.Setattr{Set: fs.SetSize, Size: 1})),
			"chmod":       errOf(m.Setattr(ctx, ino, fs.Setattr{Set: fs.SetMode})),
			"fallocate":   h.Allocate(ctx, fs.Allocate{Len: 100}),
			"copy":        errOf(h.CopyTo(ctx, h, fs.Clone{DstOff: 3, Len: 3})),
			"mkdir":       errOf(m.Mkdir(ctx, Caller{}, root, "e", 0o755)),
			"link":        errOf(m.Link(ctx, ino, root, "g")),
			"rename":      m.Rename(ctx, root, "f", root, "g", 0),
			"unlink":      m.Unlink(ctx, root, "f"),
			"rmdir":       m.Rmdir(ctx, root, "d"),
			"setxattr":    m.Setxattr(ctx, ino, "user.a", nil, 0),
			"capability":  m.Removexattr(ctx, ino, fs.CapabilityXattr),
			"chattr":      m.SetFlags(ctx, ino, fs.AppendOnly),
		} {
			if fs.CodeOf(err) != fs.CodeFenced {
				t.Errorf("%s: %v", name, err)
			}
		}
		_, _, err := m.Create(ctx, Caller{}, root, "g", 0o644, rw)
		mustBeErr(t, err, fs.ErrFenced)
		_, _, _, err = m.Open(ctx, ino, rw|syscall.O_TRUNC)
		mustBeErr(t, err, fs.ErrFenced)
		h.mustBe(t, []byte("new"))

		if _, err := h.Read(ctx, make([]byte, 3), 0); err != nil {
			t.Errorf("a read of a session without locks: %v", err)
		}
		if _, err := h.Write(WithOrigin(ctxT(t), m.OriginOf(8)), []byte("x"), 0); err != nil {
			t.Errorf("the first request of the next session: %v", err)
		}
	})
}

func errOf[T any](_ T, err error) error { return err }

func TestLookupThatFindsOutOfLostLocks_Fails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		mustLock(t, m.createKnown("lock"), rangeLock(1, fs.LockWrite, 0, 0), fs.LockGranted)
		dir := w.mount(t, Config{WriteThrough: true}).mkdir(fs.RootIno, "d")
		m.once("lookup", func() { expire(t, w, m) })
		_, err := m.Lookup(WithOrigin(ctxT(t), m.OriginOf(1)), dir, "f")
		mustBeErr(t, err, fs.ErrFenced)
	})
}

func TestReadUnderALock_FailsIfTheLockIsLostMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, writer := w.mount(t, Config{}), w.mount(t, Config{}).createKnown("f")
		h := m.open("f", syscall.O_RDONLY)
		mustLock(t, h, rangeLock(1, fs.LockRead, 0, 0), fs.LockGranted)
		writer.mustWrite(t, []byte("x"), 0)
		m.once("getattr", func() { expire(t, w, m) })
		mustBeErr(t, errOf(h.Read(ctxT(t), make([]byte, 1), 0)), fs.ErrFenced)
	})
}
