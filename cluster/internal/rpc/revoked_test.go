package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/httpserver"
	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/test/must"
)

func revoke(t *Transport, names ...string) { t.SetTrust(t.tls.Trust(names, nil), nil) }

// A node ends its connections with the holder of a revoked certificate, and makes and accepts no new
// ones. All others are not affected.
func TestRevokedCertificate_EndsConnectionsInBothDirections(t *testing.T) {
	ca := testCA(t)
	a := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	serveHealth(t, a)
	mount := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleMount)})
	admin := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleAdmin)})
	ctx := clustertest.Context(t, 20*time.Second)
	for _, d := range []*Dialer{mount, admin} {
		if err := checkHealth(ctx, t, d, a.Addr()); err != nil {
			t.Fatal(err)
		}
	}
	open := func() int {
		a.mux.revoked.mu.Lock()
		defer a.mux.revoked.mu.Unlock()
		return len(a.mux.revoked.open)
	}
	before := open()
	revoke(a, "the-mount")
	must.Happen(t, 10*time.Second, "the connection ends", func() bool { return open() < before })
	must.Happen(t, 10*time.Second, "new connections are refused", func() bool { // the first call may find the old one
		err := checkHealth(ctx, t, mount, a.Addr())
		return err != nil && strings.Contains(err.Error(), "was revoked")
	})
	if err := checkHealth(ctx, t, admin, a.Addr()); err != nil {
		t.Errorf("a call with another certificate: %v", err)
	}

	b := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	revoke(b, "the-node")
	if conn, err := RaftLayer[string](b).Dial(a.Addr(), 5*time.Second); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("the node connects to a revoked one: %v, %v", conn, err)
	}

	revoke(a)
	must.Happen(t, 10*time.Second, "the certificate is valid again", func() bool {
		return checkHealth(ctx, t, mount, a.Addr()) == nil
	})
}

func TestClient_LeavesANodeThatItLearnsIsRevoked_AndReturnsAfterAnUndo(t *testing.T) {
	ca := testCA(t)
	a := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	serveHealth(t, a)
	mount := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleMount)})
	ctx := clustertest.Context(t, 20*time.Second)
	must.Succeed(t, checkHealth(ctx, t, mount, a.Addr()))

	mount.TrustNodes(mount.tls.Trust([]string{"the-node"}, nil))
	if err := checkHealth(ctx, t, mount, a.Addr()); err == nil {
		t.Error("the open connection still works")
	}
	must.Happen(t, 10*time.Second, "the client says why it has no cluster", func() bool {
		return checkHealth(ctx, t, mount, a.Addr()) != nil && errors.Is(mount.CertificateProblem(), errFormerNode)
	})
	if errors.Is(mount.CertificateProblem(), fs.ErrPermission) {
		t.Error("the client takes its own certificate for refused")
	}

	mount.TrustNodes(pki.Trust{})
	must.Happen(t, 10*time.Second, "it connects again", func() bool { return checkHealth(ctx, t, mount, a.Addr()) == nil })
}

// An HTTP request that runs when its sender's certificate is revoked ends, too: an upload could take
// hours.
func TestRevokedCertificate_EndsRunningHTTPRequests(t *testing.T) {
	ca := testCA(t)
	node := credentialsFor(t, ca, pki.RoleNode)
	a := listen(t, Config{TLS: node})
	ln, err := httpserver.Listen(t.Context(), "127.0.0.1:0", true, nil, "--http", nil)
	if err != nil {
		t.Fatal(err)
	}
	began, ended := make(chan struct{}, 1), make(chan error, 1)
	server := httpserver.New(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		done, err := a.AdmitHTTP(r)
		if err != nil {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		defer done()
		began <- struct{}{}
		_, err = io.Copy(io.Discard, r.Body)
		ended <- err
	}), nil)
	go func() { _ = server.Serve(tls.NewListener(ln, node.ServerForAll("http/1.1"))) }() // ends with Close
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: credentialsFor(t, ca, pki.RoleMount).Client(),
		DisableKeepAlives: true}}
	upload, more := io.Pipe()
	go func() {
		if reply, err := client.Post("https://"+ln.Addr().String(), "", upload); err == nil {
			_ = reply.Body.Close()
		}
	}()
	defer more.Close()
	if _, err := more.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	<-began
	revoke(a, "somebody")
	select {
	case err := <-ended:
		t.Fatalf("the request of another has ended: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	revoke(a, "the-mount")
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the upload is complete")
		}
	case <-time.After(10 * time.Second):
		t.Fatal("the upload goes on")
	}
	reply, err := client.Get("https://" + ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _ = reply.Body.Close(); reply.StatusCode != http.StatusForbidden {
		t.Errorf("a new request: %d", reply.StatusCode)
	}
	a.mux.revoked.mu.Lock()
	defer a.mux.revoked.mu.Unlock()
	if n := len(a.mux.revoked.open); n > 0 {
		t.Errorf("%d connections are registered after their requests", n)
	}
}

func TestExpiredCertificate_IsRefusedOnAnOpenHTTPConnection(t *testing.T) {
	ca := testCA(t)
	a := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	leaf := *credentialsFor(t, ca, pki.RoleMount).Leaf()
	r := &http.Request{TLS: &tls.ConnectionState{PeerCertificates: []*x509.Certificate{&leaf}}}
	if _, err := a.AdmitHTTP(r); err != nil {
		t.Fatal(err)
	}
	leaf.NotAfter = time.Now().Add(-time.Second)
	if _, err := a.AdmitHTTP(r); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("after the certificate has expired: %v", err)
	}
}
