package access

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/user"
	"strconv"

	"dfs/cluster"
	"dfs/fs/userdb"
	"dfs/fs/vfs"
)

// noGroup owns the files of users whose groups are unknown (nogroup).
const noGroup = 65534

// LocalUser returns the user whose permissions apply to a request without TLS and without a password
// or token. owner owns the files that root creates. The server is a cluster.HTTPServer.
//
// Root acts as root, and so does the user who runs this process, because that user can access all
// that the process can. Callers on other machines can reach such a port only with --insecure, which
// allows them everything.
func LocalUser(r *http.Request, owner vfs.Caller) (User, error) {
	uid, local, err := cluster.LocalUser(r)
	switch {
	case err != nil:
		return User{}, fmt.Errorf("cannot find out which user of this machine sent the request "+
			"(passwords and tokens work without this): %w", err)
	case !local || uid == 0:
		return User{UID: owner.UID, GID: owner.GID, Root: true}, nil
	}
	u, err := lookUpUser(uid)
	u.Root = int(uid) == os.Geteuid()
	return u, err
}

// lookUpUser returns a user with the groups that a new login would have. An unknown user has none.
func lookUpUser(uid uint32) (User, error) {
	found := User{UID: uid, GID: noGroup}
	u, err := userdb.UserWithID(uid)
	if _, unknown := errors.AsType[user.UnknownUserIdError](err); unknown {
		return found, nil
	}
	if err != nil {
		return found, fmt.Errorf("look up user %d: %w", uid, err)
	}
	groups, err := userdb.GroupsOf(u)
	if err != nil {
		return found, fmt.Errorf("look up the groups of user %d: %w", uid, err)
	}
	for _, text := range append([]string{u.Gid}, groups...) {
		gid, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return found, fmt.Errorf("user %d has the group %q: %w", uid, text, err)
		}
		found.Groups = append(found.Groups, uint32(gid))
	}
	found.GID = found.Groups[0]
	return found, nil
}

// NamedUser returns a user of this machine, given by name or number.
func NamedUser(name string) (User, error) {
	uid, err := strconv.ParseUint(name, 10, 32)
	if err != nil {
		u, err := userdb.User(name)
		if err != nil {
			return User{}, err
		}
		if uid, err = strconv.ParseUint(u.Uid, 10, 32); err != nil {
			return User{}, fmt.Errorf("user %s has the id %q: %w", name, u.Uid, err)
		}
	}
	found, err := lookUpUser(uint32(uid))
	found.Root = uid == 0
	return found, err
}
