package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/httpserver"
	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

// enrolNode starts a listener that decides about enrolments with decide, and returns a token for
// it.
func enrolNode(t *testing.T, log *clustertest.LogBuffer, decide Enroller) (*Transport, pki.Token) {
	t.Helper()
	c := credentialsFor(t, testCA(t), pki.RoleNode)
	token, err := c.NewToken(pki.RoleMount)
	if err != nil {
		t.Fatal(err)
	}
	return listen(t, Config{TLS: c, Enrol: decide, Log: log.Logger()}), token
}

// dialEnrol opens a TLS connection for enrolment, asks for a protocol, and returns the listener's
// preamble.
func dialEnrol(t *testing.T, addr string, token pki.Token, p Protocol) (*tls.Conn, string) {
	t.Helper()
	conn := tls.Client(clustertest.RawDial(t, addr), pki.EnrolClient(token.Root))
	if err := conn.SetDeadline(time.Now().Add(2 * enrolTimeout)); err != nil {
		t.Fatal(err)
	}
	if err := writePreamble(conn, preamble{preambleVersion, byte(p)}); err != nil {
		t.Fatal(err)
	}
	reply := make([]byte, preambleSize)
	if _, err := io.ReadFull(conn, reply); err != nil {
		t.Fatal(err)
	}
	return conn, string(reply)
}

func TestEnrol_CarriesRequestAndGrant(t *testing.T) {
	want := pki.Grant{Chain: []byte("c"), Root: []byte("r"), GossipKey: []byte("g"), IssuerCert: []byte("i"),
		IssuerKey: []byte("k")}
	var got *EnrolRequest
	tr, token := enrolNode(t, &clustertest.LogBuffer{}, func(_ context.Context, r *EnrolRequest) (*pki.Grant, error) {
		got = r
		return &want, nil
	})
	g, err := Enrol(clustertest.Context(t, 10*time.Second), tr.Addr(), token, EnrolRequest{CSR: []byte("csr"), Name: "n",
		Hosts: []string{"h"}})
	if err != nil || !bytes.Equal(slices.Concat(g.Chain, g.Root, g.GossipKey, g.IssuerCert, g.IssuerKey), []byte("crgik")) {
		t.Fatalf("%v, %v", g, err)
	}
	if got.Token != token.ID || !bytes.Equal(got.Secret, token.Secret()) || got.Role != pki.RoleMount ||
		string(got.CSR) != "csr" || got.Name != "n" || !slices.Equal(got.Hosts, []string{"h"}) {
		t.Errorf("the node received %+v", got)
	}
}

func TestEnrol_RefusalsLookTheSameAndTheLogSaysWhy(t *testing.T) {
	log := &clustertest.LogBuffer{}
	var reason error
	tr, token := enrolNode(t, log, func(context.Context, *EnrolRequest) (*pki.Grant, error) { return nil, reason })
	replies := map[string]bool{}
	for _, reason = range []error{fmt.Errorf("secret 1: %w", fs.ErrPermission),
		fmt.Errorf("secret 2: %w", fs.ErrNotExist), errors.New("secret 3")} {
		_, err := Enrol(clustertest.Context(t, 10*time.Second), tr.Addr(), token, EnrolRequest{Name: "n"})
		if !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%v: %v", reason, err)
		}
		replies[err.Error()] = true
		must.Happen(t, time.Minute, reason.Error(), func() bool { return log.Contains(reason.Error()) })
	}
	if len(replies) != 1 || strings.Contains(fmt.Sprint(replies), "secret") {
		t.Errorf("the errors differ or reveal the reason: %v", replies)
	}
	reason = fmt.Errorf("no leader: %w", fs.ErrUnavailable)
	if _, err := Enrol(clustertest.Context(t, 10*time.Second), tr.Addr(), token,
		EnrolRequest{Name: "n"}); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("without a leader: %v", err)
	}
	if !log.Contains(token.ID) || log.Contains(token.Text()[60:]) || log.Contains(string(token.Secret())) {
		t.Error("the log contains the secret, or does not contain the token's id")
	}
}

// A machine without a certificate can use no protocol but enrolment.
func TestEnrol_GivesAccessToNoOtherProtocol(t *testing.T) {
	log := &clustertest.LogBuffer{}
	tr, token := enrolNode(t, log, func(context.Context, *EnrolRequest) (*pki.Grant, error) {
		t.Error("the enroller was called")
		return nil, fs.ErrPermission
	})
	serveHello(t, tr, log)
	for _, p := range []Protocol{ProtocolRaft, ProtocolGRPC, 0, 77} {
		conn, reply := dialEnrol(t, tr.Addr(), token, p)
		if reply != "\xdfdfs\x01\x03" {
			t.Errorf("%s: the reply is %q", p, reply)
		}
		if rest, err := io.ReadAll(conn); len(rest) > 0 || err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: after the reply came %q, %v", p, rest, err)
		}
		must.Happen(t, time.Minute, "the log says why", func() bool {
			return log.Contains(fmt.Sprintf("asks for %s without a certificate", p))
		})
	}
	// without the ALPN protocol, the TLS handshake fails
	for _, p := range []Protocol{ProtocolRaft, ProtocolGRPC, ProtocolEnrol} {
		if reply := replyTo(t, tr.Addr(), p); reply != "" {
			t.Errorf("%s without a certificate and without ALPN: the reply is %q", p, reply)
		}
	}
}

func TestHTTP_RefusesMachinesThatEnrol(t *testing.T) {
	c := credentialsFor(t, testCA(t), pki.RoleNode)
	token, err := c.NewToken(pki.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := httpserver.Listen(t.Context(), "127.0.0.1:0", false, c, "--http", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		conn, err := ln.Accept()
		if err != nil {
			return // the test has ended
		}
		_, _ = io.WriteString(conn, "hello")
		endpoint.Drop(conn)
	}()
	conn := tls.Client(clustertest.RawDial(t, ln.Addr().String()), pki.EnrolClient(token.Root))
	if got, err := io.ReadAll(conn); len(got) > 0 || err == nil {
		t.Errorf("a machine without a certificate got %q, %v", got, err)
	}
}

func TestEnrol_IsNotServedWithoutAnEnrollerNorInPlaintext(t *testing.T) {
	tr, token := enrolNode(t, &clustertest.LogBuffer{}, nil)
	if _, err := Enrol(clustertest.Context(t, 10*time.Second), tr.Addr(), token,
		EnrolRequest{}); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("without an enroller: %v", err)
	}
	plain := listen(t, Config{Enrol: func(context.Context, *EnrolRequest) (*pki.Grant, error) { return nil, nil }})
	if _, err := Enrol(clustertest.Context(t, 10*time.Second), plain.Addr(), token,
		EnrolRequest{}); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("in plaintext: %v", err)
	}
	conn := clustertest.RawDial(t, plain.Addr())
	if err := clientPreamble(conn, ProtocolEnrol); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("without TLS: %v", err)
	}
}

// The secret is sent only to the token's cluster.
func TestEnrol_SendsNoSecretToAnotherCluster(t *testing.T) {
	tr, _ := enrolNode(t, &clustertest.LogBuffer{}, func(context.Context, *EnrolRequest) (*pki.Grant, error) {
		t.Error("the other cluster received the request")
		return &pki.Grant{}, nil
	})
	_, token := enrolNode(t, &clustertest.LogBuffer{}, nil)
	if _, err := Enrol(clustertest.Context(t, 10*time.Second), tr.Addr(), token,
		EnrolRequest{}); !errors.Is(err, fs.ErrPermission) ||
		!strings.Contains(err.Error(), "belongs to another cluster than the join token") {
		t.Error(err)
	}
}

func TestEnrol_EndsMalformedAndSlowRequests(t *testing.T) {
	tier.Timing.Test(t)
	t.Parallel()
	log := &clustertest.LogBuffer{}
	tr, token := enrolNode(t, log, func(context.Context, *EnrolRequest) (*pki.Grant, error) {
		t.Error("the enroller was called")
		return &pki.Grant{}, nil
	})
	for name, c := range map[string]struct{ sent, log string }{
		"nothing":  {"", "read a message"},
		"too long": {string(binary.BigEndian.AppendUint32(nil, enrolMessageMax+1)), "at most 16384"},
		"invalid":  {"\x00\x00\x00\x02\xff\xff", "decode a message"},
		"cut off":  {"\x00\x00\x00\x09\x01", "read a message"},
	} {
		conn, reply := dialEnrol(t, tr.Addr(), token, ProtocolEnrol)
		if reply != "\xdfdfs\x01\x00" {
			t.Fatalf("%s: the reply is %q", name, reply)
		}
		if _, err := io.WriteString(conn, c.sent); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if rest, _ := io.ReadAll(conn); len(rest) > 0 || time.Since(start) > 2*preambleTimeout {
			t.Errorf("%s: the connection ended after %s, with %q", name, time.Since(start), rest)
		}
		must.Happen(t, time.Minute, name, func() bool { return log.Contains(c.log) })
	}
}

func TestEnrol_LimitsConcurrentRequestsAndTheirRate(t *testing.T) {
	proceed, entered := make(chan struct{}), make(chan struct{}, 2*enrolBurst)
	tr, token := enrolNode(t, &clustertest.LogBuffer{}, func(context.Context, *EnrolRequest) (*pki.Grant, error) {
		entered <- struct{}{}
		<-proceed
		return &pki.Grant{}, nil
	})
	ctx := clustertest.Context(t, 30*time.Second)
	results := make(chan error, 2*enrolBurst)
	enrol := func() { _, err := Enrol(ctx, tr.Addr(), token, EnrolRequest{}); results <- err }
	for range enrolsMax {
		go enrol()
	}
	for range enrolsMax {
		<-entered
	}
	enrol()
	if err := <-results; !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("one request more than allowed at the same time: %v", err)
	}
	close(proceed)
	for range enrolsMax {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	delayed := 0
	for range 2 * enrolBurst {
		go enrol()
	}
	for range 2 * enrolBurst {
		if err := <-results; errors.Is(err, fs.ErrUnavailable) {
			delayed++
		} else if err != nil {
			t.Error(err)
		}
	}
	if delayed == 0 {
		t.Error("the rate of requests is not limited")
	}
}

// The connection of an enrolment stays pending, and close ends it instead of waiting for it.
func TestEnrol_EndsWhenTheListenerCloses(t *testing.T) {
	began := make(chan struct{})
	c := credentialsFor(t, testCA(t), pki.RoleNode)
	token, err := c.NewToken(pki.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	tr, err := Listen(t.Context(), Config{Listen: "127.0.0.1:0", TLS: c, Enrol: func(ctx context.Context,
		_ *EnrolRequest) (*pki.Grant, error) {
		close(began)
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { _, err := Enrol(t.Context(), tr.Addr(), token, EnrolRequest{}); done <- err }()
	<-began
	tr.mux.mu.Lock()
	if n := len(tr.mux.pending); n != 1 {
		t.Errorf("%d connections are pending, want 1", n)
	}
	tr.mux.mu.Unlock()
	if err := tr.Close(); err != nil {
		t.Error(err)
	}
	if err := <-done; !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("the machine's error is %v", err)
	}
}

func FuzzEnrolMessage(f *testing.F) {
	data, err := proto.Marshal(&clusterpb.EnrolRequest{Token: "t", Secret: []byte("s"), Hosts: []string{"h"}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	f.Fuzz(func(t *testing.T, data []byte) {
		m := &clusterpb.EnrolRequest{}
		if readMessage(bytes.NewReader(data), m) == nil && (len(data) < 4 || proto.Size(m) > enrolMessageMax) {
			t.Errorf("%q was decoded as %v", data, m)
		}
	})
}

func TestPeerThatHangsUp_IsNotLogged(t *testing.T) {
	log := &clustertest.LogBuffer{}
	tr, _ := enrolNode(t, log, nil)
	conn, err := net.Dial("tcp", tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, conn) // until the node has dropped it
	if log.Contains("connection closed") {
		t.Error("the node has logged a peer that sent nothing")
	}
}

func TestEnrol_OneMachineDoesNotLockOthersOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newEnrolServer(func(context.Context, *EnrolRequest) (*pki.Grant, error) { return nil, fs.ErrPermission })
		m := &mux{ctx: t.Context(), pending: map[net.Conn]string{}}
		for range 1000 {
			m.addPending(&connFrom{machine: 1})
			k.allow("busy")
		}
		if connects, enrols := m.addPending(&connFrom{machine: 2}), k.allow("other"); !connects || !enrols {
			t.Errorf("another machine connects: %v, and enrols: %v", connects, enrols)
		}
		time.Sleep(time.Minute)
		if allowed := k.allow("busy"); !allowed || len(k.byHost) != 1 {
			t.Errorf("after a pause: allowed: %v, and %d addresses are remembered", allowed, len(k.byHost))
		}
	})
}
