package cache

import (
	"testing"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/test/must"
)

func TestLateReply_BringsNoOldAttributes(t *testing.T) {
	for name, c := range map[string]struct {
		held, granted fs.LeaseMode // before the call, and by its reply
		meanwhile     func(*scene)
	}{
		"a change without a lease": {fs.LeaseNone, fs.LeaseShared, func(s *scene) { s.commit(chmod(inoF)) }},
		"a change under a released lease": {fs.LeaseExclusive, fs.LeaseExclusive, func(s *scene) {
			s.commit(chmod(inoF))
			s.giveUp(inoF)
		}},
		"an unknown outcome": {fs.LeaseNone, fs.LeaseShared, func(s *scene) {
			s.decide(chmod(inoF))
			s.InvalidateChanged([]fs.Op{chmod(inoF)})
		}},
		"a change by another mount before the lease came": {fs.LeaseNone, fs.LeaseNone, func(s *scene) {
			s.decide(chmod(inoF))
			s.holdBare(fs.LeaseShared, inoF)
		}},
		"a new atime": {fs.LeaseShared, fs.LeaseShared, func(s *scene) { s.commit(&fs.UpdateAtime{Ino: inoF, Time: 99}) }},
		"a revocation, and other calls": {fs.LeaseNone, fs.LeaseShared, func(s *scene) {
			s.recall(inoF, fs.LeaseNone)
			s.decide(chmod(inoF))
			for range 3 {
				s.reply(nothingElse)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.hold(c.held, inoF)
			arrive := s.send(c.granted, inoF)
			c.meanwhile(s)
			arrive(nothingElse)
			s.mustAgree(inoF)
		})
	}
}

func TestReply_DoesNotUndoTheJournal(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	b := s.journal(chmod(inoF))
	s.hold(fs.LeaseExclusive, inoF)
	arrive := s.send(fs.LeaseExclusive, inoF)
	s.EndBatch(b)
	arrive(nothingElse)
	if a, ok := s.Cached(inoF); !ok || a.Mode != 0o600 {
		t.Errorf("the cache has %+v, %v", a, ok)
	}
}

// nameReads are the calls that bring names of inoD. The leader serves each at once.
var nameReads = map[string]func(*scene) (arrive func()){
	"lookup": func(s *scene) func() {
		call, arrive := s.BeginLookup(inoD, "new"), s.send(fs.LeaseNone)
		return func() { arrive(func(re Reply) { re.LearnName(call, 0) }) }
	},
	"look-ahead": func(s *scene) func() {
		ahead := LookAhead{Request: metacall.Readdir{Dir: inoD}, Limit: smallDir, at: s.Now()}
		all, arrive := s.listing(inoD), s.send(fs.LeaseNone)
		return func() { arrive(func(re Reply) { re.LearnLookAhead(ahead, all) }) }
	},
	"listing": func(s *scene) func() {
		at, all := s.Now(), s.listing(inoD)
		return func() { s.LearnListing(inoD, at, all) }
	},
	"walk": func(s *scene) func() {
		call, got := s.BeginCall(), s.offer(fs.LeaseExclusive, inoD)
		got.Listings = []fs.DirListing{{Dir: inoD, Entries: s.listing(inoD)}}
		return func() { must.Succeed(s.t, s.EndCallWith(call, got, func(re Reply) { re.LearnWalk(nil) })) }
	},
}

func TestLateReply_BringsNoOldNames(t *testing.T) {
	changes := map[string]func(*scene){
		"own create": func(s *scene) { s.commit(createNew()) },
		"create under another lease": func(s *scene) {
			s.giveUp(inoD)
			s.decide(createNew())
			s.hold(fs.LeaseExclusive, inoD)
		},
		"refusal": func(s *scene) {
			s.decide(createNew())
			s.reply(func(re Reply) { re.LearnRefusal(createNew(), fs.CodeExist) })
			s.hold(fs.LeaseExclusive, inoD)
		},
		"evicted names": func(s *scene) {
			s.commit(createNew())
			s.cfg.LargeDir = 0
			s.forgetNames()
		},
		"evicted absent names": func(s *scene) {
			s.commit(unlinkF())
			s.forgetAbsent()
		},
	}
	for read, send := range nameReads {
		for name, change := range changes {
			t.Run(read+" and "+name, func(t *testing.T) {
				s := newScene(t)
				s.hold(fs.LeaseExclusive, inoD, inoF)
				s.lookUp(inoD, "f")
				arrive := send(s)
				change(s)
				arrive()
				for _, name := range []string{"f", "new"} {
					want, _ := s.view().Lookup(inoD, name)
					if got, known := s.records.Name(inoD, name); known && got != want.Ino {
						t.Errorf("%q means inode %d, want %d", name, got, want.Ino)
					}
				}
			})
		}
	}
}

func TestRemovedName_StaysRemovedWhileItIsInTheJournal(t *testing.T) {
	for read, send := range nameReads {
		t.Run(read, func(t *testing.T) {
			s := newScene(t)
			s.hold(fs.LeaseExclusive, inoD, inoF, inoG)
			s.lookUp(inoD, "f")
			s.journal(chmod(inoG)) // so the removal is in the second batch
			before := s.BeginLookup(inoD, "f")
			s.journal(unlinkF())
			s.forgetAbsent()
			send(s)()
			if a, _, ok := s.Lookup(inoD, "f"); !ok || a.Ino != 0 {
				t.Errorf("the name means inode %d; it is known: %v", a.Ino, ok)
			}
			if !s.BeginLookup(inoD, "f").NeedsJournal {
				t.Error("the leader is asked before it knows of the removal")
			}
			s.reply(func(re Reply) {
				if re.LearnName(before, inoF) > 0 {
					t.Error("the kernel may cache an earlier reply")
				}
			})
		})
	}
}

func TestReply_SaysThatItMayLackOwnChanges(t *testing.T) {
	for name, send := range map[string]func(*scene) func(func(Reply)){
		"committed without a lease": func(s *scene) func(func(Reply)) {
			defer s.commit(chmod(inoF))
			return s.send(fs.LeaseNone)
		},
		"committed under a lease": func(s *scene) func(func(Reply)) {
			s.hold(fs.LeaseExclusive, inoF)
			defer s.commit(chmod(inoF))
			return s.send(fs.LeaseNone)
		},
		"in the journal": func(s *scene) func(func(Reply)) {
			s.hold(fs.LeaseExclusive, inoF)
			s.journal(chmod(inoF))
			return s.send(fs.LeaseNone)
		},
	} {
		s := newScene(t)
		arrive := send(s)
		s.clock = sessionTimeout
		arrive(func(re Reply) {
			if changed, other := re.MayLackChanges(inoF), re.MayLackChanges(inoG); !changed || other {
				t.Errorf("%s: %v for the changed file, and %v for another", name, changed, other)
			}
		})
	}
}

func TestLayout_OfAnotherStateOfTheFileIsNotLearned(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	at, old := s.Now(), must.Get(s.view().Layout(inoF, 0, 4))
	b := s.journal(&fs.Setattr{Ino: inoF, Set: fs.SetSize})
	if s.reply(func(re Reply) { re.LearnLayout(inoF, 0, old, at) }); s.records.HasLayout(inoF) {
		t.Error("the extents from before a truncation are back")
	}
	s.commitBatch(b)
	s.decide(writeF()) // its reply is late
	at, newer := s.Now(), must.Get(s.view().Layout(inoF, 0, 4))
	s.reply(func(re Reply) { re.LearnLayout(inoF, 0, newer, at) })
	s.mustAgree(inoF)
}

func TestLayout_IsAsOldAsItsOldestPart(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoF)
	s.clock = LayoutAgeMax - 1
	at := s.Now()
	s.reply(func(re Reply) { re.LearnLayout(inoF, 4, must.Get(s.view().Layout(inoF, 4, 4)), at) })
	if s.clock++; !s.IsLayoutOld(inoF) {
		t.Error("the mount still uses the first extent")
	}
}

func TestReply_YieldsToTheJournal(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD, inoF)
	s.lookUp(inoD, "f")
	replied := must.Get(s.view().Getattr(inoF))
	s.journal(chmod(inoF))
	s.reply(func(re Reply) {
		if a, _ := re.AttrFor(replied); a.Mode != 0o600 || re.Attr(replied) != a {
			t.Errorf("the attributes are %+v and %+v", a, re.Attr(replied))
		}
	})
	if call := s.BeginLookup(inoD, "f"); call.Uncommitted != inoF || !s.BeginLookup(inoE, "f").NeedsJournal {
		t.Error("the leader is asked before it knows the journal")
	}
}

func TestLateReply_BringsNoLeaseOfAnEarlierStream(t *testing.T) {
	s := newScene(t)
	arrive := s.send(fs.LeaseShared, inoF)
	s.Reclaim()
	s.HandleEvent(&fs.Event{Term: 1})
	if arrive(nothingElse); s.Len() > 0 {
		t.Error("the lease counts")
	}
}

func TestLateReply_BringsNoRevokedLeaseWhileOtherCallsEnd(t *testing.T) {
	s := newScene(t)
	other, arrive := s.send(fs.LeaseNone), s.send(fs.LeaseShared, inoF)
	s.recall(inoF, fs.LeaseNone)
	s.reply(nothingElse)
	other(nothingElse)
	s.reply(nothingElse)
	if arrive(nothingElse); s.Len() > 0 {
		t.Error("the lease counts")
	}
}

func TestLateReply_BringsNoOldAttributesAfterOtherCallsHaveEnded(t *testing.T) {
	s := newScene(t)
	s.holdBare(fs.LeaseExclusive, inoG)
	arrive := s.send(fs.LeaseShared, inoF, inoG)
	s.commit(chmod(inoG))
	s.commit(chmod(inoF))
	arrive(nothingElse)
	s.mustAgree(inoF)
	s.mustAgree(inoG)
}

func TestLookAhead_BehindTheFirstEntrySaysNothingAboutEarlierNames(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseShared, inoD)
	all := s.listing(inoD)
	ahead := LookAhead{Request: metacall.Readdir{Dir: inoD}, After: all[0].Cookie, Limit: smallDir, at: s.Now()}
	s.reply(func(re Reply) { re.LearnLookAhead(ahead, all[1:]) })
	if ino, known := s.records.Name(inoD, all[0].Name); known {
		t.Errorf("the first name means inode %d", ino)
	}
}

func TestName_IsNotCachedInTheKernelDuringADecision(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	call := s.BeginLookup(inoD, "f")
	defer s.BeginDecision([]fs.Op{unlinkF()})()
	s.reply(func(re Reply) {
		if re.LearnName(call, inoF) > 0 {
			t.Error("the kernel may cache the name")
		}
	})
}
