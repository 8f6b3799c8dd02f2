package admin

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/knownnodes"
	"dfs/raftmeta/metarpc"
)

// NewDialer returns a dialer that refuses the nodes of whose removal this machine has learnt. credentials
// is nil without TLS. The caller has to close the dialer.
func (a *Options) NewDialer(credentials *pki.Credentials) *cluster.Dialer {
	dialer := cluster.NewDialer(cluster.DialerConfig{Insecure: a.Insecure, TLS: credentials})
	if credentials != nil {
		dialer.TrustNodes(a.guard().Trust())
	}
	return dialer
}

// GuardHTTP makes an HTTP client refuse the nodes that this machine knows to be removed or revoked.
// It returns the client.
func (a *Options) GuardHTTP(client *http.Client) *http.Client {
	return cluster.WithTrust(client, func(host string) pki.Trust {
		named, _ := cluster.ParseAddrs(a.Addr, cluster.PortRPC) // with --http, it need not be valid
		if slices.ContainsFunc(named, func(addr string) bool { return strings.HasPrefix(addr, net.JoinHostPort(host, "")) }) {
			return a.guard().Trust()
		}
		return knownnodes.NewGuard(a.TLS, []string{net.JoinHostPort(host, strconv.Itoa(cluster.PortRPC))}).Trust()
	})
}

// LearnRevoked saves for later commands and mounts which nodes the cluster has revoked.
func (a *Options) LearnRevoked(ctx context.Context, c *metarpc.Client, credentials *pki.Credentials) error {
	if credentials == nil {
		return nil
	}
	return a.Timed(ctx, func(ctx context.Context) error { return a.guard().Learn(ctx, c, credentials.Authority()) })
}

func (a *Options) guard() *knownnodes.Guard {
	addrs, _ := cluster.ParseAddrs(a.Addr, cluster.PortRPC) // the connection reports a bad address
	return knownnodes.NewGuard(a.TLS, addrs)
}
