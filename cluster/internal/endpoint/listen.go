// Package endpoint has what all ports of a node have in common: the rule that plaintext stays on loopback, errors
// that name the flag to change, the address that is advertised to other nodes, and the lookup of names.
package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"

	"dfs/fs"
)

// HostMax is the maximum length of a DNS name (RFC 1035).
const HostMax = 253

// ListenTCP opens a port if the plaintext policy allows the address. Errors name flag as the one
// that the operator should change.
func ListenTCP(ctx context.Context, addr string, insecure bool, flag string) (net.Listener, error) {
	lc := net.ListenConfig{Control: PlaintextPolicy{Insecure: insecure}.Control}
	ln, err := lc.Listen(ctx, "tcp", addr)
	return ln, ListenError(err, addr, flag)
}

func ListenError(err error, addr, flag string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("listen on %s: another process uses this port; choose another one with %s: %w", addr, flag, fs.ErrBusy)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("listen on %s: this machine does not have this address; choose another one with %s: %w",
			addr, flag, fs.ErrInvalid)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("listen on %s (%s): %w", addr, flag, err)
	}
	return fmt.Errorf("listen on %s (%s): %w: %w", addr, flag, err, fs.ErrInvalid)
}

// Advertised returns the address to tell other nodes: given, or the listener's own address if given
// is empty. Port 0 is replaced by the port that the listener got.
func Advertised(given string, bound net.Addr) (string, error) {
	_, boundPort, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", fmt.Errorf("listener's address %q: %w", bound, err)
	}
	given = cmp.Or(given, bound.String())
	host, port, err := net.SplitHostPort(given)
	if err != nil {
		return "", fmt.Errorf("advertised address %q is not HOST:PORT (%v): %w", given, err, fs.ErrInvalid)
	}
	if IsWildcard(host) {
		return "", fmt.Errorf("other nodes cannot connect to the wildcard address %s; set this machine's own address "+
			"with --advertise: %w", given, fs.ErrInvalid)
	}
	if len(host) > HostMax {
		return "", fmt.Errorf("advertised host is %d bytes long, at most %d are allowed: %w", len(host), HostMax, fs.ErrInvalid)
	}
	if port == "0" {
		port = boundPort
	}
	return net.JoinHostPort(host, port), nil
}

// IsWildcard reports whether a host means all addresses of the machine.
func IsWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// HostOf returns an address without its port.
func HostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}

// Drop closes a connection and ignores the error, because no data on it matters any more.
func Drop(c net.Conn) { _ = c.Close() }

// Logger returns l, or a logger that discards everything if l is nil.
func Logger(l *slog.Logger) *slog.Logger { return cmp.Or(l, slog.New(slog.DiscardHandler)) }
