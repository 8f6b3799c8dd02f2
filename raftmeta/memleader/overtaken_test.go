package memleader

import (
	"context"
	"errors"
	"fmt"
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

func TestRead_WaitsForALeaseThatWasGrantedAfterItsAdmission(t *testing.T) {
	changeFile := func(s *scene, _ fs.Ino) {
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.laptop.must(&fs.Setattr{Ino: s.file, Set: fs.SetSize, Size: 1, Time: 2})
	}
	changeDir := func(s *scene, _ fs.Ino) {
		s.laptop.lease(s.dir, fs.LeaseExclusive)
		s.laptop.add(s.dir, "first", fs.TypeRegular)
	}
	create := func(s *scene, ino fs.Ino) {
		s.laptop.must(&fs.Create{Parent: s.dir, Name: "new", Ino: ino, Type: fs.TypeDir, Time: 2})
		s.laptop.lease(ino, fs.LeaseExclusive)
	}
	for name, c := range map[string]struct {
		overtake func(s *scene, unused fs.Ino)
		read     func(s *scene, unused fs.Ino) error
	}{
		"pin":     {changeFile, func(s *scene, _ fs.Ino) error { return errOf(s.other.Pin(s.t.Context(), s.other.s, s.file)) }},
		"listing": {changeDir, func(s *scene, _ fs.Ino) error { return errOf(s.other.Readdir(s.t.Context(), s.dir, 0, 10)) }},
		"missing name": {changeDir, func(s *scene, _ fs.Ino) error {
			if _, err := s.other.Lookup(s.t.Context(), s.dir, "second"); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("the lookup returns %v", err)
			}
			return nil
		}},
		"new inode":     {create, func(s *scene, ino fs.Ino) error { return errOf(s.other.Getattr(s.t.Context(), ino)) }},
		"new directory": {create, func(s *scene, ino fs.Ino) error { return errOf(s.other.Readdir(s.t.Context(), ino, 0, 10)) }},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				log, unused := s.hook(), s.laptop.newIno()
				log.before.Store(new(func() { c.overtake(s, unused) }))
				s.wantWaitFor(s.laptop, func() error { return c.read(s, unused) })
			})
		})
	}
}

func TestWalk_HasNoPartOfADirectoryThatHasGrownMeanwhile(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		sub := s.laptop.add(s.dir, "sub", fs.TypeDir)
		s.laptop.lease(s.file, fs.LeaseExclusive) // the listing waits a moment for it
		call, done := &fs.LeaseCall{Want: fs.LeaseShared, Walk: fs.Walk{Entries: 10}}, make(chan error)
		go func() { done <- errOf(s.other.Readdir(s.other.wanting(call), fs.RootIno, 0, 10)) }()
		synctest.Wait()
		s.laptop.add(sub, "a", fs.TypeRegular)
		s.laptop.add(sub, "b", fs.TypeRegular)
		must.Succeed(t, <-done)
		for _, l := range call.Listings {
			if l.Dir == sub && len(l.Entries) != 2 {
				t.Errorf("directory %d is listed with %d entries", l.Dir, len(l.Entries))
			}
		}
	})
}
