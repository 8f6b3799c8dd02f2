package admin

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"dfs/cluster"
	"dfs/fs"
)

// checkPlaintext returns an error if the command has no certificate, and may reach none of its nodes
// without one. The dialer refuses such a node, too, but a client tries again until its time-out.
func (a *Options) checkPlaintext() error {
	addrs, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
	if err != nil || a.Insecure || a.TLS.Wanted() { // the connection reports a bad address
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.Timeout)
	defer cancel()
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr)
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil || slices.ContainsFunc(ips, netip.Addr.IsLoopback) {
			return nil
		}
	}
	return fmt.Errorf("cannot connect to %s, because TLS is not configured: set --tls-dir or DFS_TLS_DIR to a directory "+
		"made by 'dfs ca issue', or --insecure if every machine on that network is trusted: %w", a.Addr, fs.ErrPermission)
}
