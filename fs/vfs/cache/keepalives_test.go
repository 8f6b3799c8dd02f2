package cache

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestKeepalive_ProlongsLeasesFromWhenItWasSent(t *testing.T) {
	s := newScene(t)
	s.BeginKeepalive(2)
	s.clock = sessionTimeout
	if s.Renew(2, sessionTimeout); s.Valid() {
		t.Error("the leases are valid")
	}
}

// Each case has a revocation that the leader may still be waiting for when the first time-out is over.
func TestRevocation_LimitsAllLeasesUntilItsReleaseIsConfirmed(t *testing.T) {
	for name, steps := range map[string]func(*scene){
		"an event that extends nothing": func(s *scene) {
			s.hold(fs.LeaseShared, inoF)
			s.recall(inoF, fs.LeaseNone)
			s.keepalive(2)
			s.HandleEvent(&fs.Event{Term: 1})
		},
		"a later release in the same keepalive": func(s *scene) {
			s.BeginKeepalive(2)
			s.recall(inoF, fs.LeaseNone)
			s.Renew(2, sessionTimeout)
			s.recall(inoG, fs.LeaseNone)
		},
		"many keepalives without a reply": func(s *scene) {
			for seq := range uint64(unconfirmedMax + 1) {
				s.recall(inoF, fs.LeaseNone)
				s.BeginKeepalive(2 + seq)
			}
			s.Renew(1+unconfirmedMax, sessionTimeout)
		},
		"more releases than fit into a keepalive": func(s *scene) {
			s.HandleEvent(&fs.Event{Term: 1, Revocations: make([]fs.Revocation, releasesMax+1)})
			s.keepalive(2)
		},
		"two keepalives with releases": func(s *scene) {
			s.BeginKeepalive(2)
			s.recall(inoF, fs.LeaseNone)
			s.BeginKeepalive(3)
			s.Renew(2, sessionTimeout)
			s.recall(inoG, fs.LeaseNone)
		},
		"a new stream": func(s *scene) {
			s.BeginKeepalive(2)
			s.recall(inoF, fs.LeaseNone)
			s.Renew(2, sessionTimeout)
			s.Reclaim()
		},
	} {
		s := newScene(t)
		s.clock = time.Second
		steps(s)
		if s.clock = sessionTimeout; s.Valid() {
			t.Errorf("%s: the leases are valid", name)
		}
	}
}

func TestReleases_AreNotSentToTheNextLeader(t *testing.T) {
	s := newScene(t)
	s.recall(inoF, fs.LeaseNone)
	s.Reclaim()
	if got := s.BeginKeepalive(1); len(got) > 0 {
		t.Errorf("released: %v", got)
	}
}

func TestDirectChange_WaitsUntilTheLeaderKnowsThatALeaseIsShared(t *testing.T) {
	s := newScene(t)
	mustWait := func(when string, want bool) {
		t.Helper()
		end, err := s.BeginDirect(canceled())
		if err == nil {
			end()
		}
		if (err != nil) != want {
			t.Errorf("%s: %v", when, err)
		}
	}
	s.hold(fs.LeaseExclusive, inoF)
	s.BeginKeepalive(2)
	s.recall(inoF, fs.LeaseShared)
	s.finish(inoF)
	s.recall(inoG, fs.LeaseNone)
	mustWait("before the release is sent", true)
	s.BeginKeepalive(3)
	s.Renew(2, sessionTimeout)
	mustWait("after the reply to an earlier keepalive", true)
	s.Reclaim()
	mustWait("on a new stream", true)
	_, woken := s.IsUnused(inoF)
	if s.keepalive(1); !isSignalled(woken) {
		t.Error("the reply wakes nobody")
	}
	mustWait("after the reply", false)

	s.HandleEvent(&fs.Event{Term: 1})
	s.hold(fs.LeaseExclusive, inoE)
	defer must.Get(s.BeginDirect(t.Context()))()
	s.recall(inoE, fs.LeaseShared)
	if s.finish(inoE); len(s.BeginKeepalive(2)) > 0 {
		t.Error("a lease becomes shared during a direct change")
	}
}

func TestNewInode_IsNotCommittedDuringAnAttachThatLacksIt(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD)
	s.lookUp(inoD, "new")
	s.lookUp(inoD, "next")
	s.Reclaim()
	s.journal(createNew())
	if s.AwaitListed(canceled()) == nil {
		t.Error("the commit may begin")
	}
	first := s.unlisted
	s.journal(&fs.Create{Parent: inoD, Name: "next", Ino: inoNew + 1, Type: fs.TypeRegular})
	if s.HandleEvent(&fs.Event{Term: 1}); !isSignalled(first) {
		t.Error("the first commit waits for ever")
	}
}

func TestKeepalive_OfAnEarlierStreamProlongsNothing(t *testing.T) {
	s := newScene(t)
	s.clock = time.Second
	s.BeginKeepalive(2)
	s.Reclaim()
	s.Renew(2, sessionTimeout)
	if s.clock = sessionTimeout; s.Valid() {
		t.Error("the leases are valid")
	}
}

func TestDirectChange_WaitsForAReleaseThatDoesNotFitIntoTheKeepalive(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.HandleEvent(&fs.Event{Term: 1, Revocations: make([]fs.Revocation, releasesMax)})
	s.recall(inoF, fs.LeaseShared)
	s.finish(inoF)
	s.keepalive(2)
	if _, err := s.BeginDirect(canceled()); err == nil {
		t.Error("the change begins")
	}
}
