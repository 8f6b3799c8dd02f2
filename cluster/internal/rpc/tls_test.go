package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/httpserver"
	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

const day = 24 * time.Hour

// testCA makes a certificate authority and returns its directory.
func testCA(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ca")
	if err := pki.InitCA(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// issueIn issues a certificate and returns the directory with its files.
func issueIn(t *testing.T, ca string, r pki.Request) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "x")
	if err := pki.Issue(ca, out, r); err != nil {
		t.Fatal(err)
	}
	return out
}

func credentialsFor(t *testing.T, ca string, role pki.Role) *pki.Credentials {
	t.Helper()
	files, err := pki.FilesIn(issueIn(t, ca, pki.Request{Role: role, Name: "the-" + string(role)}), role)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, role, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

type helloService struct {
	clusterpb.UnimplementedClusterServer
}

func (helloService) Hello(context.Context, *clusterpb.HelloRequest) (*clusterpb.HelloReply, error) {
	return &clusterpb.HelloReply{Node: "n", Cluster: "c", Version: "v"}, nil
}

func sayHello(ctx context.Context, d *Dialer, addr string) (*clusterpb.HelloReply, error) {
	conn, err := d.DialGRPC(addr)
	if err != nil {
		return nil, err
	}
	return clusterpb.NewClusterClient(conn).Hello(ctx, &clusterpb.HelloRequest{})
}

// serveHello runs the service by which nodes identify each other.
func serveHello(t *testing.T, tr *Transport, log *clustertest.LogBuffer) {
	t.Helper()
	s := NewServer(ServerConfig{Log: log.Logger()})
	clusterpb.RegisterClusterServer(s, helloService{})
	done := make(chan error, 1)
	go func() { done <- s.Serve(tr.GRPCListener()) }()
	t.Cleanup(func() {
		s.Stop()
		<-done
	})
}

func TestTLS_CarriesGRPCAndRaft(t *testing.T) {
	ca := testCA(t)
	a := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	serveHello(t, a, &clustertest.LogBuffer{})
	b := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	if h, err := sayHello(clustertest.Context(t, 10*time.Second), b.Dialer, a.Addr()); err != nil || h.Node != "n" {
		t.Fatalf("%v, %v", h, err)
	}
	echo := RaftLayer[string](a)
	go func() {
		conn, err := echo.Accept()
		if err != nil {
			return // the test has failed already
		}
		_, _ = io.Copy(conn, io.LimitReader(conn, 4))
		endpoint.Drop(conn)
	}()
	conn, err := RaftLayer[string](b).Dial(a.Addr(), 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer endpoint.Drop(conn)
	if _, ok := conn.(*dialled).Conn.(*tlsConn); !ok {
		t.Fatalf("the Raft connection is a %T and does not use TLS", conn.(*dialled).Conn)
	}
	if _, err := io.WriteString(conn, "vote"); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(conn)
	if string(got) != "vote" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
}

// replyTo connects with any certificate or none, sends a preamble, and returns all that the
// listener sends. Our own Dialer would refuse some of these certificates itself.
func replyTo(t *testing.T, addr string, proto Protocol, certs ...tls.Certificate) string {
	t.Helper()
	conn := tls.Client(clustertest.RawDial(t, addr), &tls.Config{
		InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &append(certs, tls.Certificate{})[0], nil
		},
	})
	if err := conn.SetDeadline(time.Now().Add(2 * preambleTimeout)); err != nil {
		t.Fatal(err)
	}
	if err := writePreamble(conn, preamble{preambleVersion, byte(proto)}); err != nil {
		return ""
	}
	reply, _ := io.ReadAll(conn) // ends with a TLS alert or the end of the connection
	return string(reply)
}

func loadPair(t *testing.T, dir, name string) tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

func TestInvalidCertificates_AreRefusedAndOnlyTheLogSaysWhy(t *testing.T) {
	ca, other := testCA(t), testCA(t)
	pair := func(ca string, r pki.Request) []tls.Certificate {
		r.Name = "x"
		return []tls.Certificate{loadPair(t, issueIn(t, ca, r), "x")}
	}
	node := credentialsFor(t, ca, pki.RoleNode)
	for name, c := range map[string]struct {
		certs  []tls.Certificate
		proto  Protocol
		reason string // in the log
		reply  string
	}{
		"none":       {nil, ProtocolGRPC, "didn't provide a certificate", ""},
		"another CA": {pair(other, pki.Request{Role: pki.RoleNode}), ProtocolGRPC, "unknown authority", ""},
		"expired": {pair(ca, pki.Request{Role: pki.RoleNode, From: time.Now().Add(-3 * day), Days: 1}),
			ProtocolRaft, "expired", ""},
		"not yet valid": {pair(ca, pki.Request{Role: pki.RoleNode, From: time.Now().Add(day), Days: 1}), ProtocolRaft,
			"not yet valid", ""},
		"a mount as node":  {pair(ca, pki.Request{Role: pki.RoleMount}), ProtocolRaft, "may not use raft", "\xdfdfs\x01\x03"},
		"an admin as node": {pair(ca, pki.Request{Role: pki.RoleAdmin}), ProtocolRaft, "may not use raft", "\xdfdfs\x01\x03"},
	} {
		t.Run(name, func(t *testing.T) {
			log := &clustertest.LogBuffer{}
			tr := listen(t, Config{TLS: node, Log: log.Logger()})
			if reply := replyTo(t, tr.Addr(), c.proto, c.certs...); reply != c.reply {
				t.Errorf("the reply is %q, want %q", reply, c.reply)
			}
			must.Happen(t, time.Minute, c.reason, func() bool { return log.Contains(c.reason) })
		})
	}
}

func TestDialler_LearnsWhichCertificateIsRefused(t *testing.T) {
	ca, other := testCA(t), testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	ctx := clustertest.Context(t, 20*time.Second)
	// The dialler trusts the node's authority, but has a certificate of another one.
	dir := issueIn(t, other, pki.Request{Role: pki.RoleMount, Name: "m"})
	both := append(readAll(t, filepath.Join(ca, pki.CACertFile)), readAll(t, filepath.Join(other, pki.CACertFile))...)
	if err := os.WriteFile(filepath.Join(dir, pki.CACertFile), both, 0o600); err != nil {
		t.Fatal(err)
	}
	files, err := pki.FilesIn(dir, pki.RoleMount)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, pki.RoleMount, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = dialer(t, DialerConfig{TLS: c}).dial(ctx, ProtocolGRPC, tr.Addr())
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "does not accept this machine's certificate") {
		t.Errorf("another CA: %v", err)
	}
	// A valid certificate with the wrong role.
	_, err = dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleMount)}).dial(ctx, ProtocolRaft, tr.Addr())
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "does not allow raft with this certificate") {
		t.Errorf("wrong role: %v", err)
	}
	// The dialler does not trust the node's authority.
	_, err = dialer(t, DialerConfig{TLS: credentialsFor(t, other, pki.RoleMount)}).dial(ctx, ProtocolGRPC, tr.Addr())
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "the node's certificate is not accepted") {
		t.Errorf("untrusted node: %v", err)
	}
}

func readAll(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestPlaintextAndTLS_BothSidesNameTheMismatch(t *testing.T) {
	ca := testCA(t)
	for name, c := range map[string]struct {
		listens, dials *pki.Credentials
		err, log       string
	}{
		"plaintext dialler": {credentialsFor(t, ca, pki.RoleNode), nil,
			"speaks TLS only; set --tls-dir", "does not use TLS, but this node demands it"},
		"TLS dialler": {nil, credentialsFor(t, ca, pki.RoleNode), "the node does not use TLS",
			"uses TLS, but this node was started without --tls-dir"},
	} {
		t.Run(name, func(t *testing.T) {
			log := &clustertest.LogBuffer{}
			tr := listen(t, Config{TLS: c.listens, Log: log.Logger()})
			_, err := dialer(t, DialerConfig{TLS: c.dials}).dial(clustertest.Context(t, 10*time.Second), ProtocolGRPC, tr.Addr())
			if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), c.err) {
				t.Errorf("the dialler's error is: %v", err)
			}
			must.Happen(t, time.Minute, c.log, func() bool { return log.Contains(c.log) })
		})
	}
}

// If the listener closed the connection while bytes are unread, the kernel would reset it, and the
// reply could be lost.
func TestRefusal_ArrivesAlthoughThePeerHasSentMore(t *testing.T) {
	tr := listen(t, Config{})
	conn := clustertest.RawDial(t, tr.Addr())
	if _, err := io.WriteString(conn, "\x16\x03\x01\x02\x00"+strings.Repeat("x", 4000)); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(2 * preambleTimeout)); err != nil {
		t.Fatal(err)
	}
	if reply, err := io.ReadAll(conn); string(reply) != "\xdfdfs\x01\x05" || err != nil {
		t.Errorf("the reply is %q, %v", reply, err)
	}
}

func TestHangingHandshake_EndsAtTheDeadline(t *testing.T) {
	tier.Slow.Test(t)
	ca := testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	for name, sent := range map[string]string{
		"nothing":           "",
		"one byte":          "\x16",
		"half a hello":      "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
		"half a preamble":   "\xdfdf",
		"a very long hello": "\x16\x03\x01\x40\x00" + strings.Repeat("x", 1000),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn := clustertest.RawDial(t, tr.Addr())
			if _, err := io.WriteString(conn, sent); err != nil {
				t.Fatal(err)
			}
			clustertest.AwaitClose(t, conn, 2*preambleTimeout)
		})
	}
}

func TestConnection_EndsWithItsCertificate(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	ca := testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	accepted := make(chan net.Conn, 1)
	go func() {
		if c, err := RaftLayer[string](tr).Accept(); err == nil {
			accepted <- c
		}
	}()
	dir := issueIn(t, ca, pki.Request{Role: pki.RoleNode, Name: "x", Days: 1, From: time.Now().Add(-day + 4*time.Second)})
	conn := tls.Client(clustertest.RawDial(t, tr.Addr()), &tls.Config{InsecureSkipVerify: true,
		Certificates: []tls.Certificate{loadPair(t, dir, "x")}})
	if err := clientPreamble(conn, ProtocolRaft); err != nil {
		t.Fatal(err)
	}
	server := <-accepted
	defer endpoint.Drop(server)
	if err := server.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the connection ended with %v, want it to be closed by our side", err)
	}
}

func TestClose_DoesNotWaitForAPeerThatDoesNotRead(t *testing.T) {
	tier.Timing.Test(t)
	ca := testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	d := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleNode)})
	conn, err := d.dial(clustertest.Context(t, 5*time.Second), ProtocolRaft, tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	// Write to the TCP connection. After a failed write of its own, TLS would not try to send its
	// closing message.
	raw := conn.(*dialled).raw
	full := make([]byte, 1<<20)
	for n := 1; n > 0; { // the peer reads nothing: write until the kernel's buffers are full
		if err := raw.SetWriteDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		n, _ = raw.Write(full) // the last write times out
	}
	start := time.Now()
	endpoint.Drop(conn)
	// crypto/tls alone would wait for 5 s
	if took := time.Since(start); took > closeNotifyMax+3*time.Second {
		t.Errorf("closing took %s", took)
	}
}

func TestCall_IsRefusedToTheWrongRole(t *testing.T) {
	ca := testCA(t)
	log := &clustertest.LogBuffer{}
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode), Log: log.Logger()})
	serveHello(t, tr, log)
	d := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleMount)})
	conn, err := d.DialGRPC(tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	_, err = clusterpb.NewClusterClient(conn).Hello(clustertest.Context(t, 10*time.Second), &clusterpb.HelloRequest{})
	if err == nil || strings.Contains(err.Error(), "mount") || strings.Contains(err.Error(), "Hello") {
		t.Errorf("the error is %v; it must not say why the call was refused", err)
	}
	for _, part := range []string{"call refused", "role=mount", "name=the-mount", "method=/dfs.cluster.v1.Cluster/Hello"} {
		if !log.Contains(part) {
			t.Errorf("the log does not say %q", part)
		}
	}
}

func TestHTTP_DemandsACertificateAndProvesTheHost(t *testing.T) {
	ca := testCA(t)
	dir := issueIn(t, ca, pki.Request{Role: pki.RoleNode, Name: "n", Hosts: []string{"127.0.0.1"}})
	files, err := pki.FilesIn(dir, pki.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, pki.RoleNode, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ln, err := httpserver.Listen(t.Context(), "127.0.0.1:0", false, c, "--http", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "hello") // fails if the client's handshake has failed
			endpoint.Drop(conn)
		}
	}()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(readAll(t, filepath.Join(ca, pki.CACertFile)))
	get := func(certs ...tls.Certificate) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: pool, Certificates: certs}}).DialContext(ctx,
			"tcp", ln.Addr().String())
		if err != nil {
			return "", err
		}
		defer endpoint.Drop(conn)
		got, err := io.ReadAll(conn)
		return string(got), err
	}
	admin := loadPair(t, issueIn(t, ca, pki.Request{Role: pki.RoleAdmin, Name: "a"}), "a")
	if got, err := get(admin); got != "hello" || err != nil {
		t.Errorf("with the certificate of an admin: %q, %v", got, err)
	}
	if got, err := get(); got != "" || err == nil {
		t.Errorf("without a certificate: %q, %v", got, err)
	}
}
