// Package peercred finds Unix sockets, and identifies the process at their other end.
package peercred

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/retry"
)

// Of returns the peer, as it was when it connected or began to listen.
func Of(c *net.UnixConn) (cred *unix.Ucred, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	controlErr := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return cred, errors.Join(controlErr, err)
}

// IsAdministrator reports whether a peer runs as root, or as the user of this process.
func IsAdministrator(peer *unix.Ucred) bool { return peer.Uid == 0 || int(peer.Uid) == os.Geteuid() }

const acceptDelay = 100 * time.Millisecond

// Accept waits for a connection from root or from this process's user. It closes other users'
// connections at once, so they cannot use up file descriptors. To stop it, cancel ctx and close
// the listener; it then returns nil.
func Accept(ctx context.Context, l *net.UnixListener) *net.UnixConn {
	for ctx.Err() == nil {
		c, err := l.AcceptUnix()
		if err != nil {
			_ = retry.Sleep(ctx, acceptDelay) // descriptors or memory may be short
		} else if peer, err := Of(c); err == nil && IsAdministrator(peer) {
			return c
		} else {
			_ = c.Close() // nothing was sent
		}
	}
	return nil
}

// Sockets returns the names with a prefix in this network namespace. Any user may have opened them.
func Sockets(prefix string) ([]string, error) {
	table, err := os.ReadFile("/proc/net/unix")
	names := slices.DeleteFunc(strings.Fields(string(table)), func(s string) bool { return !strings.HasPrefix(s, prefix) })
	slices.Sort(names)
	return slices.Compact(names), err // each connection has a line, too
}
