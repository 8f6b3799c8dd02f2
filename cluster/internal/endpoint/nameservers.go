package endpoint

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// AskNameServers looks up a host once. The error has IsNotFound only if the name servers have denied the name
// in each search domain.
//
// Go's resolver tries all search domains, and then reports the error for the bare name. A forwarder denies
// that name also while the server of the search domain is down. So a strict resolver checks each denial. It
// cannot be the only one, because it gives up at the first domain that fails.
func AskNameServers(ctx context.Context, host string) ([]netip.Addr, error) {
	var lenient net.Resolver // the default one would join a lookup that is half done
	ips, err := lenient.LookupNetIP(ctx, "ip", host)
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
		strict := net.Resolver{PreferGo: true, StrictErrors: true, Dial: dialNameServer}
		ips, err = strict.LookupNetIP(ctx, "ip", host)
	}
	for i, ip := range ips {
		ips[i] = ip.Unmap()
	}
	return ips, err
}

func dialNameServer(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if udp, ok := conn.(*net.UDPConn); ok {
		return refusalsAsFailures{udp}, nil
	}
	return conn, err
}

// refusalsAsFailures turns the reply REFUSED into SERVFAIL, because a strict resolver stops only at that.
// Forwarders send REFUSED when they have no server to ask.
type refusalsAsFailures struct{ *net.UDPConn }

func (c refusalsAsFailures) Read(reply []byte) (int, error) {
	const at, mask, serverFailure, refused = 3, 0x0f, 2, 5 // RCODE; see RFC 1035, 4.1.1
	n, err := c.UDPConn.Read(reply)
	if n > at && reply[at]&mask == refused {
		reply[at] = reply[at]&^mask | serverFailure
	}
	return n, err
}
