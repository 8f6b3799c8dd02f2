package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"

	"dfs/cluster"
	"dfs/cmd/internal/config"
)

// off is the value of --http and --metrics that disables the server.
const off = "off"

// addresses holds the addresses from the options, with defaults filled in, as host:port.
type addresses struct {
	rpc, gossip, http, metrics string
	advertise, advertiseGossip string // empty: the same as rpc and gossip
	join                       []string
}

// loopback is the default host for metrics, so that only this machine can read them.
const loopback = "127.0.0.1"

// resolveAddresses fills in missing hosts and ports. The default host is that of --listen, except
// for metrics. The default of --listen is the interface that leads to --join, or loopback.
func resolveAddresses(ctx context.Context, o *config.Node) (*addresses, error) {
	join, err := cluster.ParseAddrs(o.Join, cluster.PortGossip)
	if err != nil {
		return nil, fmt.Errorf("%w: --join: %v", config.ErrUsage, err)
	}
	host := ""
	a := &addresses{join: join}
	if o.Listen == "" {
		if host, err = cluster.AdvertiseFor(ctx, join, ""); err != nil {
			return nil, err
		}
		a.rpc = net.JoinHostPort(host, strconv.Itoa(cluster.PortRPC))
	} else if a.rpc, host, err = listenAddr("--listen", o.Listen, "", cluster.PortRPC); err != nil {
		return nil, err
	}
	for _, other := range []struct {
		flag, value, host string
		port              int
		to                *string
	}{
		{"--gossip", o.Gossip, host, cluster.PortGossip, &a.gossip},
		{"--http", o.HTTP, host, cluster.PortHTTP, &a.http},
		{"--metrics", o.Metrics, loopback, cluster.PortMetrics, &a.metrics},
	} {
		if *other.to, _, err = listenAddr(other.flag, other.value, other.host, other.port); err != nil {
			return nil, err
		}
	}
	return a, a.setAdvertised(ctx, o.Advertise, host)
}

// listenAddr adds the default host and port to value if they are missing. It also returns the host
// alone.
func listenAddr(flag, value, host string, port int) (addr, addrHost string, err error) {
	if value == off && flag != "--listen" && flag != "--gossip" {
		return "", "", nil
	}
	if value == "" {
		return net.JoinHostPort(host, strconv.Itoa(port)), host, nil
	}
	h, p, err := net.SplitHostPort(value)
	if err != nil { // no port
		h, p = value, strconv.Itoa(port)
		if ip := net.ParseIP(value); ip == nil && !isHostName(value) {
			return "", "", fmt.Errorf("%w: %s %q: want HOST:PORT", config.ErrUsage, flag, value)
		}
	}
	if n, err := strconv.ParseUint(p, 10, 16); err != nil {
		return "", "", fmt.Errorf("%w: %s %q: the port %q is not a number from 0 to 65535", config.ErrUsage, flag, value, p)
	} else if p = strconv.FormatUint(n, 10); h == "" {
		h = host
	}
	h = cmp.Or(h, loopback)
	return net.JoinHostPort(h, p), h, nil
}

func isHostName(s string) bool {
	addrs, err := cluster.ParseAddrs(s, cluster.PortRPC)
	return err == nil && len(addrs) == 1
}

// setAdvertised chooses the addresses that other nodes use: those of --advertise, or else the host
// that this node listens on. If the node listens on all interfaces, it takes the one that leads to
// --join.
func (a *addresses) setAdvertised(ctx context.Context, advertise, host string) error {
	if advertise == "" {
		if ip := net.ParseIP(host); ip == nil || !ip.IsUnspecified() {
			return nil
		}
		var err error
		if advertise, err = cluster.AdvertiseFor(ctx, a.join, host); err != nil {
			return err
		}
	}
	h, p, err := net.SplitHostPort(advertise)
	if err != nil {
		h = advertise
		if _, p, err = net.SplitHostPort(a.rpc); err != nil {
			return err
		}
	}
	_, gossipPort, err := net.SplitHostPort(a.gossip)
	if err != nil {
		return err
	}
	a.advertise, a.advertiseGossip = net.JoinHostPort(h, p), net.JoinHostPort(h, gossipPort)
	return nil
}
