package harness

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"
)

// Ports for tests are below those that the kernel assigns to outgoing connections (32768 and up).
// So no connection can take a port after it was chosen and before a server uses it. A test binary
// never uses a port twice. Test binaries that run in parallel start at different ports.
const (
	portFirst = 10000
	portLast  = 32000
)

var nextPort = struct {
	sync.Mutex
	n int
}{n: portFirst + os.Getpid()*97%(portLast-portFirst)}

// freePorts returns n ports that are free on the loopback interface, for TCP and UDP.
func freePorts(t testing.TB, n int) []int {
	t.Helper()
	nextPort.Lock()
	defer nextPort.Unlock()
	var ports []int
	for tries := 0; len(ports) < n; tries++ {
		if tries > 1000 {
			t.Fatal("no free ports")
		}
		if nextPort.n++; nextPort.n >= portLast {
			nextPort.n = portFirst
		}
		if isFree(nextPort.n) {
			ports = append(ports, nextPort.n)
		}
	}
	return ports
}

func isFree(port int) bool {
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	udp, err := net.ListenPacket("udp", addr)
	if err == nil {
		err = udp.Close()
	}
	return errors.Join(err, tcp.Close()) == nil
}

// FreeAddr returns an address on the loopback interface at which nothing listens.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", freePorts(t, 1)[0])
}
