package harness

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
)

// Ports for tests are below those that the kernel assigns to outgoing connections (32768 and up).
// So no connection can take a port after it was chosen and before a server uses it. A test binary
// reserves blocks of ports until it ends, so that no other one takes the port of a stopped server.
const (
	portFirst = 10000
	portLast  = 32000
	portBlock = 100
)

// portPool hands out the ports of one test binary. It uses none twice before it has tried all.
type portPool struct {
	mu       sync.Mutex
	last     int
	reserved map[int]net.Listener // by the number of the block
}

var ownPorts = portPool{last: portFirst + os.Getpid()*97%(portLast-portFirst)}

// freePorts returns n ports that are free on the loopback interface, for TCP and UDP.
func freePorts(t testing.TB, n int) []int { return ownPorts.take(t, n) }

func (p *portPool) take(t testing.TB, n int) []int {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	var taken []int
	for tries := 0; len(taken) < n; tries++ {
		if tries == portLast-portFirst {
			t.Fatal("no free ports")
		}
		if p.last++; p.last >= portLast {
			p.last = portFirst
		}
		if p.reserve(p.last/portBlock) && isFree(p.last) {
			taken = append(taken, p.last)
		}
	}
	return taken
}

// reserve reports whether a block belongs to this pool. The reservation is an abstract socket, which
// like a port belongs to the network namespace and ends with its process.
func (p *portPool) reserve(block int) bool {
	if p.reserved[block] != nil {
		return true
	}
	ln, err := net.Listen("unix", fmt.Sprintf("@dfs-test-ports-%d", block*portBlock))
	if err != nil {
		return false
	}
	if p.reserved == nil {
		p.reserved = map[int]net.Listener{}
	}
	p.reserved[block] = ln
	return true
}

func isFree(port int) bool {
	syscall.ForkLock.RLock() // a child process that is starting would keep the sockets open
	defer syscall.ForkLock.RUnlock()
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
