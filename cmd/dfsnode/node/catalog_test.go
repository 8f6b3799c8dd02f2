package node

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/blob"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

// startNode starts a node on loopback, and stops it at the end of the test.
func startNode(t *testing.T, name, join string, change func(*Node)) *Node {
	t.Helper()
	cfg := Config{
		Name: name, Dir: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", HTTP: "off",
		Metrics: "off", Join: join,
		Voters: 3, Replicas: 3, MinReplicas: 2, Placement: "weighted", SessionTimeout: 2 * time.Second,
		GarbageGrace: time.Second, ReplaceAfter: time.Minute, SweepInterval: time.Hour,
	}
	if join == "" {
		cfg.BootstrapExpect = 1
	}
	cfg.Log.Level, cfg.Log.Format = "info", "text"
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n, err := Open(t.Context(), cfg, Deps{Version: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	change(n)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; ctx.Err() == nil {
			t.Errorf("node %s: %v", name, err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func TestNodesThatAskOthersForTheMetadata_KeepTheirBlobs(t *testing.T) {
	tier.Timing.Test(t)
	t.Parallel()
	first := startNode(t, "n1", "", func(*Node) {})
	nodes := []*Node{first}
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, startNode(t, name, first.Gossip(), func(n *Node) {
			n.catalog.HasLocal = func() bool { return false }
		}))
	}
	must.Eventually(t, time.Minute, func() error { // the nodes are members
		for _, n := range nodes {
			if o, err := n.overview(t.Context()); err != nil || len(o.Nodes) != 3 || o.MinReplicas != 2 ||
				n.keeper.running.Load() == nil {
				return fmt.Errorf("node %s: %+v, %w", n.ID(), o, err)
			}
		}
		return nil
	})
	cfg := mount.Config{Hosts: first.Addr(), Dir: "/test", WritePolicy: "weighted", ReadPolicy: "p2c",
		DirtyMax: 64 << 20, FlushAge: time.Minute, ConnectTimeout: 20 * time.Second, OpTimeout: 20 * time.Second}
	c, err := mount.Open(t.Context(), cfg, mount.Deps{Version: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(context.WithoutCancel(t.Context())) }()
	w := &boundWorld{t: t, node: first}
	ino := w.write(c.FS, fs.RootIno, "file", pattern(300_000, 1))
	if err := c.FS.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, info, _ := w.layout(ino)
	isLive := func(n *Node) error {
		list, err := n.store.List(t.Context(), fs.BlobID{}, blob.ListMax)
		if i := slices.IndexFunc(list, func(e blob.Entry) bool { return e.ID == info.ID }); err != nil ||
			i < 0 || list[i].Staged {
			return fmt.Errorf("node %s has %+v, %w", n.ID(), list, err)
		}
		return nil
	}
	for _, n := range nodes {
		must.Eventually(t, time.Minute, func() error { return isLive(n) }) // the copies are live
	}
	lost := nodes[1]
	if err := lost.store.Delete(t.Context(), []fs.BlobID{info.ID}); err != nil {
		t.Fatal(err)
	}
	keeper := lost.keeper.running.Swap(nil) // as just after the start
	lost.keeper.suspect(info.ID)
	lost.keeper.running.Store(keeper)
	must.Eventually(t, time.Minute, func() error { return isLive(lost) }) // the lost copy is replaced
	// No decision of Raft tells the node that nobody needs these copies. Inspections, which also drop them,
	// are 5 s, 10 s, 20 s … apart.
	began := time.Now()
	for i := range uint64(4) {
		stray := blob.New(fs.BlobID{Session: 1, Counter: 1<<40 + i}, pattern(1000, 2))
		if _, err := lost.store.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: blob.HealSession, Seq: 1}, Epoch: 1},
			stray); err != nil {
			t.Fatal(err)
		}
		must.Eventually(t, time.Minute, func() error { // the stray copy is dropped
			if staged, err := lost.store.Staged(t.Context()); err != nil || len(staged) > 0 {
				return fmt.Errorf("%+v, %w", staged, err)
			}
			return nil
		})
	}
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("it took %v to drop four copies one after the other", took)
	}
	if err := c.FS.Setxattr(t.Context(), fs.RootIno, fs.XattrTrash, []byte(fs.TrashOff), 0); err != nil {
		t.Fatal(err)
	}
	if err := c.FS.Unlink(t.Context(), fs.RootIno, "file"); err != nil {
		t.Fatal(err)
	}
	if err := c.FS.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		must.Eventually(t, time.Minute, func() error { // the copies are deleted
			if isLive(n) == nil {
				return fmt.Errorf("node %s still has the blob", n.ID())
			}
			return nil
		})
	}
}

// A node without metadata asks another one for the status. That answers it as a node, which may see all mounts.
func TestNodeWithoutMetadata_ShowsNoMountsToCallersOfASubtree(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	first := startNode(t, "n1", "", func(n *Node) { n.cfg.SessionTimeout = time.Minute }) // the session sends no keepalives
	for _, name := range []string{"n2", "n3"} {
		startNode(t, name, first.Gossip(), func(*Node) {})
	}
	must.Eventually(t, time.Minute, func() error { // three nodes have the metadata
		r, err := first.meta.Raft(t.Context())
		if err != nil || len(r.Servers) != 3 {
			return fmt.Errorf("%+v, %w", r, err)
		}
		return nil
	})
	n := startNode(t, "n4", first.Gossip(), func(n *Node) { n.cfg.Metadata = fs.MetadataNo })
	if _, err := first.meta.OpenSession(t.Context(), fs.Mount{Host: "h", Path: "/mnt"}); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, time.Minute, func() error { // the feature level rises
		return first.meta.NoteHistory(t.Context(), []fs.HistoryEntry{{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: "n2"}})
	})
	must.Eventually(t, time.Minute, func() error { // the node shows the mount
		s, err := n.Admin().Status(t.Context())
		if err != nil || len(s.Sessions) == 0 || len(s.Standing) == 0 || s.Applied > 0 {
			return fmt.Errorf("%+v, %w", s, err)
		}
		return nil
	})
	limited := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Name: "laptop", Role: "mount",
		Scope: fs.Scope{Subtree: "/in"}}})
	if s, err := n.Admin().Status(limited); err != nil || len(s.Sessions)+len(s.Standing) > 0 {
		t.Errorf("a caller who is restricted to a subtree gets %+v, %v", s, err)
	}
}
