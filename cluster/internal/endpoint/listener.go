package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"sync/atomic"
	"time"

	"dfs/cluster/sockowner"
	"dfs/fs/retry"
)

const (
	// serviceUser is the user as whom the packages run a node.
	serviceUser = "dfs"
	// systemNodeDir is the default directory of a node that root or serviceUser runs.
	systemNodeDir = "/var/lib/dfs"
)

// IsOwnUser reports whether a user is root, or runs this process.
func IsOwnUser(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }

// Listeners decides whose plaintext ports on loopback a process takes for nodes. Any user can listen
// on the port of a node that is down, and would get files and secrets. All methods may be called from
// any goroutine.
type Listeners struct {
	insecure bool
	// anyFirst is set if this process cannot know which user runs the node. It then trusts the owner of
	// the first port to which it connects.
	anyFirst bool
	first    atomic.Pointer[uint32] // the uid of that owner; nil before the first connection
}

// NodeListeners returns the Listeners of a node, which trust only the users of mayRunNode.
func (e PlaintextPolicy) NodeListeners() *Listeners { return &Listeners{insecure: e.Insecure} }

// ClientListeners returns the Listeners of a mount or a command. Root may use any user's node, and
// then stays with that user. But sudo names the user, and so does a node in systemNodeDir.
func (e PlaintextPolicy) ClientListeners() *Listeners {
	return &Listeners{insecure: e.Insecure, anyFirst: isRootWithoutNode(systemNodeDir)}
}

func isRootWithoutNode(nodeDir string) bool {
	_, err := os.Lstat(nodeDir)
	return os.Geteuid() == 0 && os.Getenv("SUDO_UID") == "" && errors.Is(err, os.ErrNotExist)
}

// Check returns an error unless a trusted user has accepted a connection. It waits until the
// connection is accepted, or ctx ends.
//
// The error is no fs.ErrPermission: the true node may come back, and a mount must keep its work
// until then.
func (l *Listeners) Check(ctx context.Context, conn *net.TCPConn) error {
	if l.insecure {
		return nil
	}
	uid, err := sockowner.Of(conn)
	wait := retry.Backoff{Min: 100 * time.Microsecond, Max: 100 * time.Millisecond}
	for errors.Is(err, sockowner.ErrNotAccepted) {
		if ended := wait.Sleep(ctx); ended != nil {
			return fmt.Errorf("%w: %w", err, ended)
		}
		uid, err = sockowner.Of(conn)
	}
	if err != nil {
		return fmt.Errorf("cannot tell who listens there: %w; if the port is forwarded to a node, give --insecure", err)
	}
	if !l.admit(uid) {
		return fmt.Errorf("user %d listens there, and without TLS nothing proves that this is your node; "+
			"run this program as that user, set up TLS, or give --insecure", uid)
	}
	return nil
}

// admit reports whether this process accepts a port of the given user as a node. With anyFirst, the
// first call also records the user, who is accepted from then on.
func (l *Listeners) admit(uid uint32) bool {
	if l.anyFirst {
		l.first.CompareAndSwap(nil, &uid)
	}
	return mayRunNode(uid) || l.anyFirst && *l.first.Load() == uid
}

// mayRunNode reports whether this process trusts a user with its files. Besides root and its own
// user, these are the packages' user, and for root the user who has called sudo.
func mayRunNode(uid uint32) bool {
	id := strconv.FormatUint(uint64(uid), 10)
	if IsOwnUser(uid) || os.Geteuid() == 0 && id == os.Getenv("SUDO_UID") {
		return true
	}
	service, err := user.Lookup(serviceUser)
	return err == nil && service.Uid == id
}
