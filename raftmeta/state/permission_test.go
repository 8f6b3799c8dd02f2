package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestPermits_ReadsAnACLAsLinuxDoes(t *testing.T) {
	u := state.User{UID: alice, Groups: []uint32{staff, guests}}
	for _, r := range []struct {
		mode   uint32
		acl    string
		writes bool
	}{
		{0o660, "u::rw- u:1000:rw- g::--- m::rw- o::---", true},
		{0o640, "u::rw- u:1000:rw- g::--- m::r-- o::---", false},          // the mask limits the entry
		{0o666, "u::rw- u:1000:r-- g::--- g:50:rw- m::rw- o::rw-", false}, // the user's own entry decides
		{0o660, "u::rw- g::--- g:50:r-- g:60:rw- m::rw- o::---", true},    // one group is enough
		{0o666, "u::rw- g::--- g:50:r-- m::rw- o::rw-", false},            // a member is none of the others
		{0o606, "u::rw- u:1000:r-- g::--- m::--- o::rw-", true},           // an empty mask turns the ACL off
	} {
		if got := must.Get(u.Permits(&fs.Attr{Mode: r.mode}, acl(t, r.acl), state.PermWrite)); got != r.writes {
			t.Errorf("with the ACL %q, the user may write: %v", r.acl, got)
		}
	}
}

func TestStickyDirectory_LetsOnlyTheOwnersRemoveAName(t *testing.T) {
	dir, file := fs.Attr{Mode: 0o1777, UID: alice}, fs.Attr{UID: bob}
	for uid, want := range map[uint32]bool{alice: true, bob: true, fs.Nobody: false} {
		if u := (state.User{UID: uid}); u.MayRemove(&dir, &file) != want {
			t.Errorf("user %d may remove the name: %v", uid, !want)
		}
	}
}

func TestPermits_NeedsAllWantedPermissions(t *testing.T) {
	u := state.User{UID: alice, Groups: []uint32{staff}}
	for _, r := range []struct {
		uid, gid uint32
		acl      []byte
	}{
		{alice, 0, nil}, {0, staff, nil}, {0, 0, nil},
		{0, 0, acl(t, "u::r-x u:1000:r-x g::r-x m::r-x o::r-x")}, {0, 0, acl(t, "u::r-x u:1001:r-x g::r-x m::r-x o::r-x")},
	} {
		if must.Get(u.Permits(&fs.Attr{Mode: 0o555, UID: r.uid, GID: r.gid}, r.acl, state.PermWrite|state.PermExecute)) {
			t.Errorf("the user may add names to %+v", r)
		}
	}
}
