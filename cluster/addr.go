package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
)

// The default ports of a node.
const (
	PortRPC     = 7400 // gRPC and Raft
	PortGossip  = 7401 // TCP and UDP
	PortHTTP    = 7480
	PortMetrics = 7490
)

// joinAddrsMax limits the length of an address list given by a user.
const joinAddrsMax = 256

// ParseAddrs parses a comma-separated list of addresses and adds defaultPort where a port is
// missing. An address is host, host:port, [v6]:port, [v6] or a bare v6 address. Duplicates are
// dropped, and the order is kept. An empty string gives an empty list. A malformed list is
// fs.ErrInvalid.
func ParseAddrs(list string, defaultPort int) ([]string, error) {
	if strings.TrimSpace(list) == "" {
		return nil, nil
	}
	var addrs []string
	for item := range strings.SplitSeq(list, ",") {
		addr, err := parseAddr(strings.TrimSpace(item), defaultPort)
		if err != nil {
			return nil, fmt.Errorf("address list %q: %w", list, err)
		}
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) > joinAddrsMax {
		return nil, fmt.Errorf("address list has %d addresses, at most %d are allowed: %w",
			len(addrs), joinAddrsMax, fs.ErrInvalid)
	}
	return addrs, nil
}

func parseAddr(item string, defaultPort int) (string, error) {
	host, port, err := splitAddr(item, defaultPort)
	if err != nil {
		return "", err
	}
	if host == "" {
		return "", fmt.Errorf("address %q has no host: %w", item, fs.ErrInvalid)
	}
	if strings.ContainsAny(host, "/[] \t\"'@") || len(host) > endpoint.HostMax {
		return "", fmt.Errorf("address %q: %q is not a host name: %w", item, host, fs.ErrInvalid)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", fmt.Errorf("address %q: port %q is not between 1 and 65535: %w", item, port, fs.ErrInvalid)
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

func splitAddr(item string, defaultPort int) (host, port string, err error) {
	port = strconv.Itoa(defaultPort)
	bare := item
	if strings.HasPrefix(item, "[") && strings.HasSuffix(item, "]") {
		bare = item[1 : len(item)-1]
	}
	if _, err := netip.ParseAddr(bare); err == nil {
		return bare, port, nil
	}
	if !strings.Contains(item, ":") {
		return item, port, nil
	}
	host, port, err = net.SplitHostPort(item)
	if err != nil {
		return "", "", fmt.Errorf("address %q is not HOST or HOST:PORT (%v): %w", item, err, fs.ErrInvalid)
	}
	return host, port, nil
}

// CheckPlaintext returns fs.ErrPermission if a [Dialer] without TLS would refuse all of addrs.
func CheckPlaintext(ctx context.Context, addrs []string, insecure bool) error {
	return endpoint.PlaintextPolicy{Insecure: insecure}.CheckAny(ctx, addrs)
}

// LookupHost returns at least one IP address of a host. While the name servers are slow or down, it
// returns their last answer. The error is a *net.DNSError.
func LookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	ips, err := endpoint.Names.Lookup(ctx, host)
	return slices.Clone(ips), err
}

// LookupHostAnew is LookupHost without the last answer, so it shows whether the name servers work. The error
// has IsNotFound only if they have denied the name in each search domain.
func LookupHostAnew(ctx context.Context, host string) ([]netip.Addr, error) {
	return endpoint.AskNameServers(ctx, host)
}

// AwaitNames looks up the hosts of addrs at the same time, and waits until one of them is known. A
// client calls it first, because a lookup may take longer than a call waits for one node. It
// reports no error: the connections do.
func AwaitNames(ctx context.Context, addrs []string) { endpoint.Names.AwaitAny(ctx, addrs) }

// AdvertiseFor chooses the host that this machine should listen on and advertise to others. If bind
// names a host, that is the result. Otherwise it is the source address that the kernel would use to
// reach the first address in join that is not on this machine's loopback; no packet is sent for
// this. Without such an address the result is 127.0.0.1, or an error if a join address could not be
// resolved.
func AdvertiseFor(ctx context.Context, join []string, bind string) (string, error) {
	if bind != "" && !endpoint.IsWildcard(bind) {
		return bind, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed error
	for i, answer := range endpoint.Names.LookupAll(ctx, join) {
		ip, err := routeTo(ctx, <-answer)
		if err != nil {
			failed = fmt.Errorf("no route to %s: %w", join[i], err)
			continue
		}
		if !ip.IsLoopback() {
			return ip.String(), nil
		}
	}
	if failed != nil {
		return "", fmt.Errorf("cannot find the local address that other nodes can reach; set it with --listen: %w", failed)
	}
	return "127.0.0.1", nil
}

// routeTo returns the source address that the kernel would use to reach a host. Connecting a UDP
// socket looks up the route and sends nothing.
func routeTo(ctx context.Context, host endpoint.Answer) (netip.Addr, error) {
	err := host.Err
	for _, ip := range host.IPs {
		var conn net.Conn
		conn, err = routeDialer.DialContext(ctx, "udp", netip.AddrPortFrom(ip, PortGossip).String())
		if err == nil {
			defer conn.Close() // nothing was written to this UDP socket
			return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
		}
	}
	return netip.Addr{}, err
}

// preferSourcePublic is IPV6_PREFER_SRC_PUBLIC of linux/in6.h; see RFC 5014.
const preferSourcePublic = 0x0002

// routeDialer prefers lasting source addresses. With use_tempaddr=2 the kernel would choose a
// temporary one (RFC 6724, rule 7), which it removes after some days.
var routeDialer = net.Dialer{Control: func(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		// It fails for IPv4, which has no temporary addresses.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferSourcePublic)
	})
}}

// ListenSocket opens a Unix socket at path, for programs of the same user and of root. It replaces
// a socket that an earlier process has left, or still uses.
func ListenSocket(ctx context.Context, path string) (net.Listener, error) {
	info, err := os.Lstat(path)
	switch {
	case err == nil && info.Mode().Type() != os.ModeSocket:
		return nil, fmt.Errorf("listen on %s: there is a file that is not a socket: %w", path, fs.ErrExist)
	case err == nil:
		err = os.Remove(path)
	case errors.Is(err, os.ErrNotExist):
		err = nil
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return ln, nil
}
