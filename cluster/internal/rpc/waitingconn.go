package rpc

import (
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// unansweredMax is how many probes or retransmissions in a row a live peer may leave without an
// acknowledgement. One may be in flight, or suppressed by net.ipv4.tcp_invalid_ratelimit.
const unansweredMax = 1

// waitingConn is a dialled connection for direct calls, whose requests may wait for a busy node.
//
// A node reads a request only when it has memory for it. Until then the TCP window is closed, and
// TCP_USER_TIMEOUT ends the connection even if the node's kernel acknowledges each probe; see
// tcp(7). So waitingConn lifts that time-out while bytes wait and the peer's kernel answers.
type waitingConn struct {
	net.Conn
	socket syscall.RawConn

	mu       sync.Mutex
	writing  bool
	watching bool // a call of check is scheduled
}

func (c *waitingConn) Write(p []byte) (int, error) {
	c.setWriting(true)
	defer c.setWriting(false)
	return c.Conn.Write(p)
}

func (c *waitingConn) setWriting(writing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = writing
	if writing && !c.watching {
		c.watching = true
		time.AfterFunc(keepaliveInterval, c.check)
	}
}

// check sets the time-out. It repeats itself until all bytes are sent, or the connection has ended.
func (c *waitingConn) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watching = false
	// After an error the time-out stays as it is. The call's own deadline applies in any case.
	_ = c.socket.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		timeout := peerTimeout
		if info.Notsent_bytes > 0 && max(info.Probes, info.Retransmits) <= unansweredMax {
			timeout = 0
		}
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		c.watching = c.writing || info.Notsent_bytes > 0
	})
	if c.watching {
		time.AfterFunc(keepaliveInterval, c.check)
	}
}
