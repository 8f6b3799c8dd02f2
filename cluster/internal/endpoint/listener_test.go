package endpoint

import (
	"os"
	"path/filepath"
	"testing"
)

const someUser, otherUser = 54321, 54322

func TestListeners_StayWithTheFirstUser(t *testing.T) {
	t.Setenv("SUDO_UID", "")
	for _, first := range []uint32{someUser, 0} {
		l := &Listeners{anyFirst: true}
		if !l.admit(first) || l.admit(otherUser) || !l.admit(first) || !l.admit(0) {
			t.Errorf("after user %d, only that user and root may listen", first)
		}
	}
	if (PlaintextPolicy{}).NodeListeners().admit(someUser) {
		t.Error("a node takes another user's port for a node")
	}
}

func TestRoot_UsesAnyUsersNodeOnlyIfNothingNamesAUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	exists := t.TempDir()
	missing := filepath.Join(exists, "dfs")
	t.Setenv("SUDO_UID", "")
	if !isRootWithoutNode(missing) || isRootWithoutNode(exists) {
		t.Error("the directory of the machine's own node does not decide")
	}
	t.Setenv("SUDO_UID", "1000")
	if isRootWithoutNode(missing) {
		t.Error("after sudo, any user may listen")
	}
}
