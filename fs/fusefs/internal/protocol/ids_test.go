package protocol

import (
	"os"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestTrustedAttributes_AreHiddenOnlyFromKnownUsers(t *testing.T) {
	c, root := newConn(t), os.Geteuid() == 0
	for who, want := range map[string]struct {
		uid, pid         uint32
		sees, privileged bool
	}{
		"root":                           {0, 0, true, true},
		"a user":                         {1000, 0, false, false},
		"this process":                   {NoID, uint32(os.Getpid()), root, root},
		"a process in another container": {NoID, 0, true, false},
	} {
		r := &Request{conn: c, In: &fuse.InHeader{Caller: fuse.Caller{Owner: fuse.Owner{Uid: want.uid}, Pid: want.pid}}}
		if sees := r.SeesTrusted([]string{"trusted.a"}); sees != want.sees || r.Unprivileged() == want.privileged {
			t.Errorf("%s: sees them: %v; unprivileged: %v", who, sees, r.Unprivileged())
		}
	}
}
