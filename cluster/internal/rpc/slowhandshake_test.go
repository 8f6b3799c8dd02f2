package rpc

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs/retry"
	"dfs/test/must"
	"dfs/test/tier"
)

// lateLinkTo forwards connections to addr, and holds back the first reply on each for delay.
func lateLinkTo(t *testing.T, addr string, delay time.Duration) string {
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	forward := func(to, from net.Conn, after time.Duration) {
		defer endpoint.Drop(to)
		if retry.Sleep(t.Context(), after) == nil {
			_, _ = io.Copy(to, from) // until one side closes
		}
	}
	running.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			far := must.Get(net.Dial("tcp", addr))
			running.Go(func() { forward(far, near, 0) })
			running.Go(func() { forward(near, far, delay) })
		}
	})
	t.Cleanup(func() {
		must.Succeed(t, ln.Close())
		running.Wait()
	})
	return ln.Addr().String()
}

func TestSlowHandshake_FailsTheCallButIsCompletedForLaterOnes(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	ca := testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	serveHealth(t, tr)
	link := lateLinkTo(t, tr.Addr(), max(ConnectTimeout, preambleTimeout)+time.Second)
	d := dialer(t, DialerConfig{TLS: credentialsFor(t, ca, pki.RoleMount)})
	if err := checkHealth(t.Context(), t, d, link); status.Code(err) != codes.Unavailable {
		t.Fatalf("the first call has waited for the handshake: %v", err)
	}
	must.Eventually(t, slowHandshakeMax, func() error { return checkHealth(t.Context(), t, d, link) })
}

func TestPeerThatStallsAfterItsHello_IsCutOff(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	ca := testCA(t)
	raw := clustertest.RawDial(t, listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)}).Addr())
	cfg, stalled := credentialsFor(t, ca, pki.RoleMount).Client(), errors.New("stalled")
	cfg.VerifyConnection = func(tls.ConnectionState) error {
		clustertest.AwaitClose(t, raw, 2*slowHandshakeMax)
		return stalled
	}
	if err := tls.Client(raw, cfg).Handshake(); !errors.Is(err, stalled) {
		t.Errorf("the handshake has ended before the stall: %v", err)
	}
}

func TestNodeThatServesNothingYet_KeepsNoCallWaiting(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	tr, d := listen(t, Config{}), dialer(t, DialerConfig{})
	ctx := clustertest.Context(t, slowHandshakeMax*3/4)
	for range 4 { // the later calls meet the second attempt
		if err := checkHealth(ctx, t, d, tr.Addr()); status.Code(err) != codes.Unavailable {
			t.Fatalf("got %v, want that the node is unavailable", err)
		}
		time.Sleep(ConnectTimeout / 4)
	}
	serveHealth(t, tr)
	must.Eventually(t, slowHandshakeMax, func() error { return checkHealth(t.Context(), t, d, tr.Addr()) })
}
