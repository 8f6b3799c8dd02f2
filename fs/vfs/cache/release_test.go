package cache

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

func TestRevokedLease_AllowsNoNewChangeAndNoCaching(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD, inoF)
	s.recall(inoF, fs.LeaseShared)
	if s.IsAlone(inoF) {
		t.Error("the mount is alone with the file")
	}
	change, obstacle, retry := s.BeginChange([]fs.Ino{inoD}, []fs.Ino{inoF})
	if change != nil || obstacle != inoF || retry == nil {
		t.Error("a change of the file by its name does not wait")
	}
	if _, obstacle := s.tryJournal(chmod(inoF)); obstacle == nil {
		t.Error("the journal takes a change")
	}
	if _, valid, ok := s.Attr(inoF); !ok || valid > 0 {
		t.Errorf("the attributes are served: %v; the kernel may cache them for %v", ok, valid)
	}
}

func TestTryClose_FailsIfALeaseInUseIsRevokedMeanwhile(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.BeginChange([]fs.Ino{inoF}, nil)
	if s.TryClose(inoF, func(fs.Ino) bool { s.recall(inoF, fs.LeaseNone); return true }) {
		t.Error("the lease was closed during a change")
	}
}

func TestRelease_ToASharedLeaseDropsAttributesAndFollowsASecondRevocation(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.Attr(inoF)
	s.recall(inoF, fs.LeaseShared)
	s.front.during = func() { s.recall(inoF, fs.LeaseNone) }
	if s.finish(inoF); !slices.Contains(s.front.attrs, inoF) {
		t.Error("the kernel keeps the attributes")
	}
	if !s.IsReleasing(inoF) {
		t.Error("the second revocation is forgotten")
	}
}

func TestRelease_FlushesTheStoresThatTheDropHasWrittenBack(t *testing.T) {
	s, flushed := newScene(t), false
	s.hooks.FlushStores = func(ino fs.Ino) { flushed = slices.Contains(s.front.pages, ino) && len(s.BeginKeepalive(2)) == 0 }
	s.hold(fs.LeaseExclusive, inoF)
	s.Attr(inoF)
	if s.giveUp(inoF); !flushed {
		t.Error("there is no flush between the drop and the release")
	}
}

func TestRelease_ThatHasBegunIsNotDeferredByATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		s.hold(fs.LeaseExclusive, inoF)
		s.Contention().Granted(inoF, time.Now(), 0)
		s.Release([]fs.Ino{inoF}, false)
		if s.recall(inoF, fs.LeaseNone); s.IsAlone(inoF) {
			t.Error("changes may begin again")
		}
	})
}

func TestRelease_ContinuesInTheNextProcess(t *testing.T) {
	s, next, h := newScene(t), newCache(), &ledger.Handover{}
	s.hold(fs.LeaseExclusive, inoF)
	s.Invalidate([]fs.Ino{inoF})
	s.Save(h)
	if next.Adopt(h); !next.IsReleasing(inoF) {
		t.Error("the next process keeps the lease")
	}
}

// Programs could store to the pages that stay under a shared lease.
func TestOptionalRevocation_OfAMappedFileIsIgnored(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.cfg.Mappings.BeginRead(inoF, 0)()
	s.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: inoF, Seq: 1, To: fs.LeaseShared, Optional: true}}})
	if s.IsReleasing(inoF) {
		t.Error("the lease is released")
	}
}

func TestLoseAll_LeavesNothingInTheCacheOrTheKernel(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	s.cfg.Mappings.BeginRead(inoF, s.DropsBegun())()
	s.hooks.IsOpen = func(fs.Ino) bool {
		s.holdBare(fs.LeaseShared, inoE) // this lease comes at the last moment
		return true
	}
	s.LoseAll()
	if !slices.Contains(s.front.pages, inoF) || s.cfg.Mappings.Has(inoF) {
		t.Error("the pages of an open file stay")
	}
	if s.front.names == 0 {
		t.Error("the names in a directory without a record stay")
	}
	s.decide(chmod(inoF))
	s.HandleEvent(&fs.Event{Term: 1})
	s.keepalive(1)
	s.holdBare(fs.LeaseShared, inoF)
	s.mustAgree(inoF)
}

func TestPages_ThatTheKernelKeepsAreNotForgotten(t *testing.T) {
	s := newScene(t)
	s.front.keepsPages = true
	s.hold(fs.LeaseShared, inoF)
	s.Attr(inoF)
	s.cfg.Mappings.BeginRead(inoF, s.DropsBegun())()
	if s.DropPages(inoF) {
		t.Error("the drop reports success")
	}
	if s.giveUp(inoF); !s.cfg.Mappings.Has(inoF) {
		t.Error("the mount has forgotten the pages")
	}
}

func TestPage_ThatIsReadDuringADropIsDroppedAgain(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	s.Attr(inoF)
	l, _, _ := s.LeasedAttr(inoF)
	covered := false
	s.front.during = func() { covered = s.Covers(canceled(), l, s.DropsBegun()) }
	if s.giveUp(inoF); !covered || len(s.front.pages) != 2 {
		t.Errorf("the page is covered: %v; the kernel has dropped %v", covered, s.front.pages)
	}
}

func TestPage_ThatWasReadUnderAnEarlierLeaseIsNotCovered(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	old, _, _ := s.LeasedAttr(inoF)
	drops, arrive := s.DropsBegun(), s.send(fs.LeaseNone)
	s.giveUp(inoF)
	s.hold(fs.LeaseShared, inoF)
	arrive(func(re Reply) {
		if re.Lease(inoF, old) != (Lease{}) {
			t.Error("the reply counts as read under the next lease")
		}
	})
	if s.Covers(canceled(), old, drops) {
		t.Error("the next lease covers the page")
	}
	s.Release([]fs.Ino{inoF}, false)
	if s.Covers(canceled(), old, drops) {
		t.Error("the release of the next lease covers the page")
	}
}
