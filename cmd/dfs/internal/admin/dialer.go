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
func (a *Options) NewDialer(credentials *pki.Credentials) (*cluster.Dialer, error) {
	dialer, _, err := a.newGuardedDialer(credentials)
	return dialer, err
}

// newGuardedDialer is NewDialer, and also returns the dialer's guard. That is nil without TLS.
func (a *Options) newGuardedDialer(credentials *pki.Credentials) (*cluster.Dialer, *knownnodes.Guard, error) {
	cfg := cluster.DialerConfig{Insecure: a.Insecure, TLS: credentials}
	if credentials == nil {
		return cluster.NewDialer(cfg), nil, nil
	}
	guard, err := a.guard()
	if err != nil {
		return nil, nil, err
	}
	dialer := cluster.NewDialer(cfg)
	dialer.TrustNodes(guard.Trust())
	return dialer, guard, nil
}

// GuardHTTP makes an HTTP client refuse the nodes that this machine knows to be removed or revoked.
// It returns the client.
func (a *Options) GuardHTTP(client *http.Client) *http.Client {
	return cluster.WithTrust(client, func(host string) (pki.Trust, error) {
		addrs, _ := cluster.ParseAddrs(a.Addr, cluster.PortRPC) // with --http, it need not be valid
		if !slices.ContainsFunc(addrs, func(addr string) bool { return strings.HasPrefix(addr, net.JoinHostPort(host, "")) }) {
			addrs = []string{net.JoinHostPort(host, strconv.Itoa(cluster.PortRPC))}
		}
		guard, err := knownnodes.NewGuard(a.TLS, addrs)
		if err != nil {
			return pki.Trust{}, err
		}
		return guard.Trust(), nil
	})
}

// LearnRevoked saves for later commands and mounts which nodes the cluster has revoked.
func (a *Options) LearnRevoked(ctx context.Context, c *metarpc.Client, credentials *pki.Credentials) error {
	if credentials == nil {
		return nil
	}
	guard, err := a.guard()
	if err != nil {
		return err
	}
	return a.Timed(ctx, func(ctx context.Context) error { return guard.Learn(ctx, c, credentials.Authority()) })
}

func (a *Options) guard() (*knownnodes.Guard, error) {
	addrs, _ := cluster.ParseAddrs(a.Addr, cluster.PortRPC) // the connection reports a bad address
	return knownnodes.NewGuard(a.TLS, addrs)
}
