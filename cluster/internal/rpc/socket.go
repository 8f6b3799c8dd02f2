package rpc

import (
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel detects dead peers. It probes an idle connection every second, and breaks any
// connection whose peer's kernel has acknowledged nothing for peerTimeout. gRPC's own pings would
// be too slow: gRPC allows one every ten seconds at most. These timeouts do not detect a process
// that hangs while its kernel still responds. Gossip and deadlines do; see Dialer.Break.
const (
	peerTimeout       = 3 * time.Second
	keepaliveInterval = time.Second
)

// raftPeerTimeout is longer, because a follower with a slow disk may not read for a while. Its TCP
// window then closes, and the kernel counts that as silence. Raft's own heartbeats detect the rest.
const raftPeerTimeout = 10 * time.Second

// unsentMax limits how many bytes of a gRPC connection wait in the kernel before they are first
// sent. gRPC interleaves the calls on a connection fairly, but only until the bytes are in the
// kernel's buffer. On a slow link that buffer could hold seconds of other calls' data. 256 KiB are
// enough to keep a fast link busy.
const unsentMax = 256 << 10

// tune sets the options of a connection's socket: keep-alive probes, timeout and send buffer.
func tune(conn *net.TCPConn, proto Protocol) error {
	timeout, unsent := peerTimeout, unsentMax
	if proto == ProtocolRaft {
		timeout, unsent = raftPeerTimeout, 0 // 0: the system's default
	}
	probes := net.KeepAliveConfig{Enable: true, Idle: keepaliveInterval, Interval: keepaliveInterval,
		Count: int(timeout / keepaliveInterval)}
	if err := conn.SetKeepAliveConfig(probes); err != nil {
		return fmt.Errorf("set TCP keep-alive: %w", err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("set TCP options: %w", err)
	}
	var optErr error
	err = raw.Control(func(fd uintptr) {
		optErr = errors.Join(
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds())),
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsent))
	})
	if err = errors.Join(err, optErr); err != nil {
		return fmt.Errorf("set TCP options: %w", err)
	}
	return nil
}
