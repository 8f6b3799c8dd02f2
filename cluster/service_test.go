package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/clustertest"
	"dfs/fs"
)

// machine is a node without Raft: transport, ring, gRPC service and bootstrap, connected as in
// dfsnode.
type machine struct {
	id   string
	ring *Ring
	boot *Bootstrap
	out  chan Outcome
}

func startMachine(t *testing.T, id string, expect int, founded *atomic.Int32, gossip string, join ...string) *machine {
	t.Helper()
	tr := listen(t)
	cfg := RingConfig{Node: fs.NodeID(id), Listen: gossip, Join: join, Addr: tr.Addr(), Expect: expect, Dialer: tr.Dialer,
		Log: clustertest.Log(t)}
	ring, err := OpenRing(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ring.Abandon() }) // the test has its result already
	boot, err := NewBootstrap(BootstrapConfig{
		Node: cfg.Node, Addr: cfg.Addr, Expect: expect, Dir: t.TempDir(), View: ring, Promise: PromiseOver(tr.Dialer),
		Log:         cfg.Log,
		FormCluster: func(context.Context, *Proposal) error { founded.Add(1); return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(ServerConfig{})
	RegisterService(server, ServiceConfig{Node: cfg.Node, Version: "v1", Cluster: ring.Cluster, Promise: boot.Promise})
	served := make(chan error, 1)
	go func() { served <- server.Serve(tr.GRPCListener()) }()
	m := &machine{id: id, ring: ring, boot: boot, out: make(chan Outcome, 1)}
	ctx, cancel := context.WithCancel(t.Context())
	ran := make(chan struct{})
	go func() {
		defer close(ran)
		out, err := boot.Run(ctx)
		if err == nil {
			err = ring.SetCluster(out.Cluster)
		}
		if err != nil && ctx.Err() == nil {
			t.Errorf("%s: %v", id, err)
		}
		m.out <- out
	}()
	t.Cleanup(func() {
		cancel()
		<-ran
		server.Stop()
		<-served
	})
	return m
}

func TestBootstrap_OverRealGossipAndRPCFormsOneCluster(t *testing.T) {
	var founded atomic.Int32
	var seeds []string
	for range 3 {
		seeds = append(seeds, clustertest.FreePort(t))
	}
	var all []*machine
	for i, id := range []string{"c", "a", "b"} {
		all = append(all, startMachine(t, id, 3, &founded, seeds[i], seeds...))
	}
	all = append(all, startMachine(t, "d", 3, &founded, "127.0.0.1:0", seeds...))
	var cluster string
	for _, m := range all {
		select {
		case out := <-m.out:
			if cluster == "" {
				cluster = out.Cluster
			}
			if out.Cluster != cluster || out.Cluster == "" {
				t.Errorf("%s ended in cluster %q, not %q", m.id, out.Cluster, cluster)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("%s: %s", m.id, m.boot.Status())
		}
	}
	if founded.Load() != 1 {
		t.Errorf("founded %d times", founded.Load())
	}
}

func TestSayHello_IdentifiesTheNodeAndRefusesAnotherCluster(t *testing.T) {
	tr := listen(t)
	server := NewServer(ServerConfig{})
	RegisterService(server, ServiceConfig{Node: "a", Version: "v7", Cluster: func() string { return "one" }})
	done := make(chan error, 1)
	go func() { done <- server.Serve(tr.GRPCListener()) }()
	t.Cleanup(func() { server.Stop(); <-done })
	d := listen(t).Dialer
	ctx := clustertest.Context(t, 10*time.Second)
	for _, own := range []string{"", "one"} {
		h, err := SayHello(ctx, d, tr.Addr(), Hello{Node: "b", Cluster: own})
		if want := (Hello{Node: "a", Cluster: "one", Version: "v7"}); err != nil || h != want {
			t.Errorf("from a node of cluster %q: got %+v, %v", own, h, err)
		}
	}
	if _, err := SayHello(ctx, d, tr.Addr(), Hello{Cluster: "two"}); !errors.Is(err, fs.ErrWrongCluster) ||
		!strings.Contains(err.Error(), "belongs to cluster one, not to two") {
		t.Errorf("from a node of another cluster: %v", err)
	}
	if _, err := SayHello(ctx, d, clustertest.FreePort(t), Hello{}); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("to a closed port: %v", err)
	}
	p := &Proposal{Cluster: "x", Founders: []Founder{{ID: "a", Addr: tr.Addr()}}}
	r, ok := errors.AsType[*RefusalError](PromiseOver(d)(ctx, p.Founders[0], p, true))
	if !ok || r.Verdict != VerdictMember || r.Cluster != "one" {
		t.Errorf("the reply of a member to a proposal: %+v", r)
	}
}

// Any proposal can be converted without a panic, and is the same after a conversion to protobuf and
// back.
func FuzzProposal(f *testing.F) {
	seed, err := proto.Marshal(toProto(&Proposal{Cluster: "c", Founders: []Founder{{ID: "a", Addr: "h:1"},
		{ID: "b", Addr: "h:2"}}}))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(bytes.Repeat([]byte("\x12\x00"), 100))
	f.Fuzz(func(t *testing.T, data []byte) {
		var m clusterpb.Proposal
		if proto.Unmarshal(data, &m) != nil {
			return
		}
		p := fromProto(&m)
		again := fromProto(toProto(p))
		if fmt.Sprint(p) != fmt.Sprint(again) {
			t.Errorf("%v became %v", p, again)
		}
	})
}

func listen(t *testing.T) *Transport {
	t.Helper()
	tr, err := Listen(t.Context(), Config{Listen: "127.0.0.1:0", Log: clustertest.Log(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	})
	return tr
}
