package access

import (
	"errors"
	"fmt"
	"os/user"
	"strconv"
	"strings"

	"dfs/fs"
	"dfs/fs/userdb"
)

// noGroup owns the files of users whose groups are unknown (nogroup).
const noGroup = 65534

// NamedUser returns a user of this machine, given by name or number, with the groups that a new
// login would have. A number that this machine does not know has no groups.
func NamedUser(name string) (User, error) {
	if uid, err := strconv.ParseUint(name, 10, 32); err == nil {
		return userWithID(uint32(uid), noGroup)
	}
	u, err := userdb.User(name)
	if err != nil {
		return User{}, err
	}
	return withGroups(u)
}

// userWithID gives a user whom this machine does not know no groups. New files then belong to gid.
func userWithID(uid, gid uint32) (User, error) {
	u, err := userdb.UserWithID(uid)
	if _, unknown := errors.AsType[user.UnknownUserIdError](err); unknown {
		return User{UID: uid, GID: gid, Root: uid == 0}, nil
	}
	if err != nil {
		return User{}, fmt.Errorf("look up user %d: %w", uid, err)
	}
	return withGroups(u)
}

func withGroups(u *user.User) (User, error) {
	groups, err := userdb.GroupsOf(u)
	if err != nil {
		return User{}, fmt.Errorf("look up the groups of user %s: %w", u.Username, err)
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return User{}, fmt.Errorf("user %s has the id or group %q: %w", u.Username, text, err)
		}
		ids = append(ids, uint32(id))
	}
	return User{UID: ids[0], GID: ids[1], Groups: ids[1:], Root: ids[0] == 0}, nil
}

// OrdinaryUser returns the user with a name. fs.ErrPermission: this machine has no user of that
// name, or the user is root.
func OrdinaryUser(name string) (User, error) {
	u, err := userdb.User(name)
	_, unknown := errors.AsType[user.UnknownUserError](err)
	isNumber := strings.Trim(name, "0123456789") == "" // getent takes that for an id
	if unknown || err == nil && isNumber && u.Username != name {
		return User{}, fmt.Errorf("this machine has no user %q: %w", name, fs.ErrPermission)
	}
	if err != nil {
		return User{}, fmt.Errorf("look up user %s: %w", name, err)
	}
	found, err := withGroups(u)
	if err == nil && found.Root {
		return User{}, fmt.Errorf("the user %q has the permissions of root: %w", name, fs.ErrPermission)
	}
	return found, err
}

// WithoutImpliedRoot returns a stored account as it counts today. Up to version 0.5.0, an account
// that was added without --user was root; its record has neither a user nor groups. Such an account
// is now the user of its name. It stays root only if it is limited to a directory, where all the
// files that it has made belong to root.
func WithoutImpliedRoot(a fs.Account) fs.Account {
	if a.Root && a.User == "" && len(a.Groups) == 0 && a.Directory == "" {
		a.Root, a.User = false, a.Name
	}
	return a
}

// currentUser returns the user as whom an account acts now. fs.ErrPermission: the account has no
// user on this machine. fs.ErrUnavailable: the user database has failed.
func currentUser(a *fs.Account) (u User, err error) {
	switch {
	case a.Root:
		return User{Root: true}, nil
	case a.User == "":
		u, err = userWithID(a.UID, a.GID)
		u.Root = false // only a.Root says so
	default:
		u, err = OrdinaryUser(a.User)
		// Files record ids. So a namesake with another id would get the files of somebody else.
		if err == nil && a.UID != 0 && u.UID != a.UID {
			err = fmt.Errorf("the user %q has the id %d on this machine, but had %d when the account was added: %w",
				a.User, u.UID, a.UID, fs.ErrPermission)
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return User{}, fmt.Errorf("the server refuses the account %s: %w; make the user known on the server's "+
			"machine, or add the account again with --user", a.Name, err)
	}
	if err != nil {
		return User{}, fmt.Errorf("find the user of the account %s: %w: %w", a.Name, err, fs.ErrUnavailable)
	}
	return u, nil
}
