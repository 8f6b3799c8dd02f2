package endpoint

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

// nameServer gives the same answer for all names, after a delay.
type nameServer struct {
	mu    sync.Mutex
	delay time.Duration
	ip    string
	err   error
}

func (s *nameServer) set(delay time.Duration, ip string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay, s.ip, s.err = delay, ip, err
}

func (s *nameServer) ask(ctx context.Context, _ string) ([]netip.Addr, error) {
	s.mu.Lock()
	delay, ip, err := s.delay, s.ip, s.err
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return []netip.Addr{netip.MustParseAddr(ip)}, nil
}

func TestLookup_WorksWhileNameServersAreSlowOrDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 5 * time.Second
		server := &nameServer{}
		r := &Resolver{Ask: server.ask}
		expect := func(when, want string) { // and then waits for the end of the lookup
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			ips, err := r.Lookup(ctx, "a.test")
			if _, ok := errors.AsType[*net.DNSError](err); want == "" && !ok ||
				want != "" && (err != nil || ips[0].String() != want || ctx.Err() != nil) {
				t.Errorf("%s: got %v, %v; want %q in time", when, ips, err, want)
			}
			time.Sleep(2 * slow)
		}
		server.set(slow, "10.0.0.1", nil)
		expect("before the first answer", "")
		expect("after a lookup that its caller has given up", "10.0.0.1")
		server.set(slow, "10.0.0.2", nil)
		expect("while the new address is on its way", "10.0.0.1")
		server.set(0, "", &net.DNSError{Err: "connection refused"})
		expect("without a name server", "10.0.0.2")
		server.set(time.Millisecond, "10.0.0.3", nil)
		expect("with a fast name server", "10.0.0.3")
		server.set(0, "", &net.DNSError{IsNotFound: true})
		expect("after the name was deleted", "")
	})
}

func TestAwaitAny_LooksUpAllNamesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 5 * time.Second
		r, began := &Resolver{Ask: (&nameServer{delay: slow, ip: "10.0.0.1"}).ask}, time.Now()
		addrs := []string{"a.test:1", "b.test:1", "c.test:1"}
		r.AwaitAny(t.Context(), append(slices.Clone(addrs), "10.0.0.9:1"))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("it has waited for %v, although one address needs no lookup", waited)
		}
		r.AwaitAny(t.Context(), addrs)
		synctest.Wait()
		for _, answer := range r.LookupAll(t.Context(), addrs) {
			if a := <-answer; a.Err != nil || time.Since(began) > slow+freshWait {
				t.Errorf("%v after %v", a, time.Since(began))
			}
		}
		time.Sleep(slow) // until the last lookups have ended
	})
}

func TestDial_TriesAllAddressesOfAName(t *testing.T) {
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	r := &Resolver{Ask: func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3"), netip.MustParseAddr("127.0.0.1")}, nil
	}}
	d := &net.Dialer{ControlContext: func(ctx context.Context, _, addr string, _ syscall.RawConn) error {
		switch host, _, _ := net.SplitHostPort(addr); host {
		case "127.0.0.2": // it is silent
			<-ctx.Done()
			return ctx.Err()
		case "127.0.0.3":
			return syscall.ECONNREFUSED
		}
		return nil
	}}
	conn, err := r.Dial(t.Context(), d, "a.test:"+port)
	if err != nil {
		t.Fatal(err)
	}
	Drop(conn)
}
