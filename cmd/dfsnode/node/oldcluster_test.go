package node

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/cluster"
	"dfs/fs"
)

// The first node of a cluster has lost its disk and starts again before the others.
func TestEmptyClusterOfOne_EndsWhenTheOldClusterCalls(t *testing.T) {
	cfg := Config{
		Name: "n1", Dir: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", HTTP: "off",
		Metrics: "off", BootstrapExpect: 1,
		Voters: 3, Replicas: 3, Placement: "weighted", SessionTimeout: 2 * time.Second, GarbageGrace: time.Second,
		ReplaceAfter: time.Minute, SweepInterval: time.Second,
	}
	cfg.Log.Level, cfg.Log.Format = "info", "text"
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n, err := Open(t.Context(), cfg, Deps{Version: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}()
	ended := make(chan error, 1)
	go func() { ended <- n.Run(t.Context()) }()
	for end := time.Now().Add(time.Minute); !n.member.leadsEmptyCluster(t.Context()); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no cluster is formed")
		}
	}
	conn, err := cluster.RaftLayer[raft.ServerAddress](n.transport).Dial(raft.ServerAddress(n.Addr()), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	const old = "n1#0123456789abcdef"
	if _, err := conn.Write(append([]byte{byte(len(old))}, old...)); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if !errors.Is(err, fs.ErrWrongCluster) || !strings.Contains(err.Error(), "--join") {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the node goes on")
	}
}
