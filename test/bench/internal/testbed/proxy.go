package testbed

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// ProxyCommand is the first argument with which Start runs this program as the proxy that adds the
// round trip. The program must then pass the other arguments to [Proxy].
const ProxyCommand = "delay-proxy"

const proxyReady = "the proxy is listening"

func (c *Cluster) startProxy(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	argv := []string{self, ProxyCommand, c.shape.RoundTrip.String(), namespaceFile(c.net.mountNamespace(0))}
	for _, address := range c.net.addresses() {
		for _, port := range c.system.ports() {
			argv = append(argv, fmt.Sprintf("%s:%d", address, port))
		}
	}
	p, err := c.startServer(0, "proxy", argv...)
	if err != nil {
		return err
	}
	return p.awaitLog(ctx, proxyReady, 1)
}

// Proxy accepts connections in the mounts' namespace, and connects each to the same address in its own
// namespace. args are the round trip, the file of the mounts' namespace, and the addresses. Proxy
// returns only after an error.
func Proxy(args []string) error {
	if len(args) < 3 {
		return fmt.Errorf("usage: %s ROUND-TRIP NAMESPACE ADDRESS…", ProxyCommand)
	}
	roundTrip, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	namespace, err := os.Open(args[1])
	if err != nil {
		return err
	}
	defer namespace.Close()
	failed := make(chan error, len(args))
	go func() {
		runtime.LockOSThread() // for good: no other goroutine may run in that namespace
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			failed <- fmt.Errorf("enter %s: %w", namespace.Name(), err)
			return
		}
		for _, address := range args[2:] {
			listener, err := net.Listen("tcp4", address)
			if err != nil {
				failed <- err
				return
			}
			go func() { failed <- relay(listener, address, roundTrip/2) }()
		}
		fmt.Println(proxyReady)
	}()
	return <-failed
}

// relay connects each client of the listener to target, with a delay in each direction.
func relay(listener net.Listener, target string, delay time.Duration) error {
	for {
		client, err := listener.Accept()
		if err != nil {
			return err
		}
		server, err := net.Dial("tcp4", target)
		if err != nil {
			_ = client.Close() // that tells the client
			continue
		}
		go copyLate(server, client, delay)
		go copyLate(client, server, delay)
	}
}

// segment is data on its way through the proxy.
type segment struct {
	data    []byte
	arrived time.Time
}

// copyLate delivers each byte a fixed time after it has arrived. It goes on reading meanwhile, so the
// delay does not limit the throughput. It closes to when from has ended.
func copyLate(to, from net.Conn, delay time.Duration) {
	inFlight := make(chan segment, 512)
	go func() {
		defer to.Close()
		for s := range inFlight {
			sleepUntil(s.arrived.Add(delay))
			_, _ = to.Write(s.data) // if to is broken, the other direction notices and closes from
		}
	}()
	defer close(inFlight)
	for buffer := make([]byte, 128<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- segment{arrived: time.Now(), data: bytes.Clone(buffer[:n])}
	}
}

// sleepUntil uses the system call, because time.Sleep can be a millisecond late in an idle program.
func sleepUntil(t time.Time) {
	for left := time.Until(t); left > 0; left = time.Until(t) {
		duration := unix.NsecToTimespec(left.Nanoseconds())
		_ = unix.Nanosleep(&duration, nil) // a signal ends it early
	}
}
