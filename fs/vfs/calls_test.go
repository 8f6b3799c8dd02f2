package vfs

import (
	"context"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// slowListing holds back the reply to a Readdir until the test lets it pass.
type slowListing struct {
	fs.Meta
	replied, pass chan struct{}
}

func (s *slowListing) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	list, err := s.Meta.Readdir(ctx, dir, after, limit)
	close(s.replied)
	<-s.pass
	return list, err
}

// leasedWithSlowListing starts a mount that may call Readdir once.
func (w *world) leasedWithSlowListing(t *testing.T, cfg Config) (*mount, *slowListing) {
	line := &slowListing{replied: make(chan struct{}), pass: make(chan struct{})}
	w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
	return w.leased(t, cfg), line
}

// during calls fn while the reply to a listing of the root is on its way.
func (s *slowListing) during(t *testing.T, m *mount, fn func()) {
	listed := make(chan error)
	go func() {
		_, err := m.client.Readdir(ctxT(t), fs.RootIno, 0, listMin)
		listed <- err
	}()
	<-s.replied
	fn()
	close(s.pass)
	if err := <-listed; err != nil {
		t.Fatal(err)
	}
}

// linkedFile creates a file with the names f and g, on which no mount has a lease.
func (w *world) linkedFile(t *testing.T) fs.Ino {
	m := w.start(t, Config{})
	h := m.create("f")
	h.Release()
	if _, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "g"); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(ctxT(t)); err != nil {
		t.Fatal(err)
	}
	return h.Ino()
}

// The mount changes a file, commits that, and releases the lease because it has too many. The reply to
// the listing brings a newer lease, and the old attributes.
func TestLateListing_DoesNotUndoAChangeUnderAnEarlierLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, line := w.leasedWithSlowListing(t, Config{})
		h := m.createKnown("f")
		h.Release()
		line.during(t, m, func() {
			if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o400}); err != nil {
				t.Error(err)
			}
			m.cache.Release([]fs.Ino{h.Ino()}, false)
			must.Happen(t, waitMax, "the lease is released", func() bool { return !m.cache.IsUnreleased(h.Ino()) })
		})
		if mode := m.attr(h.Ino()).Mode; mode != 0o400 {
			t.Errorf("the mode is %o", mode)
		}
	})
}

// The leader changes a file by way of its name, while the mount does not know of its lease yet.
func TestLateListing_DoesNotUndoAChangeByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		ino := w.linkedFile(t)
		m, line := w.leasedWithSlowListing(t, Config{WriteThrough: true})
		line.during(t, m, func() {
			if err := m.Unlink(ctxT(t), fs.RootIno, "g"); err != nil {
				t.Error(err)
			}
		})
		if links := m.attr(ino).Nlink; links != 1 {
			t.Errorf("the file has %d links", links)
		}
	})
}

// recordlessLayout replies to Layout without records, as the leader does while it revokes the lease.
type recordlessLayout struct {
	fs.Meta
	calls int
}

func (r *recordlessLayout) Layout(ctx context.Context, ino fs.Ino, off, n uint64) (*fs.Layout, error) {
	if r.calls++; r.calls > 3 {
		return nil, fs.ErrInternal
	}
	lay, err := r.Meta.Layout(ctx, ino, off, n)
	fs.LeasesOf(ctx).Records = nil
	return lay, err
}

// A late reply leaves the mount with a lease, but without the file's record.
func TestRead_UnderALeaseWithoutARecordUsesTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return &recordlessLayout{Meta: m} }
		m := w.leased(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		h.mustFlush(t)
		m.forgetRecords(&fs.Removexattr{Ino: h.Ino(), Name: "user.missing"}, 0)
		p := make([]byte, 4)
		if n, err := h.read(ctxT(t), p, 0, nil); err != nil || string(p[:n]) != "data" {
			t.Errorf("read %q: %v", p[:n], err)
		}
	})
}
