package memleader

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// lateLog calls a function once, before the next linearizable read takes its view.
type lateLog struct {
	memLog
	before *atomic.Pointer[func()]
}

func (l lateLog) Read(ctx context.Context, fn func(state.View, uint64) error) error {
	if before := l.before.Swap(nil); before != nil {
		(*before)()
	}
	return l.memLog.Read(ctx, fn)
}

// The leader has admitted the read before another mount got the exclusive lease.
func TestRead_ThatAFlushOvertakesWaitsForAllOfIt(t *testing.T) {
	for name, read := range map[string]func(context.Context, *Mount, fs.Ino) (fs.Attr, error){
		"getattr": func(ctx context.Context, m *Mount, ino fs.Ino) (fs.Attr, error) { return m.Getattr(ctx, ino) },
		"lookup":  func(ctx context.Context, m *Mount, _ fs.Ino) (fs.Attr, error) { return m.Lookup(ctx, fs.RootIno, "f") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s, before := &scene{Cluster: newCluster(t), t: t}, new(atomic.Pointer[func()])
			s.leader = must.Get(leader.New(t.Context(), s.term, lateLog{memLog{s.Cluster, s.term}, before},
				leader.Config{Operation: time.Minute, Logger: slog.New(slog.DiscardHandler)}))
			writer := s.newPeer("/mnt", true)
			defer writer.sleep()
			ino := writer.create("f")
			grow := func(size uint64) {
				tx := writer.tx(&fs.Setattr{Ino: ino, Set: fs.SetSize, Size: size, Time: 2})
				must.Get(writer.Commit(writer.wanting(&fs.LeaseCall{}), tx))
			}
			before.Store(new(func() { writer.lease(ino, fs.LeaseExclusive); grow(1) }))
			seen := make(chan fs.Attr, 1)
			go func() { seen <- must.Get(read(t.Context(), s.Mount(nil), ino)) }()
			synctest.Wait()
			grow(2)
			must.Succeed(t, writer.CloseSession(t.Context(), writer.s))
			if a := <-seen; a.Size != 2 {
				t.Errorf("%s has seen the size %d, from the middle of a flush", name, a.Size)
			}
		})
	}
}
