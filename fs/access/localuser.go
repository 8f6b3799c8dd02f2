package access

import (
	"fmt"
	"net/http"
	"os"

	"dfs/cluster"
	"dfs/fs/vfs"
)

// LocalUser returns the user whose permissions apply to a request without TLS and without a password
// or token. owner owns the files that root creates. The server is a cluster.HTTPServer.
//
// As on the RPC port, only root and the user who runs this process are admitted, and both may do
// everything. Other users of this machine get ErrNoLogin: the files may be meant for one private
// mount. Callers on other machines can reach such a port only with --insecure, which allows them
// everything.
func LocalUser(r *http.Request, owner vfs.Caller) (User, error) {
	uid, local, err := cluster.LocalUser(r)
	switch {
	case err != nil:
		return User{}, fmt.Errorf("cannot find out which user of this machine sent the request "+
			"(passwords and tokens work without this): %w", err)
	case !local || uid == 0:
		return User{UID: owner.UID, GID: owner.GID, Root: true}, nil
	case int(uid) == os.Geteuid():
		return User{UID: uid, GID: uint32(os.Getegid()), Root: true}, nil
	}
	return User{}, fmt.Errorf("user %d is neither root nor the user who runs the server, so %w", uid, ErrNoLogin)
}
