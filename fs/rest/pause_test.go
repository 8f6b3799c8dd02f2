package rest

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// deafLeader is the leader for a gateway that does not learn when its stream ends.
type deafLeader struct {
	fs.Meta
	session     atomic.Pointer[fs.Session]
	strictReads atomic.Int32 // calls of Getattr that forbid the read lease
}

func (l *deafLeader) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	if !fs.AllowsReadLease(ctx) {
		l.strictReads.Add(1)
	}
	return l.Meta.Getattr(ctx, ino)
}

func (l *deafLeader) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	stream, err := l.Meta.Attach(ctx, s, held)
	if err != nil {
		return nil, err
	}
	l.session.Store(&s)
	open, closed := context.WithCancel(context.Background())
	return &deafStream{stream, open, closed}, nil
}

type deafStream struct {
	fs.Stream
	open   context.Context
	closed context.CancelFunc
}

func (s *deafStream) Recv() (fs.Event, error) {
	event, err := s.Stream.Recv()
	if err != nil {
		<-s.open.Done()
	}
	return event, err
}

func (s *deafStream) Close() error {
	s.closed()
	return s.Stream.Close()
}

// The cluster has ended the gateway's session while its virtual machine was paused. By the
// gateway's clock, which has stood still, its leases are still valid.
func TestPausedGateway_DoesNotAnswerFromItsCache(t *testing.T) {
	w := newWorldWith(t, memleader.Config{TimeoutMillis: 600_000}, Config{}, memstore.Config{Node: "n1"}, nil)
	w.write("f", "old")
	leader := &deafLeader{Meta: w.meta.Mount(nil)}
	w.front = must.Get(vfs.New(t.Context(), vfs.Config{WriteThrough: true}, leader, w.store))
	t.Cleanup(func() { must.Succeed(t, w.front.Close(context.Background())) })
	must.Happen(t, waitMax, "the gateway has cached the name", func() bool {
		a := must.Get(w.front.Lookup(t.Context(), fs.RootIno, "f"))
		_, _, known := w.front.Known(a.Ino)
		return known
	})
	w.ask("HEAD", Prefix+"/f", nil).is(t, http.StatusOK, "")
	must.Do(w.meta.Expire(*leader.session.Load()))
	must.Do(w.mount.Unlink(t.Context(), fs.RootIno, "f"))
	w.ask("HEAD", Prefix+"/f", nil).is(t, http.StatusNotFound, "")
	if leader.strictReads.Load() == 0 {
		t.Error("the gateway has relied on the read lease, and so on its own clock")
	}
}
