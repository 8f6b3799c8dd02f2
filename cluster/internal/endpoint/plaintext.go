package endpoint

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"dfs/fs"
)

// PlaintextPolicy restricts connections without TLS to loopback, unless the operator has declared
// the network trusted (--insecure). It checks the resolved address, just before the kernel binds or
// connects, so that no host name can circumvent it.
type PlaintextPolicy struct{ Insecure bool }

// Control has the signature of net.Dialer.Control and net.ListenConfig.Control.
func (e PlaintextPolicy) Control(network, address string, _ syscall.RawConn) error {
	return e.Check(address)
}

// Check returns fs.ErrPermission for an ip:port that is not on loopback.
func (e PlaintextPolicy) Check(address string) error {
	if e.Insecure {
		return nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("address %q is not IP:PORT: %w", address, fs.ErrInvalid)
	}
	// A host that is not an IP address is not loopback either. The empty host, for example, means
	// all interfaces.
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().IsLoopback() {
		return nil
	}
	return refusePlaintext(address)
}

// CheckAny returns fs.ErrPermission if Check will refuse all addresses that some HOST:PORTs have.
func (e PlaintextPolicy) CheckAny(ctx context.Context, addrs []string) error {
	if e.Insecure || len(addrs) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, answer := range Names.LookupAll(ctx, addrs) {
		if a := <-answer; a.Err != nil || slices.ContainsFunc(a.IPs, netip.Addr.IsLoopback) {
			return nil // the connection reports an unknown name
		}
	}
	return refusePlaintext(addrs[0])
}

func refusePlaintext(address string) error {
	return fmt.Errorf("%s is not a loopback address, and TLS is not configured: set --tls-dir or DFS_TLS_DIR to a directory "+
		"made by 'dfs ca issue', or --insecure if every machine on that network is trusted: %w", address, fs.ErrPermission)
}
