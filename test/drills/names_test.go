package drills

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"dfs/test/harness"
	"dfs/test/must"
)

const domain = ".test"

// useOwnNameServers makes the programs on each host ask the name server on its loopback interface.
func useOwnNameServers(t *testing.T) {
	if os.Getenv(isolated) == "" {
		t.Skip("needs root for a mount namespace")
	}
	harness.Program(t, "dfs") // the build may need the real name servers
	const conf = "/etc/resolv.conf"
	if _, err := os.Stat(conf); err != nil {
		return // loopback is the default
	}
	own := filepath.Join(t.TempDir(), "resolv.conf")
	must.Succeed(t, os.WriteFile(own, []byte("nameserver 127.0.0.1\n"), 0o644), unix.Mount(own, conf, "", unix.MS_BIND, ""))
	t.Cleanup(func() { must.Succeed(t, unix.Unmount(conf, unix.MNT_DETACH)) })
}

type nameMode int32

const (
	answering nameMode = iota
	denying            // that any name exists, as a router does that has lost its leases
	silent
	late
)

// nameServer knows the addresses of the nodes.
type nameServer struct {
	conn  net.PacketConn
	known map[string]netip.Addr
	mode  atomic.Int32
}

func (s *site) serveNames(host string) *nameServer {
	ns := &nameServer{conn: s.net.ListenUDP(host, "127.0.0.1:53"), known: map[string]netip.Addr{}}
	for _, name := range nodeNames {
		ns.known[name+domain+"."] = netip.MustParseAddr(s.net.Address(name))
	}
	go ns.serve() // ends with the socket
	return ns
}

func (ns *nameServer) set(mode nameMode) { ns.mode.Store(int32(mode)) }

func (ns *nameServer) serve() {
	for buf := make([]byte, 1500); ; {
		n, from, err := ns.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		must.Do(m.Unpack(buf[:n]))
		mode, q := nameMode(ns.mode.Load()), m.Questions[0]
		m.Response, m.Authoritative = true, true
		if ip, ok := ns.known[q.Name.String()]; !ok || mode == denying {
			m.RCode = dnsmessage.RCodeNameError
		} else if q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body: &dnsmessage.AResource{A: ip.As4()}}}
		}
		reply := func() { _, _ = ns.conn.WriteTo(must.Get(m.Pack()), from) } // the test may be over
		if mode == late {
			time.AfterFunc(1200*time.Millisecond, reply)
		} else if mode != silent {
			reply()
		}
	}
}
