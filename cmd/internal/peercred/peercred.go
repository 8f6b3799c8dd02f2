// Package peercred identifies the process at the other end of a Unix socket.
package peercred

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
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
