package doctor

import (
	"net"
	"strconv"

	"github.com/prometheus/procfs"

	"dfs/cluster"
	"dfs/cmd/internal/config"
)

// tcpListen is TCP_LISTEN, the state of a listening socket in /proc/net/tcp.
const tcpListen = 10

// localNode returns the address at which a process of this machine listens on the nodes' port, if
// config.DefaultAddr does not lead there.
func localNode() (addr string, ok bool) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return "", false
	}
	//lint:ignore SA1019 netlink is faster, but this runs once
	v4, _ := proc.NetTCP() // empty after an error
	//lint:ignore SA1019 the same
	v6, _ := proc.NetTCP6() // a machine may have no IPv6
	for _, socket := range append(v4, v6...) {
		if socket.St != tcpListen || socket.LocalPort != cluster.PortRPC {
			continue
		}
		addr = net.JoinHostPort(socket.LocalAddr.String(), strconv.Itoa(cluster.PortRPC))
		if addr == config.DefaultAddr || socket.LocalAddr.IsUnspecified() {
			return "", false
		}
	}
	return addr, addr != ""
}
