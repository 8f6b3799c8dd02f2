package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"time"

	"dfs/cluster/sockowner"
	"dfs/fs/retry"
)

// serviceUser is the user as whom the packages run a node.
const serviceUser = "dfs"

// CheckListener returns an error unless a trusted user has accepted a plaintext connection on
// loopback. Any user can listen on the port of a node that is down, and would get files and
// secrets. It waits until the connection is accepted, or ctx ends.
//
// The error is no fs.ErrPermission: the true node may come back, and a mount must keep its work
// until then.
func (e PlaintextPolicy) CheckListener(ctx context.Context, conn *net.TCPConn) error {
	if e.Insecure {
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
	if !mayRunNode(uid) {
		return fmt.Errorf("user %d listens there, and without TLS nothing proves that this is your node; "+
			"run this program as that user, set up TLS, or give --insecure", uid)
	}
	return nil
}

// mayRunNode reports whether this process trusts a user with its files. Besides root and its own
// user, these are the packages' user, and for root the user who has called sudo.
func mayRunNode(uid uint32) bool {
	id := strconv.FormatUint(uint64(uid), 10)
	if uid == 0 || int(uid) == os.Geteuid() || os.Geteuid() == 0 && id == os.Getenv("SUDO_UID") {
		return true
	}
	service, err := user.Lookup(serviceUser)
	return err == nil && service.Uid == id
}
