package vfs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// absentee is a courteous mount that has read the directory "dir", and has unsynced data in a file.
type absentee struct {
	*mount
	world    *world
	other    *mount
	dir      fs.Ino
	unsynced *Handle
	slept    atomic.Int64 // for how long its machine was suspended
}

// withAbsentee runs a test in fake time, with a leader that ends silent sessions.
func withAbsentee(t *testing.T, test func(t *testing.T, a *absentee)) {
	synctest.Test(t, func(t *testing.T) {
		a, began := &absentee{world: newWorld(t, memleader.Config{Expires: true})}, time.Now()
		clock := func() time.Duration { return time.Hour + time.Since(began) }
		a.other = a.world.leased(t, Config{Boottime: clock})
		dir, err := a.other.Mkdir(t.Context(), Caller{}, fs.RootIno, "dir", 0o755)
		if err != nil {
			t.Fatal(err)
		}
		a.mount = a.world.leased(t, Config{Mount: fs.Mount{Path: "/mnt", Courteous: true},
			Boottime: func() time.Duration { return clock() + time.Duration(a.slept.Load()) }})
		a.dir, a.unsynced = dir.Ino, a.createKnown("unsynced")
		a.unsynced.mustWrite(t, pattern(1, 100_000), 0)
		if _, err := a.other.Getattr(t.Context(), fs.RootIno); err != nil { // the root is shared again
			t.Fatal(err)
		}
		if _, err := a.Getattr(t.Context(), a.dir); err != nil {
			t.Fatal(err)
		}
		_, err = a.Lookup(t.Context(), a.dir, "new")
		mustBeErr(t, err, fs.ErrNotExist)
		test(t, a)
	})
}

func TestAbsentMount_SeesNewNamesAndLosesNothing(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, *absentee){
		"nothing else happens": func(*testing.T, *absentee) {},
		"the leader changes": func(t *testing.T, a *absentee) {
			if err := a.world.meta.Failover(); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAbsentee(t, func(t *testing.T, a *absentee) {
				session := a.client.SessionID()
				a.sw.set("*", fs.ErrUnavailable)
				if _, err := a.other.Mkdir(t.Context(), Caller{}, a.dir, "new", 0o755); err != nil {
					t.Fatal(err)
				}
				if err := a.other.Sync(t.Context()); err != nil {
					t.Fatal(err)
				}
				meanwhile(t, a)
				time.Sleep(time.Minute)
				a.sw.set("*", nil)
				must.Happen(t, waitMax, "the mount is back", a.cache.Valid)
				if _, err := a.Lookup(t.Context(), a.dir, "new"); err != nil {
					t.Errorf("the new name: %v", err)
				}
				a.other.open("unsynced", rw).mustBe(t, pattern(1, 100_000))
				if now := a.client.SessionID(); now != session {
					t.Errorf("session %d has replaced session %d", now, session)
				}
			})
		})
	}
}

// The mount's timers do not notice a suspension, and its stream may still work afterwards.
func TestSuspendedMount_KeepsItsLeasesExceptSharedOnesOnDirectories(t *testing.T) {
	withAbsentee(t, func(t *testing.T, a *absentee) {
		if !a.cache.Holds(a.dir, fs.LeaseShared) {
			t.Fatal("there is no lease on the directory")
		}
		attached := a.sw.count("attach")
		a.slept.Store(int64(time.Hour))
		if a.cache.Holds(a.unsynced.Ino(), fs.LeaseShared) {
			t.Error("a lease is used before a keepalive is acknowledged")
		}
		must.Happen(t, waitMax, "the mount is back", a.cache.Valid)
		if a.cache.Holds(a.dir, fs.LeaseShared) || !a.cache.Holds(a.unsynced.Ino(), fs.LeaseExclusive) {
			t.Error("the lease on the directory is used again, or that on the file is not")
		}
		if a.sw.count("attach") != attached {
			t.Error("the mount has attached again")
		}
	})
}

func TestFileRemovedByAnAbsentMount_GetsItsLastWritesWhereItIsOpen(t *testing.T) {
	withAbsentee(t, func(t *testing.T, a *absentee) {
		a.switchTrashOff()
		h := a.create("temporary")
		if err := a.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, []byte("last words"), 0)
		h.Release()
		if err := a.Unlink(t.Context(), fs.RootIno, "temporary"); err != nil {
			t.Fatal(err)
		}
		a.sw.set("*", fs.ErrUnavailable)
		time.Sleep(time.Minute)
		opened := a.other.open("temporary", rw)
		a.sw.set("*", nil)
		if err := a.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		opened.mustBe(t, []byte("last words"))
	})
}
