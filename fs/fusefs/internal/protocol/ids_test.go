package protocol

import (
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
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

func TestActor_FollowsSetfsuid(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root may change its user")
	}
	runtime.LockOSThread() // the thread ends with the test
	c, tid := newConn(t), uint32(unix.Gettid())
	r := &Request{conn: c, op: OpUnlink, Pid: tid, Start: time.Now(),
		In: &fuse.InHeader{Caller: fuse.Caller{Owner: fuse.Owner{Uid: NoID}, Pid: tid}}}
	for _, uid := range []int{0, 1, 2, 0} {
		if err := unix.Setfsuid(uid); err != nil || int(c.actorOf(r).UID) != uid {
			t.Errorf("user %d counts as %+v: %v", uid, c.actorOf(r), err)
		}
	}
}
