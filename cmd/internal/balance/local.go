package balance

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"dfs/fs"
)

// ThisMachine returns a function that reports whether a node runs on this machine. It goes by the addresses
// and the host name that the machine has now, and resolves no names. A wrong answer costs only speed.
func ThisMachine() func(fs.NodeInfo) bool {
	var own []netip.Addr
	addrs, _ := net.InterfaceAddrs() // on an error, only loopback addresses are local
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			own = append(own, prefix.Addr())
		}
	}
	name, _ := os.Hostname() // on an error it is empty, and matches no node
	return func(n fs.NodeInfo) bool { return isAt(n.Addr, own, name) }
}

// isAt reports whether addr (HOST:PORT) leads to the machine with these addresses and this name.
func isAt(addr string, own []netip.Addr, name string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || slices.Contains(own, ip.WithZone("").Unmap())
	}
	short, _, _ := strings.Cut(host, ".")
	return host == "localhost" || name != "" && (strings.EqualFold(host, name) || strings.EqualFold(short, name))
}
