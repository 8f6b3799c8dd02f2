package cache

import (
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestExpiredLease_IsNotUsed(t *testing.T) {
	uses := map[string]func(*scene) bool{
		"IsUnreleased":      func(s *scene) bool { return s.IsUnreleased(inoF) },
		"BeginChange":       func(s *scene) bool { c, _, _ := s.BeginChange([]fs.Ino{inoF}, nil); return c != nil },
		"Apply":             func(s *scene) bool { _, obstacle := s.tryJournal(chmod(inoG)); return obstacle == nil },
		"Opened":            func(s *scene) bool { return s.Opened(fs.Attr{Ino: inoF}) },
		"LeasedAttr":        func(s *scene) bool { _, _, ok := s.LeasedAttr(inoF); return ok },
		"CachedOrJournaled": func(s *scene) bool { _, ok := s.CachedOrJournaled(inoF); return ok },
		"MayHaveXattrs":     func(s *scene) bool { return !s.MayHaveXattrs(inoF) },
		"List":              func(s *scene) bool { _, _, ok := s.List(inoD); return ok },
		"Attr":              func(s *scene) bool { _, _, ok := s.Attr(inoF); return ok },
		"Cached":            func(s *scene) bool { _, ok := s.Cached(inoF); return ok },
		"Lookup":            func(s *scene) bool { _, _, ok := s.Lookup(inoD, "new"); return ok },
		"Layout":            func(s *scene) bool { _, _, ok := s.Layout(inoF, fs.Range{To: 4}); return ok },
		"kernel":            func(s *scene) bool { s.entries[inoF].inKernel = true; return s.newlyExpired() == nil },
		"Save":              func(s *scene) bool { h := &ledger.Handover{}; s.Save(h); return h.LeasesUntil > s.clock },
	}
	for name, use := range uses {
		for _, unconfirmed := range []bool{false, true} {
			s := newScene(t)
			s.hold(fs.LeaseExclusive, inoD, inoF, inoG)
			s.LearnListing(inoD, s.Now(), s.listing(inoD))
			if s.clock = sessionTimeout - 1; unconfirmed { // the reply to an earlier keepalive prolongs nothing
				s.BeginKeepalive(2)
				s.recall(inoE, fs.LeaseNone)
				s.Renew(2, sessionTimeout)
			}
			before := use(s)
			if s.clock++; !before || use(s) {
				t.Errorf("%s, unconfirmed release: %v; used before the expiry: %v", name, unconfirmed, before)
			}
		}
	}
}

func TestInvalidatedLease_IsNotUsedUntilItIsReleased(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.Invalidate([]fs.Ino{inoF})
	s.hold(fs.LeaseNone, inoF) // the transaction may still be applied after this read
	if _, ok := s.Cached(inoF); ok || s.LastVersion(inoF) != 0 {
		t.Error("the cache has records")
	}
	if s.Opened(fs.Attr{Ino: inoF}) {
		t.Error("the kernel keeps its pages")
	}
}

func TestUnknownXattrs_AreNotTakenForMissingOnes(t *testing.T) {
	s := newScene(t)
	s.decide(&fs.Setxattr{Ino: fs.RootIno, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}, hugeXattr(inoD))
	s.hold(fs.LeaseShared, fs.RootIno, inoD, inoE)
	for ino, known := range map[fs.Ino]bool{inoD: false, inoE: true} {
		if _, ok := s.LastACL(ino); ok != known || s.IsTrashOff(ino, 0) != known {
			t.Errorf("inode %d: the ACL is known: %v; the trash is off: %v", ino, ok, s.IsTrashOff(ino, 0))
		}
	}
}

func TestLastKnown_ReturnsAllExtentsOrNone(t *testing.T) {
	s := newScene(t)
	s.decide(&fs.Setattr{Ino: inoF, Set: fs.SetSize, Size: 4 * fs.LayoutMax})
	s.hold(fs.LeaseShared, inoF)
	s.ForgetLayout(inoF)
	first := &fs.Layout{Attr: fs.Attr{Ino: inoF}, More: 3 * fs.LayoutMax}
	for n := range uint64(fs.LayoutMax + 1) {
		first.Extents = append(first.Extents, fs.Extent{Off: 2 * n, Len: 1, Data: []byte{1}})
	}
	s.records.LearnLayout(0, fs.SizeMax, first)
	if _, layouts, ok := s.LastKnown(inoF); !ok || layouts != nil {
		t.Errorf("%d layouts, %v", len(layouts), ok)
	}
}

func TestLookup_ServesOnlyWhatIsKnownAndWhileTheLeaseLasts(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoD, inoG)
	s.lookUp(inoD, "f")
	s.lookUp(inoD, "g")
	if _, _, ok := s.Lookup(inoD, "f"); ok {
		t.Error("a file without a lease is served")
	}
	if _, _, ok := s.List(inoD); ok {
		t.Error("some names are served as a listing")
	}
	s.clock = sessionTimeout - 1
	if _, valid, _ := s.Lookup(inoD, "g"); valid != (Validity{Entry: 1, Attr: 1}) {
		t.Errorf("the kernel may cache the reply for %+v", valid)
	}
	call := s.BeginLookup(inoD, "other")
	s.reply(func(re Reply) {
		if re.LearnName(call, inoE) > 0 {
			t.Error("the kernel may cache a name that the records lack")
		}
	})
}

func TestMayWrite_ObeysTheFlags(t *testing.T) {
	for flags, mayAppend := range map[fs.InodeFlags]bool{fs.Immutable: false, fs.AppendOnly: true} {
		s := newScene(t)
		s.run(&command.RaiseLevel{Level: state.NewestLevel})
		s.decide(&fs.Setxattr{Ino: inoF, Name: fs.XattrInodeFlags, Value: flags.Encode(), Flags: fs.XattrSetFlags})
		s.hold(fs.LeaseExclusive, inoF)
		if write, add := s.MayWrite(inoF, false), s.MayWrite(inoF, true); write == nil || (add == nil) != mayAppend {
			t.Errorf("flags %v: write: %v; append: %v", flags, write, add)
		}
	}
}

func TestTrash_WithATimeIsNotOff(t *testing.T) {
	s := newScene(t)
	s.decide(&fs.Setxattr{Ino: inoD, Name: fs.XattrTrash, Value: []byte("24h")})
	if s.hold(fs.LeaseShared, inoD); s.IsTrashOff(inoD, 0) {
		t.Error("the trash is off")
	}
}

func TestLayout_FromAnOffsetSaysNothingAboutEarlierBytes(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	s.ForgetLayout(inoF)
	at := s.Now()
	s.reply(func(re Reply) { re.LearnLayout(inoF, 4, must.Get(s.view().Layout(inoF, 4, 4)), at) })
	if l, _, _ := s.Layout(inoF, fs.Range{To: 4}); l != nil {
		t.Errorf("the extents are %+v", l.Extents)
	}
}
