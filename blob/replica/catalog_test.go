package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/raftmeta/command"
)

// metadataAt says whose metadata the keepers use, apart from the leader's tasks.
type metadataAt string

const (
	own     metadataAt = "own node"
	others  metadataAt = "other nodes"
	varying metadataAt = "own node sometimes" // as nodes get and lose their metadata
)

// withEachCatalog runs a test with each implementation of Catalog.
func withEachCatalog(t *testing.T, test func(t *testing.T, from metadataAt)) {
	for _, from := range []metadataAt{own, others, varying} {
		t.Run(string(from), func(t *testing.T) { test(t, from) })
	}
}

// catalog returns the catalog of a node that has just been started.
func (n *node) catalog() catalog.Catalog {
	seen := &catalog.Seen{}
	local := &catalog.Local{Source: n, Seen: seen}
	remote := catalog.NewClient(seen, n.metadataPeers, func(addr string) (grpc.ClientConnInterface, error) {
		return &catalogConn{n.w.nodes[fs.NodeID(addr)]}, nil
	})
	switch n.w.metadata {
	case others:
		return remote
	case varying:
		return &catalog.Switch{Local: local, Remote: remote, HasLocal: func() bool { return n.w.oneIn(2) }}
	}
	return local
}

// metadataPeers returns the other nodes, in random order. Each has applied a different part of the log.
func (n *node) metadataPeers() (peers []string) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, id := range n.w.ids {
		if id != n.id && !n.w.nodes[id].down.Load() {
			peers = append(peers, string(id))
		}
	}
	if n.w.chance != nil {
		n.w.chance.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	}
	return peers
}

// catalogConn passes calls of the catalog service to a node, as messages.
type catalogConn struct{ to *node }

func (c *catalogConn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	if c.to.w.oneIn(15) {
		return errLost
	}
	for _, m := range blobpb.Catalog_ServiceDesc.Methods {
		if m.MethodName != path.Base(method) {
			continue
		}
		answer, err := m.Handler(catalog.NewServer(c.to, 0), ctx, func(req any) error { return copyMessage(req, args) }, nil)
		if err != nil {
			return err
		}
		return copyMessage(reply, answer)
	}
	return fs.ErrNotSupported
}

func copyMessage(to, from any) error {
	data, err := proto.Marshal(from.(proto.Message))
	if err != nil {
		return err
	}
	return proto.Unmarshal(data, to.(proto.Message))
}

func (c *catalogConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, fs.ErrNotSupported
}

// forget removes a written blob from the metadata, as if the metadata were older than the blob.
func forget(w *world, p []*write) {
	discard(w, p)
	w.decide(&command.DeleteBlobs{Blobs: []fs.BlobID{p[0].id}})
}

// recoverCluster makes a leader whose term is as high as after raftmeta.MakeSoleVoter.
func recoverCluster(w *world) {
	w.term = 1 << 20
	w.lead("a")
	w.catchUp()
}

// If the cluster is recovered while a node runs, the node must not drop copies of blobs that the
// recovered metadata does not have: metadata that was set aside may list them.
func TestInspect_KeepsUnlistedBlobsAfterARecovery(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		w := newWorldWith(t, from, "a", "b", "c")
		defer w.close()
		n := w.nodes["c"]
		p := written(w, w.newWriter(), 1, w.ids...)
		w.catchUp()
		inspect := func() {
			t.Helper()
			if err := n.keeper.inspectOnce(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		inspect()
		forget(w, p)
		before := w.end()
		recoverCluster(w)
		for range 2 {
			if inspect(); !n.has(p[0].id) {
				t.Fatal("the node has dropped its copy")
			}
		}
		// After a restart, a node that applies the log again also passes the recovery.
		n.restart()
		n.apply(before)
		if inspect(); from == own && !n.has(p[0].id) {
			t.Error("the node has dropped its copy because of old metadata")
		}
		w.catchUp()
		if inspect(); n.has(p[0].id) {
			t.Error("the node still has its copy after a restart")
		}
	})
}

// The same holds for a node that had no blobs when it looked at the metadata last.
func TestSettle_KeepsUnlistedBlobsOfANewNodeAfterARecovery(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		w := newWorldWith(t, from, "a", "b", "c")
		defer w.close()
		n := w.nodes["c"]
		w.catchUp()
		if err := n.keeper.settler.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		p := written(w, w.newWriter(), 1, w.ids...)
		w.catchUp()
		forget(w, p)
		recoverCluster(w)
		for range 2 {
			if err := n.keeper.inspectOnce(t.Context()); err != nil || !n.has(p[0].id) {
				t.Fatal("the node has dropped its copy", err)
			}
		}
	})
}

// A node may be down while the cluster is recovered. It looks at its copies before a leader has told it to keep
// them.
func TestSettle_KeepsUnlistedBlobsIfTheClusterWasRecoveredMeanwhile(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		w := newWorldWith(t, from, "a", "b", "c")
		defer w.close()
		n := w.nodes["c"]
		p := written(w, w.newWriter(), 1, w.ids...)
		w.catchUp()
		forget(w, p)
		recoverCluster(w)
		for _, term := range []uint64{2 << 20, 1, 1<<20 + 1} {
			n.restart()
			cfg := n.keeper.env.KeeperConfig
			cfg.Term = term
			var err error
			if n.keeper, err = newKeeper(cfg); err != nil {
				t.Fatal(err)
			}
			err = n.keeper.inspectOnce(t.Context())
			if outdated := term == 2<<20; errors.Is(err, fs.ErrUnavailable) != outdated {
				t.Errorf("the node knows term %d: %v", term, err)
			}
			if keep := term != 1<<20+1; n.has(p[0].id) != keep {
				t.Errorf("the node knows term %d, and has its copy: %v", term, !keep)
			}
		}
	})
}

// unreachable is the catalog of a node that can reach none of the nodes with the metadata.
type unreachable struct{ catalog.Catalog }

func (unreachable) Judge(context.Context, *catalog.Copies) (*catalog.Judgment, error) {
	return nil, fs.ErrUnavailable
}

// withoutLeader is the catalog of a node that has metadata, but cannot reach the leader.
type withoutLeader struct{ catalog.Catalog }

func (withoutLeader) Committed(context.Context) (uint64, error) { return 0, errLost }

// failingLookups is a catalog that cannot return single blobs.
type failingLookups struct{ catalog.Catalog }

func (failingLookups) Blob(context.Context, fs.BlobID) (*catalog.Blob, catalog.Position, error) {
	return nil, catalog.Position{}, errLost
}

func TestKeeper_WarnsOnceWhileTheMetadataCannotBeReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		n, log := w.nodes["c"], &bytes.Buffer{}
		if _, err := n.disk.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1},
			blob.New(fs.BlobID{Session: 1, Counter: 1}, []byte("x"))); err != nil {
			t.Fatal(err)
		}
		cfg := n.keeper.env.KeeperConfig
		cfg.Catalog, cfg.Logger = unreachable{cfg.Catalog}, slog.New(slog.NewTextHandler(log, nil))
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for range 1800 {
			k.Sweep()
			time.Sleep(2 * time.Second)
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
		if lines := strings.Count(log.String(), "could not be settled"); lines != 1 {
			t.Errorf("in an hour the node has logged %d lines", lines)
		}
	})
}

// largeCatalog is a catalog of ten million blobs of other nodes, which needs a while to list them.
type largeCatalog struct {
	catalog.Catalog
	began   time.Time
	perHour float64 // log entries
	lists   atomic.Int64
}

func (c *largeCatalog) Overview(ctx context.Context, node fs.NodeID) (*catalog.Overview, error) {
	o, err := c.Catalog.Overview(ctx, node)
	if err == nil {
		o.At.Index += uint64(time.Since(c.began).Hours() * c.perHour)
	}
	return o, err
}

func (c *largeCatalog) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*catalog.Page, error) {
	c.lists.Add(1)
	time.Sleep(10 * time.Second)
	p, err := c.Catalog.Expected(ctx, node, after)
	if err == nil {
		p.Examined = 10_000_000
	}
	return p, err
}

func TestKeeper_ListsItsBlobsLessOftenIfThereAreMany(t *testing.T) {
	for name, c := range map[string]struct {
		perHour float64
		min     int64
		max     int64
	}{
		"busy":       {100_000, 10, int64(10*time.Hour/(10_000_000*reconcile.InspectRest)) + 1},
		"little use": {200, 5, 10},
		"idle":       {0, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a", "b", "c")
				defer w.close()
				cfg := w.nodes["c"].keeper.env.KeeperConfig
				large := &largeCatalog{Catalog: cfg.Catalog, began: time.Now(), perHour: c.perHour}
				cfg.Catalog, cfg.ScrubFile = large, filepath.Join(t.TempDir(), "scrub")
				if err := os.WriteFile(cfg.ScrubFile, fmt.Appendf(nil, `{"Began":%q,"Done":true}`,
					time.Now().Format(time.RFC3339)), 0o600); err != nil {
					t.Fatal(err) // a scrub lists the blobs, too
				}
				k, err := StartKeeper(cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = k.Close() }()
				time.Sleep(10 * time.Hour)
				if n := large.lists.Load(); n < c.min || n > c.max {
					t.Errorf("the keeper has listed its blobs %d times in 10 hours", n)
				}
			})
		})
	}
}

// interruptedCatalog fails after ten million records, until some time.
type interruptedCatalog struct {
	catalog.Catalog
	until time.Time
}

func (c interruptedCatalog) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*catalog.Page, error) {
	switch {
	case time.Now().After(c.until):
		return c.Catalog.Expected(ctx, node, after)
	case after.IsZero():
		return &catalog.Page{Examined: 10_000_000, Last: fs.BlobID{Session: 1, Counter: 1}}, nil
	}
	return nil, fs.ErrUnavailable
}

func TestKeeper_SoonRepeatsALargeInspectionThatHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		cfg := w.nodes["c"].keeper.env.KeeperConfig
		cfg.Catalog = interruptedCatalog{cfg.Catalog, time.Now().Add(10 * time.Second)}
		cfg.ScrubFile = filepath.Join(t.TempDir(), "scrub") // the end of a scrub would start an inspection
		if err := os.WriteFile(cfg.ScrubFile, fmt.Appendf(nil, `{"Began":%q,"Done":true}`, time.Now().Format(time.RFC3339)), 0o600); err != nil {
			t.Fatal(err)
		}
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		time.Sleep(time.Minute)
		if k.Counts().Whole == 0 {
			t.Error("the node still does not know whether it has its copies")
		}
	})
}

func TestKeeper_KnowsItsCopiesAfterAScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		cfg := w.nodes["c"].keeper.env.KeeperConfig
		cfg.Catalog = &largeCatalog{Catalog: cfg.Catalog}
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		time.Sleep(time.Minute)
		k.Scrub()
		for second := range 120 {
			if time.Sleep(time.Second); k.Counts().Whole == 0 {
				t.Fatalf("%d s after the start of a scrub, the copies are in doubt", second)
			}
		}
	})
}
