package rpc

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/pki"
	"dfs/fs/retry"
	"dfs/test/must"
	"dfs/test/tier"
)

// lateLinkTo forwards connections to addr, and holds back the first reply on each for delay.
func lateLinkTo(t *testing.T, addr string, delay time.Duration) string {
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until one side closes
	}
	return linkTo(t, addr, forward, func(to, from net.Conn) {
		if retry.Sleep(t.Context(), delay) == nil {
			forward(to, from)
		}
	})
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
	var dials atomic.Int32
	tr := listen(t, Config{})
	d := dialer(t, DialerConfig{Faults: func(string) error {
		dials.Add(1)
		return nil
	}})
	ctx := clustertest.Context(t, slowHandshakeMax*3/4)
	if err := checkHealth(ctx, t, d, tr.Addr()); status.Code(err) != codes.Unavailable {
		t.Fatalf("during the first attempt: got %v, want that the node is unavailable", err)
	}
	must.Eventually(t, slowHandshakeMax/2, func() error {
		if dials.Load() < 2 {
			return errors.New("the second attempt has not begun")
		}
		return nil
	})
	if err := checkHealth(ctx, t, d, tr.Addr()); status.Code(err) != codes.Unavailable {
		t.Fatalf("during the second attempt: got %v, want that the node is unavailable", err)
	}
	serveHealth(t, tr)
	must.Eventually(t, slowHandshakeMax, func() error { return checkHealth(t.Context(), t, d, tr.Addr()) })
}
