package fs

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Squash restricts the users that a machine may act as, like root_squash and all_squash of NFS (see
// exports(5)). The zero value means no restriction.
type Squash struct {
	// All says that the machine acts only as UID, with the one group GID. Otherwise it may act as any
	// user with any groups, except for user 0 and group 0, which become UID and GID.
	All      bool
	UID, GID uint32 // UID is not 0
}

// Nobody is the user and the group that root usually becomes.
const Nobody = 65534

// The words in the text of a Squash.
const (
	RootSquash = "root-squash"
	AllSquash  = "all-squash"
)

// On reports whether s restricts anything.
func (s Squash) On() bool { return s != Squash{} }

// AllowsUser reports whether the machine may act as a user.
func (s Squash) AllowsUser(uid uint32) bool { return !s.On() || uid == s.UID || !s.All && uid != 0 }

// AllowsGroup reports whether the machine may act as a member of a group.
func (s Squash) AllowsGroup(gid uint32) bool { return !s.On() || gid == s.GID || !s.All && gid != 0 }

// Map returns the user and the group that a process of the machine has in the cluster.
func (s Squash) Map(uid, gid uint32) (uint32, uint32) {
	if !s.AllowsUser(uid) {
		uid = s.UID
	}
	if !s.AllowsGroup(gid) {
		gid = s.GID
	}
	return uid, gid
}

// Validate returns ErrInvalid if s names root, or the id -1.
func (s Squash) Validate() error {
	if s.On() && (s.UID == 0 || s.UID == math.MaxUint32 || s.GID == math.MaxUint32) {
		return fmt.Errorf("cannot squash to %d:%d: want a user other than root, and ids below %d: %w",
			s.UID, s.GID, uint32(math.MaxUint32), ErrInvalid)
	}
	return nil
}

// String returns a text such as "all-squash=1000:100", and "" for no restriction. Certificates and
// join tokens contain this text, so it must not change.
func (s Squash) String() string {
	switch {
	case !s.On():
		return ""
	case s.All:
		return fmt.Sprintf("%s=%d:%d", AllSquash, s.UID, s.GID)
	}
	return fmt.Sprintf("%s=%d:%d", RootSquash, s.UID, s.GID)
}

// ParseSquash parses exactly what Squash.String returns. ErrInvalid.
func ParseSquash(text string) (Squash, error) {
	word, ids, _ := strings.Cut(text, "=")
	user, group, _ := strings.Cut(ids, ":")
	uid, _ := strconv.ParseUint(user, 10, 32) // the comparison below finds all errors
	gid, _ := strconv.ParseUint(group, 10, 32)
	s := Squash{All: word == AllSquash, UID: uint32(uid), GID: uint32(gid)}
	if s.String() != text {
		return Squash{}, fmt.Errorf("%q is no restriction to users: %w", text, ErrInvalid)
	}
	return s, s.Validate()
}

// RefuseSquashed returns ErrAccess if the caller's certificate has a Squash. A node calls it for every
// request that shows or changes files without a session, because only the reads and transactions of a
// session are checked against the Squash. what names the request.
func RefuseSquashed(ctx context.Context, what string) error {
	if s := CallerOf(ctx).Owner.Scope.Squash; s.On() {
		return fmt.Errorf("%s: this needs a certificate that may act as root, and this one has %s: %w", what, s, ErrAccess)
	}
	return nil
}
