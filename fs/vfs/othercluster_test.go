package vfs

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// replaced is a connection behind which the cluster changes after the first session.
type replaced struct {
	fs.Meta
	change func(*fs.Session)
	opened atomic.Int32
}

func (r *replaced) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	s, err := r.Meta.OpenSession(ctx, who)
	if r.opened.Add(1) > 1 {
		r.change(&s)
	}
	return s, err
}

func TestNextSession_InWhichIDsMeanSomethingElseIsNotUsed(t *testing.T) {
	for name, change := range map[string]func(*fs.Session){
		"another cluster":  func(s *fs.Session) { s.Cluster = "other" },
		"an earlier state": func(s *fs.Session) { s.ID = 1 },
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			w.wrap = func(m fs.Meta) fs.Meta { return &replaced{Meta: m, change: change} }
			m := w.mount(t, Config{})
			h := m.create("f")
			h.mustWrite(t, pattern(1, 1<<20), 0)
			h.mustFlush(t)
			h.mustBe(t, pattern(1, 1<<20))
			m.client.Fenced(expire(t, w, m))
			mustBeErr(t, errOf(m.Lookup(ctxT(t), fs.RootIno, "f")), fs.ErrWrongCluster)
			mustBeErr(t, errOf(h.Read(ctxT(t), make([]byte, 1), 0)), fs.ErrWrongCluster)
			mustBeErr(t, m.Unlink(ctxT(t), fs.RootIno, "f"), fs.ErrWrongCluster)
			if n := m.reader.Cache().Bytes(); n != 0 {
				t.Errorf("%d bytes of blobs are still cached", n)
			}
		})
	}
}

// The kernel may check no permissions for this mount, so each local user would get the new rights.
func TestNextSession_ForOtherUsersIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta {
			return &replaced{Meta: m, change: func(s *fs.Session) { s.Squash = fs.Squash{All: true, UID: 7, GID: 7} }}
		}
		m := w.mount(t, Config{})
		m.stored("f", nil).Release()
		m.client.Fenced(expire(t, w, m))
		mustBeErr(t, errOf(m.Lookup(ctxT(t), fs.RootIno, "f")), fs.ErrAccess)
	})
}

// Mounts of older versions name the cluster only in their sessions.
func TestSessionOfAnotherCluster_IsNotTakenForTheOneWithItsNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, line := w.mount(t, Config{WriteThrough: true}), w.meta.Mount(nil)
		foreign := m.client.Session().Session
		foreign.Cluster = "other"
		mustBeErr(t, errOf(line.Attach(ctxT(t), foreign, fs.Held{})), fs.ErrFenced)
		if err := line.CloseSession(ctxT(t), foreign); err != nil {
			t.Fatal(err)
		}
		m.mkdir(fs.RootIno, "d")
		if m.Session() != foreign.ID {
			t.Error("the session was closed")
		}
	})
}

func TestOpen_DoesNotWaitForAClusterThatIsReplaced(t *testing.T) {
	runInFakeTime(t, "with an unpin in flight", func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).start(t, Config{Hard: true})
		h := m.createKnown("f")
		time.Sleep(time.Minute)
		h.Release()
		m.sw.set("*", fs.ErrForeignNode)
		time.Sleep(time.Minute)
		_, _, _, err := m.Open(ctxT(t), h.Ino(), rw)
		mustBeErr(t, err, fs.ErrForeignNode)
	})
}
