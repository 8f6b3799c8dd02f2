package vfs

import (
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// groupACL is u::rw- u:7:r-- g::r-- m::r-- o::---, the mode 0640.
const groupACL = "\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x04\x00\x07\x00\x00\x00\x04\x00\x04\x00\xff\xff\xff\xff" +
	"\x10\x00\x04\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"

func (m *mount) acl(t *testing.T, ino fs.Ino) string {
	t.Helper()
	value, err := m.Getxattr(ctxT(t), ino, fs.XattrACLAccess)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		t.Fatal(err)
	}
	return string(value)
}

func TestACLUnderALease_ChangesWithTheMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		ino := m.createKnown("f").Ino()
		if got := m.acl(t, ino); got != "" {
			t.Fatalf("a new file has %q", got)
		}
		if err := m.Setxattr(ctxT(t), ino, fs.XattrACLAccess, []byte(groupACL), 0); err != nil {
			t.Fatal(err)
		}
		if a := m.attr(ino); a.Mode != 0o640 || m.acl(t, ino) != groupACL {
			t.Fatalf("mode %o, ACL %q", a.Mode, m.acl(t, ino))
		}
		if n := m.asked(func() { m.acl(t, ino) }, reads...); n != 0 {
			t.Errorf("an ACL that is known is asked for %d times", n)
		}
		setattr(t, m, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		got := m.acl(t, ino)
		if got == groupACL || got != other.acl(t, ino) {
			t.Errorf("after chmod it is %q, to another mount %q", got, other.acl(t, ino))
		}
	})
}

// cp -a and mv between file systems write a file, and set its times, owner and ACL.
func TestACLOfAFileWithUnflushedData_NeedsNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		for name, before := range map[string]fs.Setattr{
			"times": {Set: fs.SetMtime, Mtime: 7},
			"owner": {Set: fs.SetUID | fs.SetMtime, UID: 5, Mtime: 7},
			"mode":  {Set: fs.SetMode | fs.SetMtime, Mode: 0o1777, Mtime: 7},
		} {
			h := m.create(name)
			commits := m.asked(func() {
				h.mustWrite(t, pattern(1, 100_000), 0)
				setattr(t, m, h.Ino(), before)
				if err := m.Setxattr(ctxT(t), h.Ino(), fs.XattrACLAccess, []byte(groupACL), 0); err != nil {
					t.Fatal(err)
				}
			}, "commit")
			if commits != 0 {
				t.Errorf("%s: %d commits", name, commits)
			}
			here := m.attr(h.Ino())
			h.mustFlush(t)
			if a := m.attr(h.Ino()); a.Mode != here.Mode || a.Mode&0o777 != 0o640 || a.UID != before.UID || a.Mtime != 7 {
				t.Errorf("%s: mode %o before the flush, %o after it, owner %d, mtime %d", name, here.Mode, a.Mode, a.UID, a.Mtime)
			}
			if a := w.leased(t, Config{}).attr(h.Ino()); a.Mode != here.Mode || a.UID != before.UID {
				t.Errorf("%s: another mount sees the mode %o and the owner %d", name, a.Mode, a.UID)
			}
		}
	})
}

// The reply to the commit of the data has the mode and the owner from before.
func TestACLOfAFileWhoseDataIsBeingFlushed_Stays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{})
		m.awaitLeases()
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		h.mustWrite(t, pattern(2, 100_000), 0)
		g := m.block("commit")
		m.writer.StartFlush()
		<-g.reached
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetUID, UID: 5})
		done := make(chan error, 1)
		go func() { done <- m.Setxattr(ctxT(t), h.Ino(), fs.XattrACLAccess, []byte(groupACL), 0) }()
		synctest.Wait() // the ACL is set, or waits for the data
		close(g.open)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if a := m.attr(h.Ino()); a.Mode != 0o640 || a.UID != 5 {
			t.Errorf("the mode is %o, the owner %d", a.Mode, a.UID)
		}
		h.mustWrite(t, pattern(3, 100_000), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetGID, GID: 6})
		h.mustFlush(t)
		if a := m.attr(h.Ino()); a.Mode != 0o640 || a.UID != 5 || a.GID != 6 {
			t.Errorf("after another chown, the mode is %o, the owner %d, the group %d", a.Mode, a.UID, a.GID)
		}
		h.Release()
		if err := m.Close(ctxT(t)); err != nil {
			t.Fatal(err)
		}
	})
}

func TestACLUnderALease_IsForgottenWhenAnotherMountChangesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		ino := m.createKnown("f").Ino()
		m.acl(t, ino)
		if err := other.Setxattr(ctxT(t), ino, fs.XattrACLAccess, []byte(groupACL), 0); err != nil {
			t.Fatal(err)
		}
		if a := m.attr(ino); a.Mode != 0o640 || m.acl(t, ino) != groupACL {
			t.Errorf("mode %o, ACL %q", a.Mode, m.acl(t, ino))
		}
	})
}

func TestXattrsUnderALease_AreRememberedUpToABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		ino := m.create("f").Ino()
		for _, c := range []struct {
			name  string
			value int
			want  int // how many calls it makes when asked once more
		}{{"user.small", 100, 0}, {"user.big", state.XattrsBundled, 1}} {
			if err := m.Setxattr(ctxT(t), ino, c.name, make([]byte, c.value), 0); err != nil {
				t.Fatal(err)
			}
			get := func() {
				if got, err := m.Getxattr(ctxT(t), ino, c.name); err != nil || len(got) != c.value {
					t.Fatal(len(got), err)
				}
			}
			get()
			if n := m.asked(get, reads...); n != c.want {
				t.Errorf("%s: %d calls, want %d", c.name, n, c.want)
			}
		}
	})
}

// An attribute and a name are set at the leader before the file's data is flushed, and the data has
// an older time. Programs such as tar would take another ctime for a change.
func TestFlush_DoesNotSetTheCtimeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		for name, change := range map[string]func(fs.Ino) error{
			"xattr": func(ino fs.Ino) error { return m.Setxattr(ctxT(t), ino, "user.a", []byte("x"), 0) },
			"link":  func(ino fs.Ino) error { _, err := m.Link(ctxT(t), ino, fs.RootIno, "other"); return err },
		} {
			h := m.create(name)
			h.mustWrite(t, pattern(1, 100), 0)
			time.Sleep(2 * time.Millisecond) // so that the times differ
			if err := change(h.Ino()); err != nil {
				t.Fatal(err)
			}
			before := m.attr(h.Ino())
			h.mustFlush(t)
			if after := m.attr(h.Ino()); after.Ctime != before.Ctime || after.Mtime != before.Mtime {
				t.Errorf("%s: the flush changed the ctime by %d ns and the mtime by %d ns", name, after.Ctime-before.Ctime,
					after.Mtime-before.Mtime)
			}
		}
	})
}

// A program writes while another one sets an attribute. The reply for the attribute arrives last,
// and has an older ctime.
func TestLateAnswer_DoesNotSetTheCtimeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		h := m.create("f")
		before := m.attr(h.Ino())
		time.Sleep(2 * time.Millisecond) // so that the times differ
		h.mustWrite(t, pattern(1, 100), 0)
		written := m.attr(h.Ino())
		m.writer.ObserveChange(before)
		for _, when := range []string{"before", "after"} {
			if got := m.attr(h.Ino()); got.Ctime != written.Ctime {
				t.Errorf("%s the flush, the ctime is %d ns earlier than the write", when, written.Ctime-got.Ctime)
			}
			h.mustFlush(t)
		}
	})
}

func TestSetxattr_DoesNotKeepTheCallersBuffer(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		m.stored("warm", nil)
		ino, value := m.create("f").Ino(), []byte("value")
		must.Succeed(t, m.Setxattr(ctxT(t), ino, "user.a", value, 0))
		clear(value)
		must.Succeed(t, m.Sync(ctxT(t)))
		if got := must.Get(other.Getxattr(ctxT(t), ino, "user.a")); string(got) != "value" {
			t.Errorf("the value is %q", got)
		}
	})
}

func TestSetxattr_ThatOnlyReplacesCreatesNothing(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		mustBeErr(t, m.Setxattr(ctxT(t), m.create("f").Ino(), "user.a", nil, fs.XattrReplace), fs.ErrNoXattr)
	})
}

func TestIdentity_HasTheVersionAfterTheLastWrite(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.stored("f", nil)
		h.mustWrite(t, []byte("x"), 0)
		var got Identity
		must.Succeed(t, json.Unmarshal(must.Get(m.Getxattr(ctxT(t), h.Ino(), XattrIdentity)), &got))
		if want := (Identity{Cluster: m.Cluster(), Ino: h.Ino(), Version: other.now("f").Version}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}
