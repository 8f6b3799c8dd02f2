package access

import (
	"cmp"
	"fmt"
	"strconv"

	"dfs/fs/userdb"
)

// UserID returns the id of a user, given as a number or as a name that this machine knows.
func UserID(name string) (uint32, error) {
	return idOf("user", name, func() (string, error) {
		u, err := userdb.User(name)
		if err != nil {
			return "", err
		}
		return u.Uid, nil
	})
}

// UserNames remembers the names of users during one listing.
type UserNames map[uint32]string

// Of returns the name by which this machine knows a user, or else the number.
func (names UserNames) Of(uid uint32) string {
	if names[uid] == "" {
		names[uid] = cmp.Or(userdb.UserName(uid), strconv.FormatUint(uint64(uid), 10))
	}
	return names[uid]
}

// GroupID is UserID for a group.
func GroupID(name string) (uint32, error) {
	return idOf("group", name, func() (string, error) {
		g, err := userdb.Group(name)
		if err != nil {
			return "", err
		}
		return g.Gid, nil
	})
}

func idOf(kind, name string, lookUp func() (string, error)) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	text, err := lookUp()
	if err != nil {
		return 0, fmt.Errorf("%w on this machine; use the %s's number instead", err, kind)
	}
	id, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("the %s %s has the id %q: %w", kind, name, text, err)
	}
	return uint32(id), nil
}
