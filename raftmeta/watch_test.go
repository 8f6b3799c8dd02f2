package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
)

// collect reads events until one has the given path.
func collectUntil(t *testing.T, s fs.ChangeStream, path string) (list []fs.Change, missing bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for {
		c, err := s.Recv(ctx)
		if err != nil {
			t.Fatalf("%v; told so far: %+v", err, list)
		}
		list, missing = append(list, c.List...), missing || c.Missing
		for _, x := range c.List {
			if x.Path == path {
				return list, missing
			}
		}
	}
}

func (n *Node) watch(t *testing.T, r fs.WatchRequest) fs.ChangeStream {
	t.Helper()
	s, err := n.Watch(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// The leader and the followers report the same changes, with the same positions, each once.
func TestWatch_EveryNodeTellsTheSame(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("before")))
		c.converge()
		streams := map[fs.NodeID]fs.ChangeStream{}
		for id, n := range c.nodes {
			streams[id] = n.watch(t, fs.WatchRequest{Path: "/"})
		}
		for _, name := range []string{"a", "b", "end"} {
			c.must(c.leader(), s.tx(s.create(name)))
		}
		for id, stream := range streams {
			list, missing := collectUntil(t, stream, "/end")
			if missing || len(list) != 3 || list[0].Path != "/a" || list[1].Path != "/b" || list[0].Session != s.ID {
				t.Errorf("%s: %+v, missing %v", id, list, missing)
			}
			again := c.nodes[id].watch(t, fs.WatchRequest{Path: "/", After: list[0].Position})
			if more, missing := collectUntil(t, again, "/end"); missing || len(more) != 2 || more[0] != list[1] {
				t.Errorf("%s, behind %v: %+v, missing %v", id, list[0].Position, more, missing)
			}
		}
	})
}

func TestWatch_OfWhatACallerMayNotSeeIsRefused(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n, s := c.leader(), c.session()
		d, f := s.create("d"), s.create("f")
		d.Type = fs.TypeDir
		c.must(n, s.tx(d, f))
		bound := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Name: "x", Role: "mount", Scope: fs.Scope{Subtree: "/d"}}})
		for _, x := range []struct {
			ctx  context.Context
			r    fs.WatchRequest
			want error
		}{
			{t.Context(), fs.WatchRequest{Path: "/none"}, fs.ErrNotExist}, {t.Context(), fs.WatchRequest{Path: "/f/g"}, fs.ErrNotDir},
			{t.Context(), fs.WatchRequest{Ino: 1 << 40}, fs.ErrNotExist}, {t.Context(), fs.WatchRequest{Path: "/f"}, nil},
			{bound, fs.WatchRequest{Path: "/"}, fs.ErrAccess}, {bound, fs.WatchRequest{Path: "/f"}, fs.ErrAccess},
			{bound, fs.WatchRequest{Path: "/dd"}, fs.ErrAccess},
			{bound, fs.WatchRequest{Ino: f.Ino}, fs.ErrAccess}, {bound, fs.WatchRequest{Path: "/d"}, nil},
			{bound, fs.WatchRequest{Ino: d.Ino}, nil},
		} {
			stream, err := n.Watch(x.ctx, x.r)
			if !errors.Is(err, x.want) || (err == nil) != (x.want == nil) {
				t.Errorf("%+v: %v, want %v", x.r, err, x.want)
			}
			if err == nil {
				_ = stream.Close()
			}
		}
	})
}

// A follower that gets a snapshot instead of log entries reports that changes were lost.
func TestWatch_SnapshotInThePlaceOfEntriesIsAGap(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 1 })
		s := c.session()
		c.must(c.leader(), s.tx(s.create("before")))
		c.converge()
		late := c.follower()
		stream := late.watch(t, fs.WatchRequest{Path: "/"})
		c.setCut(late.cfg.ID, true)
		for i := range 2 * consensus.EntriesMax { // more than one message that is under way may hold
			c.retry(s.tx(s.create(fmt.Sprint("f", i))))
		}
		if err := c.leader().raft.Load().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		c.setCut(late.cfg.ID, false)
		c.converge()
		c.retry(s.tx(s.create("end")))
		list, missing := collectUntil(t, stream, "/end")
		if !missing {
			t.Errorf("%+v, and nothing is said to be missing", list)
		}
	})
}

func TestWatch_EndsWithTheNode(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.leader()
		stream := n.watch(t, fs.WatchRequest{Path: "/"})
		if _, err := stream.Recv(t.Context()); err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() {
			for {
				if _, err := stream.Recv(t.Context()); err != nil {
					done <- err
					return
				}
			}
		}()
		c.stop(n.cfg.ID)
		if err := <-done; !errors.Is(err, fs.ErrClosed) {
			t.Error(err)
		}
	})
}

// A restarted node does not know the changes from before, also before a leader has told it what is
// committed.
func TestWatch_RestartIsAGap(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("seen")))
		c.converge()
		id := c.follower().cfg.ID
		seen := fs.Position{Index: c.node(id).store.State.Applied(), N: 1 << 20}
		c.must(c.leader(), s.tx(s.create("missed")))
		c.converge()
		c.stop(id)
		c.mu.Lock()
		c.cut[id] = true
		c.mu.Unlock()
		stream := c.start(id).watch(t, fs.WatchRequest{Path: "/", After: seen})
		c.setCut(id, false)
		c.must(c.leader(), s.tx(s.create("end")))
		if list, missing := collectUntil(t, stream, "/end"); !missing {
			t.Errorf("a watcher was told %+v, and not that changes are missing", list)
		}
	})
}
