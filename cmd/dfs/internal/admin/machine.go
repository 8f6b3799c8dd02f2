package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"github.com/spf13/pflag"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/knownnodes"
	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/raftmeta/metarpc"
)

// useMachine sets --addr and --tls-dir from what this machine knows, unless the user has given them.
// If --addr names only loopback addresses, the user means another cluster, so no certificate is used.
func (a *Options) useMachine(flags *pflag.FlagSet) error {
	known, err := config.ReadFile(config.MachineFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrPermission) {
		return err
	}
	if flags.Changed("http") {
		return nil
	}
	isOwn := !flags.Changed("addr") && known["addr"] != ""
	if !flags.Changed("addr") {
		addr := known["addr"]
		if addr == "" {
			addr = nearbyNodes()
		}
		if addr != "" {
			if err := flags.Set("addr", addr); err != nil {
				return err
			}
		}
	}
	if a.Insecure || a.TLS.Wanted() || !isOwn && isOnLoopback(a.Addr) {
		return nil
	}
	if _, err := os.Stat(config.MachineTLSDir); err == nil || known["tls-dir"] != "" {
		a.TLS.Dir = cmp.Or(known["tls-dir"], config.MachineTLSDir)
	}
	if !isOwn {
		return nil
	}
	if a.ownNodes, err = cluster.ParseAddrs(a.Addr, cluster.PortRPC); err != nil {
		return UsageError("%s: addr: %v", config.MachineFile, err)
	}
	if all := knownnodes.With(a.TLS.Dir, a.ownNodes); len(all) > len(a.ownNodes) {
		return flags.Set("addr", strings.Join(all, ","))
	}
	return nil
}

// KnowsNodes reports whether the user or this machine has named a node, or a node runs here.
func (a *Options) KnowsNodes(flags *pflag.FlagSet) bool {
	return flags.Changed("addr") || a.Addr != config.DefaultAddr || len(Listeners(cluster.PortRPC)) > 0
}

// ContactNodes asks the cluster for its members, and so makes it record the certificate for role. It
// saves the revoked names, and the members' addresses if the options are those of config.MachineFile.
func (a *Options) ContactNodes(ctx context.Context, role pki.Role) error {
	return a.WithRole(ctx, role, func(c *metarpc.Client, credentials *pki.Credentials) error {
		s, err := c.Status(ctx)
		if err != nil {
			return fmt.Errorf("ask for the addresses of the nodes: %w", err)
		}
		if !s.Quorum { // the node may have left the cluster long ago
			return fmt.Errorf("ask for the addresses of the nodes: %w", fs.ErrUnavailable)
		}
		err = a.LearnRevoked(ctx, c, credentials)
		if a.ownNodes == nil {
			return err
		}
		var members []string
		for _, n := range s.Nodes {
			if n.Member {
				members = append(members, n.Addr)
			}
		}
		return errors.Join(err, knownnodes.Save(a.TLS.Dir, members, a.ownNodes))
	})
}

func isOnLoopback(list string) bool {
	addrs, _ := cluster.ParseAddrs(list, cluster.PortRPC) // the connection reports a bad address
	return !slices.ContainsFunc(addrs, func(addr string) bool {
		return !cluster.IsLoopback(addr) && !strings.HasPrefix(addr, "localhost:")
	})
}

// nearbyNodes guesses a value for --addr: the address of this machine's node, or else the nodes that its
// mounts use. It returns "" if the default address already reaches that node, or if the mounts disagree.
func nearbyNodes() (nodes string) {
	for _, ip := range Listeners(cluster.PortRPC) {
		nodes = net.JoinHostPort(ip.String(), strconv.Itoa(cluster.PortRPC))
		if nodes == config.DefaultAddr || ip.IsUnspecified() {
			return ""
		}
	}
	if nodes != "" {
		return nodes
	}
	mounts, _ := mounttable.Read(mounttable.Self) // without the table there is no hint
	for _, m := range mounts {
		source, _, _ := strings.Cut(m.Source, ":/") // a directory may follow
		if !m.IsDFS() || isOnLoopback(source) {
			continue
		}
		if nodes != "" && nodes != source {
			return ""
		}
		nodes = source
	}
	return nodes
}

// tcpListen is TCP_LISTEN, the state of a listening socket in /proc/net/tcp.
const tcpListen = 10

// Listeners returns the addresses at which processes of this machine listen on a TCP port.
func Listeners(port uint64) (ips []net.IP) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	//lint:ignore SA1019 netlink is faster, but a command reads this table at most twice
	v4, _ := proc.NetTCP() // empty after an error
	//lint:ignore SA1019 the same
	v6, _ := proc.NetTCP6() // a machine may have no IPv6
	for _, socket := range append(v4, v6...) {
		if socket.St == tcpListen && socket.LocalPort == port {
			ips = append(ips, socket.LocalAddr)
		}
	}
	return ips
}
