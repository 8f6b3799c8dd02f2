package endpoint

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"dfs/test/must"
	"dfs/test/tier"
)

// The reply codes of RFC 1035.
const (
	noError       = 0
	serverFailure = 2
	noSuchName    = 3
	refused       = 5
)

// forward answers like a forwarder: with code for n1.test, and with a denial for all other names.
func forward(socket net.PacketConn, code *atomic.Uint32) {
	const headerBytes = 12
	for buffer := make([]byte, 512); ; {
		n, peer, err := socket.ReadFrom(buffer)
		if err != nil {
			return
		}
		name, rest, _ := bytes.Cut(buffer[headerBytes:n], []byte{0})
		reply := append([]byte{buffer[0], buffer[1], 0x81, 0x80 | noSuchName, 0, 1, 0, 0, 0, 0, 0, 0},
			buffer[headerBytes:headerBytes+len(name)+5]...)
		if string(name) == "\x02n1\x04test" {
			reply[3] = 0x80 | byte(code.Load())
		}
		if isIPv4 := rest[1] == 1; isIPv4 && reply[3] == 0x80|noError {
			reply[7] = 1
			reply = append(reply, 0xc0, headerBytes, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 10, 0, 0, 1)
		}
		_, _ = socket.WriteTo(reply, peer) // the lookup fails without it
	}
}

// runInOwnNetwork repeats the test in a process that has only loopback, and the search domain "test".
func runInOwnNetwork(t *testing.T) {
	if err := exec.Command("unshare", "--net", "--mount", "ip", "link").Run(); err != nil {
		t.Skipf("needs ip, and the right to make namespaces: %v", err)
	}
	conf := t.TempDir() + "/resolv.conf"
	must.Succeed(t, os.WriteFile(conf, []byte("nameserver 127.0.0.53\nsearch test\n"), 0o600))
	cmd := exec.Command("unshare", "--net", "--mount", "sh", "-ec", `ip link set lo up; mount --bind "$0" /etc/resolv.conf
		mount --bind /dev/null /etc/hosts; IN_OWN_NETWORK=1 exec "$@"`, conf, os.Args[0], "-test.run=^"+t.Name()+"$")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestShortName_KeepsItsAddressWhileTheServerOfItsZoneIsDown(t *testing.T) {
	tier.Slow.Test(t)
	if os.Getenv("IN_OWN_NETWORK") == "" {
		runInOwnNetwork(t)
		return
	}
	socket := must.Get(net.ListenPacket("udp", "127.0.0.53:53"))
	defer socket.Close()
	var code atomic.Uint32
	go forward(socket, &code)
	for _, now := range []uint32{noError, serverFailure, refused, noSuchName} {
		code.Store(now)
		l := Names.start("n1")
		<-l.done
		if isKnown := len(l.ips) == 1 && l.ips[0].String() == "10.0.0.1"; isKnown != (now != noSuchName) {
			t.Errorf("after the reply code %d: %v, %v", now, l.ips, l.err)
		}
	}
}
