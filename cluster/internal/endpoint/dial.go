package endpoint

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"
)

// nextAddressDelay is how long Dial waits for one address of a host before it also tries the next
// (RFC 8305, section 5).
const nextAddressDelay = 250 * time.Millisecond

// Dial makes a TCP connection to HOST:PORT with d. Only ctx limits the lookup; d.Timeout begins after it.
func (r *Resolver) Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return d.DialContext(ctx, "tcp", addr)
	}
	ips, err := r.Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return dialFirst(ctx, d, ips, port)
}

// dialFirst returns the first connection that one of ips accepts, or else the first error.
func dialFirst(ctx context.Context, d *net.Dialer, ips []netip.Addr, port string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	for running := 0; running > 0 || len(ips) > 0; {
		var next <-chan time.Time
		if len(ips) > 0 {
			addr := net.JoinHostPort(ips[0].String(), port)
			ips, running, next = ips[1:], running+1, time.After(nextAddressDelay)
			go func() {
				c, err := d.DialContext(ctx, "tcp", addr)
				results <- result{c, err}
			}()
		}
		select {
		case <-next:
		case r := <-results:
			switch running--; {
			case r.err != nil:
				err = cmp.Or(err, r.err)
			case conn != nil:
				Drop(r.conn)
			default:
				conn, ips = r.conn, nil
				cancel()
			}
		}
	}
	if conn != nil {
		return conn, nil
	}
	return nil, err
}
