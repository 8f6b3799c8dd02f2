package rpc

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/test/must"
)

// The test takes real time, because the time-out is the kernel's.
func TestDirectCall_KeepsItsConnectionWhileTheNodeReadsNothing(t *testing.T) {
	t.Parallel()
	h := newTestServer(t, nil)
	const handshakeMax = 64 << 10
	pausing := func(to, from net.Conn) {
		_ = from.(*net.TCPConn).SetReadBuffer(handshakeMax) // so that the window closes
		handshake := io.LimitReader(from, handshakeMax)
		_, _ = io.Copy(to, handshake) // the node hangs up after the handshake, because the rest is no call
		if _, err := io.Copy(io.Discard, handshake); err == nil {
			time.Sleep(peerTimeout + 2*keepaliveInterval)
			_, _ = io.Copy(io.Discard, from)
		}
	}
	link := linkTo(t, h.tr.Addr(), pausing, func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		<-t.Context().Done() // the node's end must not close the connection
	})
	conn := must.Get(h.peer(t, pki.RoleMount, "m").dialDirect(clustertest.Context(t, time.Minute), link))
	defer endpoint.Drop(conn)
	if _, err := conn.Write(make([]byte, 4<<20)); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, 20*time.Second, "the connection detects a dead node again", func() bool {
		ms := 0
		must.Succeed(t, must.Get(conn.TCP.SyscallConn()).Control(func(fd uintptr) {
			ms = must.Get(unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT))
		}))
		return int64(ms) == peerTimeout.Milliseconds()
	})
}
