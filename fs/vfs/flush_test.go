package vfs

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// gate blocks a step until it is opened.
type gate struct{ reached, open chan struct{} }

// block makes the first call of a step wait at a gate.
func (m *mount) block(step string) gate {
	g := gate{make(chan struct{}), make(chan struct{})}
	m.t.Cleanup(func() { // otherwise a failed test would hang in Close
		select {
		case <-g.open:
		default:
			close(g.open)
		}
	})
	first := make(chan struct{}, 1)
	first <- struct{}{}
	m.sw.hook(step, func() error {
		select {
		case <-first:
			close(g.reached)
			<-g.open
		default:
		}
		return nil
	})
	return g
}

func TestDirtyData_IsFlushedWhenItIsOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{FlushAge: time.Second})
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o644, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("data"), 0)
		time.Sleep(900 * time.Millisecond)
		synctest.Wait()
		if m.sw.count("flush.decide.before") > 0 || !h.n.IsUnflushed() {
			t.Fatal("flushed too early")
		}
		time.Sleep(500 * time.Millisecond)
		synctest.Wait()
		if h.n.IsUnflushed() {
			t.Fatal("not flushed after 1.4 s")
		}
		h.Release()
		if err := m.Close(ctxT(t)); err != nil {
			t.Fatal(err)
		}
	})
}

func TestFullSegments_LeaveBeforeAnybodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{BlobSize: 64 << 10})
		h := m.create("f")
		for i := range 16 {
			h.mustWrite(t, pattern(i, 64<<10), uint64(i)<<16)
		}
		must.Happen(t, waitMax, "sixteen full blobs are staged", func() bool { return m.sw.count("stage") == 16 })
	})
}

func TestStages_RunSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{BlobSize: 64 << 10})
		release := make(chan struct{})
		m.sw.hook("stage", func() error { <-release; return nil })
		h := m.create("f")
		for i := range 8 {
			h.mustWrite(t, pattern(i, 64<<10), uint64(i)<<16)
		}
		must.Happen(t, waitMax, "eight stages run at once", func() bool { return m.sw.count("stage") == stagesMax })
		close(release)
		h.mustFlush(t)
	})
}

func TestOlderFlush_NeverOverwritesANewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{InlineMax: -1})
		h := m.create("f")
		h.mustWrite(t, bytes.Repeat([]byte("old"), 1000), 0)
		g := m.block("stage")
		m.writer.StartFlush()
		<-g.reached
		h.mustWrite(t, bytes.Repeat([]byte("new"), 1000), 0)
		h.mustBe(t, bytes.Repeat([]byte("new"), 1000))
		flushed := make(chan error, 1)
		go func() { flushed <- h.Fsync(ctxT(t), false) }()
		must.Happen(t, waitMax, "the newer one is staged", func() bool { return m.sw.count("stage.answer") == 1 })
		select {
		case err := <-flushed:
			t.Fatalf("the newer flush was decided before the older one: %v", err)
		case <-time.After(20 * time.Millisecond): // long enough for a wrong commit to happen most of the time
		}
		close(g.open)
		if err := <-flushed; err != nil {
			t.Fatal(err)
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, bytes.Repeat([]byte("new"), 1000))
	})
}

func TestTruncate_IsNotUndoneByAFlushOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{InlineMax: -1})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 3000), 0)
		g := m.block("flush.decide.before")
		m.writer.StartFlush()
		<-g.reached
		cut := make(chan error, 1)
		go func() {
			_, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 10})
			cut <- err
		}()
		select {
		case err := <-cut:
			t.Fatalf("the truncation overtook the flush: %v", err)
		case <-time.After(20 * time.Millisecond): // long enough for a wrong order to happen most of the time
		}
		close(g.open)
		if err := <-cut; err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		h.mustBe(t, pattern(1, 10))
	})
}

// If a flush and a truncation overlap, the flush must not restore what was cut off.
func TestTruncate_IsExactWhileEverythingIsBeingFlushed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, memleader.Config{})
	m := w.mount(t, Config{InlineMax: -1})
	h := m.create("f")
	stop := make(chan struct{})
	var flushing sync.WaitGroup
	flushing.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				m.writer.StartFlush()
			}
		}
	})
	for i := range 300 {
		h.mustWrite(t, pattern(i, 3000), 0)
		size := uint64(i % 2 * 10)
		truncate(t, m, h, size)
		h.mustBe(t, pattern(i, 3000)[:size])
	}
	close(stop)
	flushing.Wait()
	h.mustFlush(t)
	w.mount(t, Config{}).open("f", rw).mustBe(t, pattern(299, 3000)[:10])
}

func TestWriter_WaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		const dirtyMax = 100_000
		m := w.mount(t, Config{DirtyMax: dirtyMax, BlobSize: 10_000, InlineMax: -1})
		g := m.block("stage")
		h := m.create("f")
		want := pattern(1, 500_000)
		written := make(chan error, 1)
		go func() {
			for off := 0; off < len(want); off += 5000 {
				if _, err := h.Write(ctxT(t), want[off:off+5000], uint64(off)); err != nil {
					written <- err
					return
				}
				if used := m.writer.MemoryInUse(); used > dirtyMax {
					written <- errors.New("more is dirty than DirtyMax")
					return
				}
			}
			written <- nil
		}()
		<-g.reached
		select {
		case err := <-written:
			t.Fatalf("the writer did not wait: %v", err)
		case <-time.After(20 * time.Millisecond): // long enough to write everything to memory
		}
		close(g.open)
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		h.mustBe(t, want)
		if used := m.writer.MemoryInUse(); used != 0 {
			t.Fatalf("%d bytes are still counted", used)
		}
	})
}

func TestGetattr_NeverGoesBackOverAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		slow := &slowGetattr{started: make(chan struct{}), release: make(chan struct{})}
		w.wrap = func(m fs.Meta) fs.Meta { slow.Meta = m; return slow }
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100), 0)
		slow.on = true
		size := make(chan uint64, 1)
		go func() {
			a, _, err := m.client.FetchAttr(ctxT(t), h.Ino())
			if err != nil {
				t.Error(err)
			}
			size <- m.view(a, m.atimes.View()).Size
		}()
		<-slow.started // the leader has replied: size 0
		slow.on = false
		h.mustFlush(t)
		close(slow.release)
		if got := <-size; got != 100 {
			t.Fatalf("size %d, want 100", got)
		}
	})
}

// slowGetattr delays a reply on its way back.
type slowGetattr struct {
	fs.Meta
	on               bool
	started, release chan struct{}
}

func (s *slowGetattr) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, err := s.Meta.Getattr(ctx, ino)
	if s.on {
		close(s.started)
		<-s.release
	}
	return a, err
}

// A node is added, so commits need one more vote. The mount has not been told yet, and stages as
// before.
func TestCommitThatNeedsMoreVotes_IsStagedAgainUntilTheMountKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := fs.NodeInfo{ID: "n1", State: fs.NodeAlive}
		second := fs.NodeInfo{ID: "n2", State: fs.NodeAlive}
		w := newWorld(t, memleader.Config{Replicas: 3, MinReplicas: 2, Nodes: []fs.NodeInfo{first}})
		var told, staged atomic.Int32 // replicas: what the leader has told the mount, and what it stages
		staged.Store(1)
		w.votes = func() []fs.NodeID { return []fs.NodeID{"n1", "n2"}[:staged.Load()] }
		m := w.mount(t, Config{InlineMax: -1})
		m.OnNodes(func(_ []fs.NodeInfo, minReplicas int) { told.Store(int32(minReplicas)) })
		must.Happen(t, waitMax, "the first news has arrived", func() bool { return len(m.Nodes()) == 1 })
		h := m.create("f")
		early := pattern(1, 10_000)
		h.mustWrite(t, early, 0)
		h.mustFlush(t) // one vote is enough so far

		if err := w.meta.Record(second); err != nil {
			t.Fatal(err)
		}
		late := pattern(2, 10_000)
		h.mustWrite(t, late, 10_000)
		before := m.sw.count("stage")
		flushed := make(chan error, 1)
		go func() { flushed <- h.Fsync(ctxT(t), false) }()
		must.Happen(t, waitMax, "it is staged anew", func() bool { return m.sw.count("stage") >= before+2 })
		select {
		case err := <-flushed:
			t.Fatalf("acknowledged with one of two votes: %v", err)
		default:
		}
		must.Happen(t, waitMax, "the mount is told", func() bool { return told.Load() == 2 })
		staged.Store(2)
		if err := <-flushed; err != nil {
			t.Fatal(err)
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, append(early, late...))
	})
}

// voting stages blobs in one store, and reports votes of other nodes, too.
type voting struct {
	Blobs
	voters func() []fs.NodeID
}

func (v voting) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	voters := v.voters()
	_, err := v.Blobs.Stage(ctx, tx, b)
	return voters, err
}
