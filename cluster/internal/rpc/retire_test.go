package rpc

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs/retry"
	"dfs/test/must"
	"dfs/test/tier"
)

// shortLived returns credentials whose certificate has the given lifetime. If sign is not nil, it
// is renewed with the result of sign.
func shortLived(t *testing.T, ca string, role pki.Role, life time.Duration,
	sign func(*pki.Credentials) pki.Sign) *pki.Credentials {
	t.Helper()
	dir := issueIn(t, ca, pki.Request{Role: role, Name: "the-" + string(role), Life: life})
	files, err := pki.FilesIn(dir, role)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, role, clustertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // never fails
	if sign != nil {
		c.KeepRenewed(sign(c))
	}
	return c
}

// A node and a mount have certificates that last for a few seconds, and the mount calls the node
// all the time.
func TestRenewal_NoCallFailsWhenConnectionsAreReplaced(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	const life = 8 * time.Second
	ca := testCA(t)
	issuer := func() (*pki.Issuer, error) { return pki.OpenIssuer(ca) }
	node := shortLived(t, ca, pki.RoleNode, life, func(*pki.Credentials) pki.Sign { return SignBy(issuer, nil) })
	tr := listen(t, Config{TLS: node})
	s := NewServer(ServerConfig{Log: clustertest.Log(t)})
	tr.RegisterCertificates(s, issuer)
	slow := &slowHealth{}
	healthpb.RegisterHealthServer(s, slow)
	served := make(chan error, 1)
	go func() { served <- s.Serve(tr.GRPCListener()) }()
	defer func() { s.Stop(); <-served }()

	var d *Dialer
	mount := shortLived(t, ca, pki.RoleMount, life, func(c *pki.Credentials) pki.Sign {
		d = dialer(t, DialerConfig{TLS: c, Log: clustertest.Log(t)})
		return RenewAt(d, func() []string { return []string{"127.0.0.1:1", tr.Addr()} })
	})
	first := mount.Leaf()
	conn, err := d.DialGRPC(tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	end := time.Now().Add(3 * life)
	watching, stopWatching := context.WithDeadline(t.Context(), end)
	defer stopWatching()
	var calls, watched atomic.Int64
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for time.Now().Before(end) && !t.Failed() {
				_, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
				if err != nil {
					t.Errorf("call %d: %v", calls.Load(), err)
				}
				calls.Add(1)
			}
		})
	}
	workers.Go(func() { // the caller of a long-lived stream opens it again
		for watching.Err() == nil {
			if w, err := healthpb.NewHealthClient(conn).Watch(watching, &healthpb.HealthCheckRequest{}); err == nil {
				watched.Add(1)
				_, _ = w.Recv() // until the connection is replaced
			}
		}
	})
	workers.Wait()
	if mount.Leaf().Equal(first) || time.Now().Before(first.NotAfter) || watched.Load() < 3 || calls.Load() < 1000 {
		t.Errorf("the certificate was renewed: %v; %d streams, want at least 3; %d calls, want at least 1000",
			!mount.Leaf().Equal(first), watched.Load(), calls.Load())
	}
}

// slowHealth takes a moment for each call, so that a call is always in progress.
type slowHealth struct {
	healthpb.UnimplementedHealthServer
}

func (*slowHealth) Check(ctx context.Context, _ *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	_ = retry.Sleep(ctx, 2*time.Millisecond)
	return &healthpb.HealthCheckResponse{}, nil
}

func (*slowHealth) Watch(_ *healthpb.HealthCheckRequest, s grpc.ServerStreamingServer[healthpb.HealthCheckResponse]) error {
	<-s.Context().Done()
	return s.Context().Err()
}

// If a certificate is not renewed, connections with it stay until it expires. The dialler must not
// replace them again and again.
func TestConnectionMadeAfterItsRetireTime_IsNotReplaced(t *testing.T) {
	ca := testCA(t)
	tr := listen(t, Config{TLS: credentialsFor(t, ca, pki.RoleNode)})
	old := pki.Request{Role: pki.RoleNode, Name: "x", From: time.Now().Add(-time.Hour), Life: time.Hour + time.Minute}
	files, err := pki.FilesIn(issueIn(t, ca, old), pki.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, pki.RoleNode, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	conn, err := dialer(t, DialerConfig{TLS: c}).dial(clustertest.Context(t, 5*time.Second), ProtocolRaft, tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer endpoint.Drop(conn)
	if conn.(*dialled).retire != nil {
		t.Error("the connection would be replaced by one with the same certificates")
	}
}

func TestRetireTime_IsAfterTheRenewalAndBeforeTheFirstExpiry(t *testing.T) {
	ca := testCA(t)
	long, short := credentialsFor(t, ca, pki.RoleNode).Leaf(), shortLived(t, ca, pki.RoleMount, time.Hour, nil).Leaf()
	for range 100 {
		left := short.NotAfter.Sub(retireTime(long, short))
		if life := short.NotAfter.Sub(short.NotBefore); left < life/6 || left > life/4 ||
			!retireTime(short, long).Before(short.NotAfter) {
			t.Fatalf("the connection is replaced when %s of %s are left, want a sixth to a quarter", left, life)
		}
	}
}

func TestCallTracker_WaitsForCallsAndHoldsBackNewOnes(t *testing.T) {
	tier.Timing.Test(t)
	tracker := &callTracker{}
	ctx := clustertest.Context(t, 10*time.Second)
	if err := tracker.begin(ctx); err != nil {
		t.Fatal(err)
	}
	idle, began := make(chan bool, 1), make(chan error, 1)
	busy := atomic.Bool{}
	busy.Store(true)
	go tracker.whileIdle(func() { idle <- !busy.Load() })
	must.Happen(t, 5*time.Second, "new calls are held back", func() bool {
		tracker.mu.Lock()
		defer tracker.mu.Unlock()
		return tracker.paused != nil
	})
	go func() { began <- tracker.begin(ctx) }()
	busy.Store(false)
	tracker.end()
	if !<-idle {
		t.Error("whileIdle did not wait for the call in progress")
	}
	if err := <-began; err != nil {
		t.Error(err)
	}
	// whileIdle does not wait for ever for a call that hangs.
	start := time.Now()
	tracker.whileIdle(func() {})
	if took := time.Since(start); took < drainMax/2 || took > 10*drainMax {
		t.Errorf("whileIdle waited %s for a call that hangs", took)
	}
	tracker.end()
	if tracker.calls != 0 {
		t.Errorf("%d calls are still counted", tracker.calls)
	}
}
