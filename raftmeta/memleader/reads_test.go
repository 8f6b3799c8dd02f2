package memleader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func grantedMode(call *fs.LeaseCall, ino fs.Ino) (mode fs.LeaseMode) {
	for _, l := range call.Got {
		if l.Ino == ino {
			mode = max(mode, l.Mode)
		}
	}
	return mode
}

func TestListing_WaitsForTheAttributesThatItsCallerUses(t *testing.T) {
	for name, call := range map[string]*fs.LeaseCall{
		"without a session":    nil,
		"in place of a lookup": {Want: fs.LeaseShared, Speculative: true, Name: "file"},
		"sorted":               {Want: fs.LeaseShared, Sorted: true, SortedFrom: "e"},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			ino, ctx, limit := s.file, t.Context(), 10
			if call != nil {
				ctx = s.other.wanting(call)
			}
			if name == "sorted" {
				ino, limit = s.other.create("early"), 1
			}
			s.laptop.lease(ino, fs.LeaseExclusive)
			done := make(chan error, 1)
			go func() { done <- errOf(s.other.Readdir(ctx, fs.RootIno, 0, limit)) }()
			if synctest.Wait(); len(done) > 0 {
				t.Errorf("%s: the listing has not waited", name)
			}
			s.release(s.laptop)
			must.Succeed(t, <-done)
		})
	}
}

func TestWalk_ListsOnlyLeasedDirectoriesAsTheyAreAtTheEnd(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		busy, sub := s.laptop.add(s.dir, "busy", fs.TypeDir), s.laptop.add(s.dir, "sub", fs.TypeDir)
		removed := s.laptop.add(sub, "removed", fs.TypeRegular)
		s.laptop.lease(busy, fs.LeaseExclusive)
		s.laptop.lease(s.file, fs.LeaseExclusive) // the listing waits a moment for it
		call, done := &fs.LeaseCall{Want: fs.LeaseShared, Walk: fs.Walk{Entries: 10}}, make(chan error)
		go func() { done <- errOf(s.other.Readdir(s.other.wanting(call), fs.RootIno, 0, 10)) }()
		synctest.Wait()
		s.laptop.must(&fs.Unlink{Parent: sub, Name: "removed", Time: 2})
		must.Succeed(t, <-done)
		if !slices.ContainsFunc(call.Listings, func(l fs.DirListing) bool { return l.Dir == sub && len(l.Entries) == 0 }) ||
			slices.ContainsFunc(call.Listings, func(l fs.DirListing) bool { return l.Dir == busy }) {
			t.Errorf("listings: %+v", call.Listings)
		}
		if grantedMode(call, removed) != fs.LeaseNone {
			t.Error("the reply has a lease on a file that it does not list")
		}
	})
}

func TestLookup_WaitsForTheInodeThatTheNameMeansInTheEnd(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log, next := s.hook(), s.laptop.create("next")
		log.before.Store(new(func() {
			s.laptop.must(&fs.Rename{Parent: fs.RootIno, Name: "next", NewParent: fs.RootIno, NewName: "file", Time: 2})
			s.laptop.lease(next, fs.LeaseExclusive)
		}))
		s.wantWaitFor(s.laptop, func() error { return errOf(s.other.Lookup(t.Context(), fs.RootIno, "file")) })
	})
}

func TestListingOfTheTrash_WaitsForEachFileAlsoIfItWantsNoLease(t *testing.T) {
	for held := range 2 {
		inScene(t, func(t *testing.T, s *scene) {
			s.startTrash()
			for i, name := range []string{"a", "b"} {
				ino := s.laptop.add(s.dir, name, fs.TypeRegular)
				if i == held {
					s.laptop.lease(ino, fs.LeaseExclusive)
				}
				s.laptop.must(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}, Time: 2},
					&fs.Unlink{Parent: s.dir, Name: name, Time: 2})
			}
			time.Sleep(3 * time.Second) // for the reaper
			s.wantWaitFor(s.laptop, func() error {
				return errOf(s.other.Readdir(s.other.wanting(&fs.LeaseCall{}), s.dir.In(fs.Trash), 0, 10))
			})
		})
	}
}

func TestLayoutAndEvent_CarryTheIndexOfTheirState(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		index := s.other.must(&fs.Setattr{Ino: s.file, Set: fs.SetSize, Size: 1, Time: 2}).Index
		layout, event := must.Get(s.other.Layout(t.Context(), s.file, 0, 1)), s.present().Probe().Event()
		if layout.Index < index || event.Index < index {
			t.Errorf("the layout has %d and the event %d, want %d", layout.Index, event.Index, index)
		}
	})
}

func TestLayout_SendsTheExtentsOfANeighbourWithItsInode(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ino := s.other.create("neighbour")
		s.other.must(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}, Time: 2})
		call := &fs.LeaseCall{Also: []fs.Ino{ino}}
		must.Get(s.other.Layout(s.other.wanting(call), s.file, 0, 1))
		s.View(func(v state.View) {
			want := len(must.Get(v.Whole().InodeRecords(ino))) + len(must.Get(v.Whole().ExtentRecords(ino, true)))
			if len(call.Records) != want {
				t.Errorf("%d records, want %d", len(call.Records), want)
			}
		})
	})
}
