package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"dfs/cmd/internal/peercred"

	"golang.org/x/sys/unix"
)

// ErrUnsupervised means that no supervisor of a mount can be reached.
var ErrUnsupervised = errors.New("no supervisor of this mount was found")

// DefaultTimeout is the default for Request.Timeout.
const DefaultTimeout = 30 * time.Second

// Request describes an upgrade.
type Request struct {
	Program  string   // the new executable
	Settings Settings // those that change
	Env      []string // more variables for the new worker, but not for its successors
	// Timeout limits each of the three steps: the new worker prepares, the old one leaves, and the
	// new one takes over. 0: DefaultTimeout.
	Timeout time.Duration
}

// Result describes a successful upgrade.
type Result struct {
	OldVersion, Version string
	Pause               time.Duration // at most this long, the mount has answered no calls
}

// MayUpgrade reports whether the user of this process may upgrade the mount.
func (m Mount) MayUpgrade() bool { return os.Geteuid() == 0 || os.Geteuid() == int(m.Owner) }

// Upgrade replaces the worker of a mount. The caller must be root or the owner of the mount, and
// only the owner may give settings. If ctx ends, the supervisor still completes the upgrade.
func Upgrade(ctx context.Context, m Mount, r Request) (Result, error) {
	switch {
	case ctx.Err() != nil:
		return Result{}, ctx.Err()
	case !m.MayUpgrade():
		return Result{}, fmt.Errorf("the mount belongs to user %d: %w", m.Owner, os.ErrPermission)
	case os.Geteuid() != int(m.Owner) && len(r.Settings)+len(r.Env) > 0:
		return Result{}, fmt.Errorf("the mount belongs to user %d, and only that user can change its options: %w",
			m.Owner, os.ErrPermission)
	}
	program, err := openProgram(r.Program)
	if err != nil {
		return Result{}, err
	}
	defer unix.Close(program)
	if device, _, err := deviceOf(program, ""); err == nil && device == m.Device {
		return Result{}, fmt.Errorf("%s is stored in the mount that it would serve; copy it to a local disk", r.Program)
	}
	// Any user can create a socket with the same name prefix, so accept only one of the mount's owner.
	c, pid, err := dial(m.Device, func(peer *unix.Ucred) bool { return peer.Uid == m.Owner })
	if err != nil {
		return Result{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	reply, err := ask(c, pid, program, r)
	if err != nil {
		return Result{}, cmp.Or(ctx.Err(), err)
	}
	return Result{OldVersion: reply.OldVersion, Version: reply.Version, Pause: reply.Pause}, reply.err()
}

// ask sends the request to the supervisor with a process id, and returns its reply.
func ask(c conn, pid int32, program int, r Request) (message, error) {
	timeout := cmp.Or(r.Timeout, DefaultTimeout)
	if err := c.SetDeadline(time.Now().Add(DefaultTimeout)); err != nil {
		return message{}, err
	}
	greeting, err := c.expect(kindGreeting)
	if err != nil {
		return message{}, fmt.Errorf("the supervisor (process %d) does not answer: %w", pid, err)
	}
	greeting.fds.close()
	key, err := unix.Open(fmt.Sprintf("/proc/%d/fd/%d", pid, greeting.KeyFD), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return message{}, fmt.Errorf("no access to the supervisor in /proc (an upgrade needs the process ids of the mount's "+
			"container, and at least its privileges): %w", err)
	}
	defer unix.Close(key)
	// The steps take four timeouts at most. A restart may come first.
	err = errors.Join(c.SetDeadline(time.Now().Add(4*timeout+restartTimeout)),
		c.send(message{Kind: kindUpgrade, Settings: r.Settings, Env: r.Env, Timeout: timeout, fds: descriptors{key, program}}))
	if err != nil {
		return message{}, fmt.Errorf("ask the supervisor (process %d): %w", pid, err)
	}
	reply, err := c.expect(kindUpgraded)
	if err != nil {
		return message{}, fmt.Errorf("no reply from the supervisor (process %d); see the log of the mount: %w", pid, err)
	}
	reply.fds.close()
	return reply, nil
}

// dial connects to the first control socket for a device whose listener it trusts, and returns the
// process id of that listener.
func dial(device uint64, trusts func(*unix.Ucred) bool) (conn, int32, error) {
	names, err := peercred.Sockets(controlPrefix(device))
	if err != nil {
		return conn{}, 0, fmt.Errorf("look for the supervisor: %w", err)
	}
	for _, name := range names {
		socket, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: name})
		if err != nil {
			continue
		}
		c := conn{socket}
		if peer, err := c.peer(); err == nil && trusts(peer) {
			return c, peer.Pid, nil
		}
		_ = c.Close() // nothing was sent
	}
	return conn{}, 0, fmt.Errorf("%w: it was mounted by an older version or with --supervise=false, or has died; "+
		"unmount it and mount it again (for a mount of another network namespace, run this command there)", ErrUnsupervised)
}
