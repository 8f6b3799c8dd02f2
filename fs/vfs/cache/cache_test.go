package cache

import (
	"log/slog"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/mapped"
	"dfs/test/size"
)

// These tests need the inside of this package. The others are in package vfs, and use a whole mount.

// newCache returns a cache whose clock stands still, and which never finishes a release by itself.
func newCache() *Cache {
	c := New(Config{LeasesMax: 10, BytesMax: 1 << 20, Mappings: mapped.NewFiles(), Logger: slog.New(slog.DiscardHandler),
		Boottime: func() time.Duration { return 0 }})
	c.SetHooks(Hooks{Release: func([]fs.Ino) {}})
	return c
}

// grant attaches the cache to a leader, who grants a lease.
func (c *Cache) grant(ino fs.Ino, mode fs.LeaseMode) {
	c.BeginKeepalive(1)
	c.HandleEvent(&fs.Event{Term: 1})
	c.Renew(1, time.Hour)
	_ = c.EndCall(c.BeginCall(), &fs.LeaseCall{Term: 1, Got: []fs.Lease{{Ino: ino, Mode: mode, Seq: 1}}}, func(Reply) {})
}

// A file is opened while its lease is being released. Its pages are dropped, although the kernel
// seems to have cached nothing of it.
func TestPage_OfAFileThatTheKernelSeemsNotToHaveIsDropped(t *testing.T) {
	c, e := newCache(), &entry{ino: 5}
	c.releasing[5] = &release{entry: e}
	if !c.Covers(t.Context(), Lease{e}, c.DropsBegun()) || !c.releasing[5].again {
		t.Error("the page stays")
	}
}

func TestRelease_OfAFileWhosePagesKeepComingEndsWithTheLastAttempt(t *testing.T) {
	c, inos := newCache(), []fs.Ino{5}
	c.releasing[5] = &release{again: true}
	if left, _ := c.releaseDropped(inos, false); len(left) != 1 || c.releasing[5] == nil {
		t.Error("the lease is released although the kernel has a page")
	}
	if left, _ := c.releaseDropped(inos, true); len(left) > 0 || c.releasing[5] != nil {
		t.Error("the lease is never released")
	}
}

// A session ends while a lease is being released, and the next session gets a lease on the same
// inode. Before that one is released, its pages are dropped, too.
func TestRelease_LeavesTheNextSessionsLeaseAlone(t *testing.T) {
	c, inos, open := newCache(), []fs.Ino{5}, map[fs.Ino]bool{5: true}
	c.grant(5, fs.LeaseShared)
	e := c.entries[5]
	c.releasing[5] = &release{}
	if ended, lowered := c.forgetReleased(inos, open); c.entries[5] != e || len(ended)+len(lowered) > 0 {
		t.Error("its records are forgotten")
	}
	c.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: 5, Seq: 1}}})
	if ended, _ := c.forgetReleased(inos, open); len(ended) != 1 {
		t.Error("its pages stay")
	}
}

// A write is in progress when the lease is revoked. If the cache looked for unflushed data before the write
// had ended, it would release the lease without that data.
func TestTryClose_LooksForDataOnlyAfterTheLastChange(t *testing.T) {
	c := newCache()
	c.grant(5, fs.LeaseExclusive)
	change, _, _ := c.BeginChange([]fs.Ino{5}, nil)
	c.Release([]fs.Ino{5}, false)
	closed := c.TryClose(5, func(fs.Ino) bool {
		defer c.EndChange(change) // the write ends just after the look
		return true
	})
	if closed {
		t.Error("the lease was closed")
	}
}

// The machine has slept, the leader has taken the shared lease, and another mount has changed the directory.
// A call gets the exclusive lease before the next keepalive is acknowledged.
// The leader ends a session one time-out after a revocation whose release it has not got.
func TestRelease_ProlongsNoLeaseBeforeTheLeaderHasIt(t *testing.T) {
	const timeout = 10 * time.Second
	for name, revoked := range map[string]fs.Ino{"a lease": 5, "no lease": 7} {
		t.Run(name, func(t *testing.T) {
			c, now := newCache(), time.Duration(0)
			c.cfg.Boottime = func() time.Duration { return now }
			c.SetHooks(Hooks{Release: func([]fs.Ino) {}, IsOpen: func(fs.Ino) bool { return false }})
			c.grant(5, fs.LeaseShared)
			c.grant(6, fs.LeaseShared)
			now = time.Hour - timeout/2
			c.BeginKeepalive(2)
			c.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: revoked, Seq: 1}}})
			c.Renew(2, timeout)
			if revoked == 5 && c.TryClose(5, func(fs.Ino) bool { return true }) {
				c.FinishRelease([]fs.Ino{5})
			}
			if releases := c.BeginKeepalive(3); len(releases) != 1 {
				t.Fatalf("the keepalive has the releases %v", releases)
			}
			if now = time.Hour; c.Valid() || c.Holds(6, fs.LeaseShared) {
				t.Error("the other lease is used, although the release may be lost")
			}
			if c.Renew(3, timeout); !c.Holds(6, fs.LeaseShared) {
				t.Error("the other lease is not used after the reply")
			}
		})
	}
}

func TestRelease_IsNotConfirmedByTheReplyToAnEarlierKeepalive(t *testing.T) {
	const timeout = 10 * time.Second
	c, now := newCache(), time.Duration(0)
	c.cfg.Boottime = func() time.Duration { return now }
	c.grant(6, fs.LeaseShared)
	now = time.Hour - timeout/2
	c.BeginKeepalive(2)
	c.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: 7, Seq: 1}}})
	if releases := c.BeginKeepalive(3); len(releases) != 1 {
		t.Fatalf("the keepalive has the releases %v", releases)
	}
	c.Renew(2, timeout)
	if now = time.Hour; c.Holds(6, fs.LeaseShared) {
		t.Error("the other lease is used, although the release may be lost")
	}
	if c.Renew(3, timeout); !c.Holds(6, fs.LeaseShared) {
		t.Error("the other lease is not used after the reply")
	}
}

func TestLapsedSharedLease_DoesNotBecomeExclusive(t *testing.T) {
	c := newCache()
	c.grant(5, fs.LeaseShared)
	c.cfg.Boottime = func() time.Duration { return 2 * time.Hour }
	upgrade := &fs.LeaseCall{Term: 1, Got: []fs.Lease{{Ino: 5, Mode: fs.LeaseExclusive, Seq: 2}}}
	_ = c.EndCall(c.BeginCall(), upgrade, func(Reply) {})
	if !c.ReleaseLapsed() || !c.IsReleasing(5) {
		t.Error("the lease is not released")
	}
	c.BeginKeepalive(2)
	if c.Renew(2, time.Hour); c.Holds(5, fs.LeaseShared) {
		t.Error("the lease is used again")
	}
}

// A busy mount always has a call in flight. It must remember a revocation until all earlier calls have
// ended, and no longer.
func TestSize_RevocationsAreRememberedOnlyForEarlierCalls(t *testing.T) {
	size.Flat(t, size.N(2000, 100_000), "revocations", func(n int) size.Costs {
		before, c := size.Heap(), newCache()
		c.grant(1, fs.LeaseShared)
		slow := c.BeginCall()
		for ino := fs.Ino(2); int(ino) < n; ino++ {
			c.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: ino, Seq: 1}}})
			c.BeginKeepalive(1)
			for range 3 {
				_ = c.EndCall(c.BeginCall(), &fs.LeaseCall{}, func(Reply) {})
			}
			next, late := c.BeginCall(), fs.Lease{Ino: ino, Mode: fs.LeaseShared, Seq: 1}
			_ = c.EndCall(slow, &fs.LeaseCall{Term: 1, Got: []fs.Lease{late}}, func(Reply) {})
			slow = next
		}
		bytes := size.Heap() - before
		if len(c.entries) != 1 {
			t.Error("the mount uses a revoked lease")
		}
		return size.Costs{"bytes of a cache that always has a call in flight": bytes}
	})
}

func TestOptionalRevocation_ReleasesALeaseWhoseGrantWasLost(t *testing.T) {
	c := newCache()
	c.hooks.IsOpen = func(fs.Ino) bool { return false }
	c.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: 5, Seq: 3, Optional: true}}})
	if got := c.BeginKeepalive(1); len(got) != 1 || got[0] != (fs.LeaseRelease{Ino: 5, Seq: 3}) {
		t.Errorf("released: %v", got)
	}
}

func TestHandover_ShowsOlderVersionsFewLeasesButThoseOfAllOpenFiles(t *testing.T) {
	c, next := newCache(), newCache()
	for ino := range fs.Ino(9) {
		c.grant(1+ino, fs.LeaseShared)
	}
	c.cfg.FewLeases = 1
	h := &ledger.Handover{Inodes: []ledger.Inode{{Attr: fs.Attr{Ino: 7}}}}
	c.Save(h)
	next.Adopt(h)
	if len(h.Leases) != 1 || h.Leases[0].Ino != 7 || len(next.Reclaim()) != 9 {
		t.Errorf("an older version gets %v, and this one %v", h.Leases, next.Reclaim())
	}
}
