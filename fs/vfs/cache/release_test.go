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

func TestRelease_OfAnExclusiveLeaseWaitsForTheFlush(t *testing.T) {
	for _, to := range []fs.LeaseMode{fs.LeaseNone, fs.LeaseShared} {
		s := newScene(t)
		s.hold(fs.LeaseExclusive, inoF)
		s.recall(inoF, to)
		if s.TryClose(inoF, func(fs.Ino) bool { return false }) || s.IsClosed(inoF) {
			t.Errorf("revoked to %v, the lease is closed before the flush", to)
		}
		s.TryClose(inoF, func(fs.Ino) bool { return true })
		if _, ok := s.Cached(inoF); ok != (to == fs.LeaseShared) {
			t.Errorf("revoked to %v and closed, the lease is used: %v", to, ok)
		}
	}
}

func TestRelease_BeginsOnceAndLeavesNothing(t *testing.T) {
	for name, begin := range map[string]func(*scene){
		"revocation": func(s *scene) { s.recall(inoD, fs.LeaseNone) },
		"eviction":   func(s *scene) { s.Release([]fs.Ino{inoD}, false) },
		"invalid":    func(s *scene) { s.InvalidateChanged([]fs.Op{chmod(inoG), chmod(inoD)}) },
		"lapse":      func(s *scene) { s.clock = sessionTimeout; s.ReleaseLapsed() },
		"optional revocation": func(s *scene) {
			s.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: inoD, Seq: 1, Optional: true}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			var begun, released []fs.Ino
			s.hooks.Release = func(inos []fs.Ino) { begun = append(begun, inos...) }
			s.hooks.Released = func(ino fs.Ino) { released = append(released, ino) }
			s.hold(fs.LeaseShared, inoD)
			s.Attr(inoD)
			record := s.entries[inoD].record
			if record.Ino != inoD {
				t.Error("the ledger lacks the lease")
			}
			begin(s)
			begin(s)
			s.finish(inoD)
			if want := []fs.Ino{inoD}; !slices.Equal(begun, want) || !slices.Equal(released, want) {
				t.Errorf("begun: %v; released: %v", begun, released)
			}
			if s.front.names == 0 || !slices.Contains(slices.Concat(s.front.attrs, s.front.pages), inoD) {
				t.Error("the kernel keeps names or attributes")
			}
			if s.Len() > 0 || s.records.Has(inoD) || record.Ino != 0 {
				t.Error("the lease or its records stay")
			}
		})
	}
}

func TestRelease_BeginsAtTheEndOfATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		s.hold(fs.LeaseExclusive, inoF)
		s.Contention().Granted(inoF, time.Now(), 0)
		s.recall(inoF, fs.LeaseNone)
		if time.Sleep(sessionTimeout); !s.IsReleasing(inoF) {
			t.Error("the mount keeps the lease")
		}
	})
}

// The kernel gets the pages of a mapping without any attributes.
func TestRelease_ToASharedLeaseDropsTheAttributesOfAnOpenFile(t *testing.T) {
	s := newScene(t)
	s.hooks.IsOpen = func(fs.Ino) bool { return true }
	s.hold(fs.LeaseExclusive, inoD, inoF)
	for _, ino := range []fs.Ino{inoD, inoF} {
		s.recall(ino, fs.LeaseShared)
		s.finish(ino)
	}
	if !slices.Contains(s.front.attrs, inoF) || s.front.names == 0 {
		t.Error("the kernel keeps attributes or names")
	}
}

func TestOptionalRevocation_DoesNotAnswerForALeaseThatIsBeingReleased(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	s.Attr(inoF)
	s.front.during = func() {
		s.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: inoF, Seq: 1, Optional: true}}})
		if got := s.BeginKeepalive(2); len(got) > 0 {
			t.Errorf("released before the kernel has dropped its pages: %v", got)
		}
	}
	s.giveUp(inoF)
}

func TestLoseAll_CarriesNothingOverToTheNextSession(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.Attr(inoF)
	s.recall(inoG, fs.LeaseNone)
	s.BeginKeepalive(7)
	s.recall(inoE, fs.LeaseNone)
	s.LoseAll()
	if !slices.Contains(s.front.pages, inoF) {
		t.Error("the kernel keeps the pages of a closed file")
	}
	if s.Renew(7, sessionTimeout); s.Valid() {
		t.Error("a keepalive of the old session counts")
	}
	if released, held := s.BeginKeepalive(1), s.Reclaim(); len(released)+len(held) > 0 {
		t.Errorf("the next session releases %v, and reclaims %v", released, held)
	}
}

func TestAdoptedLease_KeepsItsModeAndItsEnd(t *testing.T) {
	s, next, h := newScene(t), newScene(t), &ledger.Handover{}
	s.hold(fs.LeaseShared, inoF)
	s.Save(h)
	if next.Adopt(h); next.AllExclusive(inoF) || next.until() != sessionTimeout || next.front.names == 0 {
		t.Errorf("exclusive: %v; until %v; names dropped: %d", next.AllExclusive(inoF), next.until(), next.front.names)
	}
}

func TestPage_IsCoveredOnlyUntilItsLeaseIsReleased(t *testing.T) {
	s := newScene(t)
	s.holdBare(fs.LeaseShared, inoF)
	l, _, known := s.LeasedAttr(inoF)
	if known {
		t.Error("there are attributes without a record")
	}
	if s.giveUp(inoF); s.Covers(canceled(), l, 0) || s.Covers(canceled(), Lease{}, 0) {
		t.Error("a page is covered without a lease")
	}
}

func TestPage_ThatIsReadDuringADropIsNotForgotten(t *testing.T) {
	s := newScene(t)
	s.front.during = func() { s.cfg.Mappings.BeginRead(inoF, s.DropsBegun())() }
	if s.DropPages(inoF); !s.cfg.Mappings.Has(inoF) {
		t.Error("the mount has forgotten the page")
	}
}

func TestOpen_KeepsPagesOnlyWhileTheCtimeStays(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	for n, c := range []struct {
		ctime fs.Time
		keep  bool
	}{{1, false}, {1, true}, {2, false}} {
		if got := s.Opened(fs.Attr{Ino: inoF, Mtime: 1, Ctime: c.ctime}); got != c.keep {
			t.Errorf("open %d keeps the pages: %v", n, got)
		}
	}
}
