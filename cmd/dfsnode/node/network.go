package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"dfs/cluster"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/internal/config"
	"dfs/fs/retry"
)

const (
	networkPause       = time.Second // between two attempts to find this node's addresses
	networkLogInterval = time.Minute
)

// lookupFunc returns the IP addresses of a host.
type lookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// awaitAddresses returns this node's addresses as soon as the network and the name service allow
// it. After a power cut, the machine may be up before them.
func awaitAddresses(ctx context.Context, o *config.Node, lookup lookupFunc, log *slog.Logger) (*addresses, error) {
	_, err := os.Stat(filepath.Join(o.Dir, datadir.Meta))
	isNew := err != nil
	var logged time.Time
	for {
		a, err := resolveAddresses(ctx, o)
		if err == nil {
			err = a.checkNames(ctx, lookup, log)
		}
		if !mayPass(err, isNew) {
			return a, err
		}
		if time.Since(logged) > networkLogInterval && ctx.Err() == nil {
			logged = time.Now()
			log.Error("this node waits for the network or the name service, and starts then", "err", err)
		}
		if stopped := retry.Sleep(ctx, networkPause); stopped != nil {
			return nil, errors.Join(err, stopped)
		}
	}
}

// mayPass reports whether an error may end without a change of the options. If the node is new, a
// name that does not exist is probably a typing error.
func mayPass(err error, isNew bool) bool {
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return !e.IsNotFound || !isNew
	}
	return errors.Is(err, syscall.ENETUNREACH)
}

// checkNames returns an error if a name among this node's own addresses cannot be looked up.
func (a *addresses) checkNames(ctx context.Context, lookup lookupFunc, log *slog.Logger) error {
	known := map[string][]netip.Addr{}
	for _, addr := range []string{a.rpc, a.gossip, a.http, a.metrics, a.advertise} {
		if host := hostOf(addr); host != "" && known[host] == nil {
			ips, err := lookup(ctx, host)
			if err != nil {
				return fmt.Errorf("find this node's address %s: %w", addr, err)
			}
			known[host] = ips
		}
	}
	name, listens := hostOf(a.advertise), known[hostOf(a.rpc)][0]
	if net.ParseIP(name) != nil || name == "" || name == "localhost" || listens.IsLoopback() ||
		slices.ContainsFunc(known[name], func(ip netip.Addr) bool { return !ip.IsLoopback() }) {
		return nil
	}
	return a.avoidLoopback(ctx, log)
}

// avoidLoopback replaces an advertised name that means loopback on this machine, as with the line
// "127.0.1.1 NAME" in Debian's /etc/hosts. Gossip would tell that address to the other nodes, and
// programs on this machine would not reach the node.
func (a *addresses) avoidLoopback(ctx context.Context, log *slog.Logger) error {
	name := hostOf(a.advertise)
	own, err := cluster.AdvertiseFor(ctx, a.join, hostOf(a.gossip))
	if err != nil {
		return err
	}
	a.advertiseGossip = withHost(a.advertiseGossip, own)
	if host := hostOf(a.rpc); !net.ParseIP(host).IsUnspecified() { // otherwise the node also listens on loopback
		a.advertise = withHost(a.advertise, host)
	}
	log.Warn("the name of --advertise is a loopback address on this machine, so the node advertises an IP address; "+
		"if other machines cannot reach that, correct the name in /etc/hosts",
		"name", name, "rpc", a.advertise, "gossip", a.advertiseGossip)
	return nil
}

// checkJoinNames returns nil as soon as a host of join has an address of another machine. The name of this
// machine proves nothing, because it is usually in /etc/hosts. own has this machine's addresses, and first the
// one that the node uses.
//
// Names that do not exist may be those of former nodes. They are no error if a start would succeed with another
// name: that of this machine, unless it leads to loopback and the node does not use loopback.
func checkJoinNames(ctx context.Context, join []string, own []netip.Addr, lookup lookupFunc) error {
	type answer struct {
		ips []netip.Addr
		err error
	}
	answers := make(chan answer, len(join))
	for _, addr := range join {
		go func() { // ends with ctx
			ips, err := lookup(ctx, hostOf(addr))
			answers <- answer{ips, err}
		}()
	}
	var failed, missing error
	mayStart := false
	for range join {
		a := <-answers
		if e, ok := errors.AsType[*net.DNSError](a.err); ok && e.IsNotFound {
			missing = a.err
		} else if a.err != nil {
			failed = a.err
		}
		for _, ip := range a.ips {
			if !ip.IsLoopback() && !slices.Contains(own, ip) {
				return nil
			}
			mayStart = mayStart || !ip.IsLoopback() || own[0].IsLoopback()
		}
	}
	if failed != nil || mayStart {
		return failed
	}
	return missing
}

// interfaceAddrs returns the addresses of this machine; none if the kernel does not tell them.
func interfaceAddrs() (ips []netip.Addr) {
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			ips = append(ips, prefix.Addr())
		}
	}
	return ips
}

// hostOf returns the host of HOST:PORT, and "" for "".
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func withHost(addr, host string) string {
	_, port, _ := net.SplitHostPort(addr) // addr is from net.JoinHostPort
	return net.JoinHostPort(host, port)
}
