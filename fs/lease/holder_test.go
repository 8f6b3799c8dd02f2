package lease

import (
	"testing"
	"time"

	"dfs/fs"
)

func attached(term uint64) *Holder {
	h := NewHolder()
	h.Renew(0, 10*time.Second)
	h.Attached(term)
	return h
}

func grant(h *Holder, term uint64, g Grant) bool {
	m := h.Leave()
	defer h.Back()
	return h.Granted(m, term, g)
}

// The leader ends a session that does not acknowledge a revocation, even if it acknowledges the keepalives of
// the session. So these replies must not prolong the use of leases.
func TestUnansweredRevocation_LimitsTheUseOfLeases(t *testing.T) {
	h := attached(1)
	for _, ino := range []fs.Ino{7, 8} {
		if !grant(h, 1, Grant{Ino: ino, Mode: Exclusive, Seq: uint64(ino)}) {
			t.Fatal("not taken")
		}
	}
	h.Recalled(Recall{Ino: 7, Seq: 7})
	h.Renew(8*time.Second, 10*time.Second)
	h.Recalled(Recall{Ino: 8, Seq: 8})
	if got := h.Until(); got != 10*time.Second {
		t.Fatalf("with a recall unanswered leases are used until %v", got)
	}
	h.Close(7)
	if _, ok := h.GiveBack(7); !ok {
		t.Fatal("nothing given back")
	}
	if got := h.Until(); got != 18*time.Second {
		t.Fatalf("with the younger recall unanswered: %v", got)
	}
	h.Renew(12*time.Second, 10*time.Second)
	h.Close(8)
	h.GiveBack(8)
	if got := h.Until(); got != 22*time.Second {
		t.Fatalf("with all answered: %v", got)
	}
}

func TestGrant_OfAnotherLeaderIsIgnored(t *testing.T) {
	h := attached(1)
	m := h.Leave()
	h.Reclaim()
	if h.Granted(m, 1, Grant{Ino: 7, Mode: Shared, Seq: 1}) {
		t.Fatal("a grant was taken that is on no list")
	}
	if grant(h, 1, Grant{Ino: 7, Mode: Shared, Seq: 1}) {
		t.Fatal("a grant was taken before anybody was attached to")
	}
	h.Attached(2)
	if grant(h, 1, Grant{Ino: 7, Mode: Shared, Seq: 1}) {
		t.Fatal("a grant of the last leader was taken")
	}
	if !grant(h, 2, Grant{Ino: 7, Mode: Shared, Seq: 1}) {
		t.Fatal("a grant of the present leader was not taken")
	}
}

// Otherwise two mounts that take a lease from each other might ignore every grant: the revocation
// of the last lease always arrives while the next one is on its way.
func TestGrant_AfterRevocationOfAnEarlierOneIsAccepted(t *testing.T) {
	h := attached(1)
	m := h.Leave()
	defer h.Back()
	if a, now := h.Recalled(Recall{Ino: 7, Seq: 3}); !now || a.Seq != 3 {
		t.Fatal("the recall of what is not held is not answered at once")
	}
	if h.Granted(m, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 3}) {
		t.Fatal("a grant was taken that its recall has overtaken")
	}
	if !h.Granted(m, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 4}) {
		t.Fatal("a grant was not taken because of the recall of another")
	}
}

func TestGrant_OfANewLeaderHasItsOwnSequence(t *testing.T) {
	h := attached(1)
	h.Leave() // in flight all the time
	defer h.Back()
	h.Recalled(Recall{Ino: 7, Seq: 1000})
	h.Reclaim()
	h.Attached(2)
	if !grant(h, 2, Grant{Ino: 7, Mode: Shared, Seq: 1}) {
		t.Fatal("a grant was not taken because of another leader's recall")
	}
}

// A reply with a lease may be on its way while the mount releases that lease without a
// revocation. A mount that accepted it would use a lease that the leader has given to others.
func TestGrant_SentBeforeAVoluntaryReleaseIsIgnored(t *testing.T) {
	h, table := attached(1), NewTable(nil)
	ask := func() Grant {
		r := &Request{Session: 1, Ino: 7, Kind: Hold, Mode: Shared}
		table.Ask(r)
		return r.Grant
	}
	unask := func() Ack {
		h.Unwanted(7, None)
		h.Close(7)
		a, ok := h.GiveBack(7)
		if !ok {
			t.Fatal("nothing to give back")
		}
		return a
	}
	agree := func(when string) {
		t.Helper()
		if got, want := h.Held(7).Mode, table.Holds(1, 7); got > want {
			t.Fatalf("%s the mount believes in a lease %s, the leader has given %s", when, got, want)
		}
	}

	early := h.Leave()
	first := ask() // its reply is slow
	grant(h, 1, ask())
	table.Ack(1, unask())
	h.Granted(early, 1, first)
	h.Back()
	agree("after a slow answer")

	grant(h, 1, ask())
	ack := unask() // sent with the next keepalive
	grant(h, 1, ask())
	table.Ack(1, ack)
	agree("after a call that was faster than the answer to nobody's recall")
}

func TestAdoptedLease_IsReclaimedAndUsableAfterRenew(t *testing.T) {
	h := NewHolder()
	h.Adopt(7, Exclusive)
	h.Adopt(8, None)
	if list := h.Reclaim(); len(list) != 1 || list[0] != (Grant{Ino: 7, Mode: Exclusive}) {
		t.Fatalf("reclaimed %v", list)
	}
	if h.Readable(7, 1) > 0 {
		t.Error("the lease is usable although no keepalive was acknowledged")
	}
	h.Renew(1, 10)
	if _, ok := h.Begin(7, Exclusive, 2); !ok {
		t.Error("the lease is not usable")
	}
}

func TestReclaim_DoesNotProlongTheTimeOfARevocation(t *testing.T) {
	h := NewHolder()
	h.Adopt(1, Exclusive)
	h.Renew(0, 10)
	h.Recalled(Recall{Ino: 1})
	h.Renew(5, 10)
	if h.Reclaim(); h.Readable(1, 12) > 0 {
		t.Error("the lease can be used after the leader may have ended the session")
	}
}

func TestRevokedLease_IsNotIdleWhileACallUsesIt(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 7})
	use, _ := h.Begin(7, Shared, 0)
	h.Recalled(Recall{Ino: 7, Seq: 7})
	if h.Close(7); h.Idle(7) {
		t.Error("the lease is idle during the call")
	}
	if use.Done(); !h.Idle(7) {
		t.Error("the lease is not idle after the call")
	}
}

func TestGrant_ThatIsOutdatedWhenItArrivesIsIgnored(t *testing.T) {
	for name, meanwhile := range map[string]func(*Holder){
		"lapse":        func(h *Holder) { h.Lapse(h.Until(), func(fs.Ino) bool { return true }) },
		"next session": func(h *Holder) { h.Lose(); h.Attached(1) },
		"later grant":  func(h *Holder) { grant(h, 1, Grant{Ino: 7, Mode: Shared, Seq: 3}) },
		"revocation, then another reply": func(h *Holder) {
			h.Recalled(Recall{Ino: 7, Seq: 2})
			grant(h, 1, Grant{})
		},
		"revocation, then aging": func(h *Holder) {
			h.Recalled(Recall{Ino: 7, Seq: 2})
			h.Age()
		},
		"revocation, then that of an earlier grant": func(h *Holder) {
			h.Recalled(Recall{Ino: 7, Seq: 2})
			h.Recalled(Recall{Ino: 7, Seq: 1})
		},
	} {
		h := attached(1)
		m := h.Leave()
		if meanwhile(h); h.Granted(m, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 2}) {
			t.Errorf("%s: the grant counts", name)
		}
	}
}

func TestLose_EndsTheTimeOfTheSession(t *testing.T) {
	h := attached(1)
	h.Create(7)
	if h.Lose(); h.Until() != 0 {
		t.Errorf("leases may be used until %v", h.Until())
	}
	if h.IsAttached() || h.Held(7).Mode != None {
		t.Error("the attachment or a lease stays")
	}
}

func TestSecondRevocation_OfALeaseHasItsOwnTime(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
	h.Recalled(Recall{Ino: 7, Seq: 1, To: Shared})
	h.Close(7)
	h.GiveBack(7)
	h.Renew(8*time.Second, 10*time.Second)
	if h.Recalled(Recall{Ino: 7, Seq: 1}); h.Until() != 18*time.Second {
		t.Errorf("leases may be used until %v", h.Until())
	}
}

func TestDefer_DoesNotStopAReleaseThatTheMountNeeds(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
	h.Recalled(Recall{Ino: 7, Seq: 1})
	h.Defer(7, true)
	if h.Unwanted(7, None); !h.Closable(7) {
		t.Error("an unwanted lease stays")
	}
	h.Close(7)
	h.Defer(7, true)
	if _, ok := h.Begin(7, Exclusive, 0); ok {
		t.Error("a change begins after the last flush")
	}
}

func TestSharedLease_IsNotKeptUntilTheLastDirectChangeHasEnded(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
	h.BeginDirect()
	h.BeginDirect()
	h.EndDirect()
	h.Recalled(Recall{Ino: 7, Seq: 1, To: Shared})
	h.Close(7)
	if ack, ok := h.GiveBack(7); ok {
		t.Errorf("released: %+v", ack)
	}
}

func TestRelease_AnswersTheLatestGrantAndTheStrictestRevocation(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*Holder)
		want      Ack
	}{
		"a later grant":       {func(h *Holder) { grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 2}) }, Ack{Ino: 7, Seq: 2}},
		"its revocation":      {func(h *Holder) { h.Recalled(Recall{Ino: 7, Seq: 2}) }, Ack{Ino: 7, Seq: 2}},
		"a milder revocation": {func(h *Holder) { h.Recalled(Recall{Ino: 7, Seq: 1, To: Shared}) }, Ack{Ino: 7, Seq: 1}},
		"another leader":      {func(h *Holder) { h.Reclaim() }, Ack{Ino: 7}},
	} {
		h := attached(1)
		grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
		h.Unwanted(7, None)
		if _, ok := h.GiveBack(7); ok {
			t.Fatal("the lease is released before the flush")
		}
		c.meanwhile(h)
		if h.Close(7); h.Readable(7, 0) > 0 {
			t.Errorf("%s: a closed lease is used", name)
		}
		if got, _ := h.GiveBack(7); got != c.want {
			t.Errorf("%s: released %+v, want %+v", name, got, c.want)
		}
	}
}

func TestStricterRevocation_BeginsTheReleaseAnew(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
	h.Recalled(Recall{Ino: 7, Seq: 1, To: Shared})
	h.Close(7)
	h.Renew(8*time.Second, 10*time.Second)
	if h.Recalled(Recall{Ino: 7, Seq: 1}); h.Until() != 10*time.Second {
		t.Errorf("leases may be used until %v", h.Until())
	}
	if ack, ok := h.GiveBack(7); ok {
		t.Errorf("released before the caches are dropped: %+v", ack)
	}
}

func TestRevocation_ThatTheNextLeaderRepeatsLimitsTheUseOfLeases(t *testing.T) {
	h := attached(1)
	grant(h, 1, Grant{Ino: 7, Mode: Exclusive, Seq: 1})
	h.Recalled(Recall{Ino: 7, Seq: 1})
	h.Reclaim()
	h.Recalled(Recall{Ino: 7})
	if h.Renew(8*time.Second, 10*time.Second); h.Until() != 10*time.Second {
		t.Errorf("leases may be used until %v", h.Until())
	}
}

func TestSharedLease_IsNotUpgradedOnceItsTimeIsOver(t *testing.T) {
	h, upgrade := attached(1), Grant{Ino: 7, Mode: Exclusive, Seq: 2}
	grant(h, 1, Grant{Ino: 7, Mode: Shared, Seq: 1})
	if !h.MayUpgrade(upgrade, h.Until()-1) || h.MayUpgrade(upgrade, h.Until()) {
		t.Error("upgrades do not end with the lease time")
	}
}
