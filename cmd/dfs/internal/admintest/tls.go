package admintest

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	dfsnode "dfs/cmd/dfsnode/node"
)

// Issued returns a directory with a new certificate.
func Issued(t *testing.T, ca string, role pki.Role) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), string(role))
	if err := pki.Issue(ca, out, pki.Request{Role: role, Name: string(role)}); err != nil {
		t.Fatal(err)
	}
	return out
}

// ServeTLS serves a handler with TLS like a node.
func ServeTLS(t *testing.T, ca string, h http.Handler) (addr string) {
	t.Helper()
	files, err := pki.FilesIn(Issued(t, ca, pki.RoleNode), pki.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, pki.RoleNode, nil)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := cluster.ListenHTTP(t.Context(), "127.0.0.1:0", false, c, "--http", nil)
	if err != nil {
		t.Fatal(err)
	}
	srv, done := cluster.HTTPServer(h, nil), make(chan error, 1)
	go func() { done <- srv.Serve(ln) }()
	t.Cleanup(func() {
		if err := errors.Join(srv.Close(), c.Close()); err != nil {
			t.Error(err)
		}
		<-done
	})
	return ln.Addr().String()
}

// NewCA returns the directory of a new authority.
func NewCA(t *testing.T) string {
	t.Helper()
	ca := filepath.Join(t.TempDir(), "ca")
	if err := pki.InitCA(ca); err != nil {
		t.Fatal(err)
	}
	return ca
}

// StartTLSCluster starts a cluster of one node. It returns the node's address and its --tls-dir.
func StartTLSCluster(t *testing.T, ca string) (addr, dir string) {
	t.Helper()
	cfg := dfsnode.Config{
		Name: "n1", Dir: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0",
		HTTP: "off", Metrics: "off", BootstrapExpect: 1, Voters: 3, Replicas: 1, Placement: "weighted",
		SessionTimeout: 10 * time.Second, GarbageGrace: time.Minute, ReplaceAfter: time.Minute, SweepInterval: time.Minute,
	}
	cfg.Log.Level, cfg.Log.Format, cfg.TLS.Dir = "info", "text", Issued(t, ca, pki.RoleNode)
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n, err := dfsnode.Open(t.Context(), cfg, dfsnode.Deps{Version: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- n.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n.Addr(), cfg.TLS.Dir
}
