package lease

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/tier"
)

// sessionTime is a small model of the time limits of one session: keepalives, one revocation, and
// the leader, which may end the session. The Holder is the real one. The leader follows the same
// rule as raftmeta/leases. Both clocks run at the same speed, and messages may take any
// time.
//
// The invariant: after the leader has ended the session, the mount uses no lease.
type sessionTime struct {
	rules   timeRules
	now     time.Duration
	holder  *Holder
	up      []keepalive   // on their way to the leader
	down    []event       // on their way to the mount, in this order
	left    int           // keepalives that may still be sent
	heard   time.Duration // when the last keepalive arrived
	revoked time.Duration // when the revocation was sent or last extended; -1: there is none
	ended   bool
}

type timeRules struct {
	believeReplies bool // the mount counts all replies, although a revocation is unacknowledged
	extendLate     bool // an extension may arrive after the replies to later keepalives
	extendShort    bool // the leader counts an extension from before the keepalive
}

type keepalive struct {
	sent     time.Duration
	progress bool // the mount has flushed more since the last one
}

type event struct {
	kind string // revoke, extend, reply
	sent time.Duration
}

const (
	modelTimeout = 2
	modelEnd     = 5
)

func newSessionTime(r timeRules) *sessionTime {
	m := &sessionTime{rules: r, holder: NewHolder(), left: 3, revoked: -1}
	m.holder.Attached(1)
	m.holder.Renew(0, modelTimeout)
	mark := m.holder.Leave()
	m.holder.Granted(mark, 1, Grant{Ino: 1, Mode: Exclusive, Seq: 1})
	m.holder.Back()
	return m
}

func (m *sessionTime) clone() *sessionTime {
	c := *m
	c.holder = m.holder.clone(map[*lease]*lease{})
	c.up, c.down = slices.Clone(m.up), slices.Clone(m.down)
	return &c
}

func (m *sessionTime) hash() stateHash {
	h := new(stateHash)
	mixHolder(h, m.holder)
	mix(h, m.now, m.heard, m.revoked)
	mix(h, m.up...)
	mix(h, m.down...)
	mix(h, m.left)
	mix(h, m.ended)
	return *h
}

// steps returns the events that are possible next.
func (m *sessionTime) steps() (list []string) {
	add := func(name string, may bool) {
		if may {
			list = append(list, name)
		}
	}
	add("the clocks tick", m.now < modelEnd)
	add("the mount sends a keepalive", m.left > 0)
	add("the mount sends a keepalive with progress", m.left > 0)
	add("the leader receives a keepalive", len(m.up) > 0 && !m.ended)
	add("the leader revokes the lease", m.revoked < 0 && !m.ended)
	add("the mount receives an event", len(m.down) > 0)
	overdue := m.revoked >= 0 && m.now-m.revoked >= modelTimeout
	add("the leader ends the session", !m.ended && (m.now-m.heard >= modelTimeout || overdue))
	return list
}

func (m *sessionTime) do(step string) {
	switch step {
	case "the clocks tick":
		m.now++
	case "the mount sends a keepalive", "the mount sends a keepalive with progress":
		m.left--
		m.up = append(m.up, keepalive{m.now, strings.HasSuffix(step, "progress")})
	case "the leader receives a keepalive":
		m.hear(m.up[0])
		m.up = m.up[1:]
	case "the leader revokes the lease":
		m.revoked = m.now
		m.tellFirst("revoke")
	case "the mount receives an event":
		k := 0
		if m.rules.extendLate && m.down[0].kind == "extend" {
			k = len(m.down) - 1
		}
		m.take(m.down[k])
		m.down = slices.Delete(m.down, k, k+1)
	case "the leader ends the session":
		m.ended = true
	}
}

func (m *sessionTime) hear(k keepalive) {
	m.heard = m.now
	reply := event{"answer", k.sent}
	if !k.progress || m.revoked < 0 {
		m.down = append(m.down, reply)
		return
	}
	m.revoked = m.now
	if m.rules.extendShort {
		m.revoked = m.now - 1
	}
	m.tellFirst("extend")
	m.down = append(m.down, reply)
}

// tellFirst puts an event on the stream before the replies that the mount has not received yet, as
// the leader's stream does.
func (m *sessionTime) tellFirst(kind string) {
	k := slices.IndexFunc(m.down, func(e event) bool { return e.kind == "answer" })
	if k < 0 {
		k = len(m.down)
	}
	m.down = slices.Insert(m.down, k, event{kind, 0})
}

func (m *sessionTime) take(e event) {
	switch e.kind {
	case "revoke":
		if !m.rules.believeReplies {
			m.holder.Recalled(Recall{Ino: 1, Seq: 1})
		}
	case "extend":
		m.holder.Extended()
	case "answer":
		m.holder.Renew(e.sent, modelTimeout)
	}
}

// exploreTime tries every order of events. bad is a sequence after which the mount uses leases
// although its session has ended; nil if there is none.
func exploreTime(r timeRules) (states int, bad []string) {
	seen := map[stateHash]bool{}
	var path []string
	var visit func(m *sessionTime) bool
	visit = func(m *sessionTime) bool {
		if m.ended && m.holder.Until() > m.now {
			bad = append(path, fmt.Sprintf("at %d the mount uses its leases until %d", m.now, m.holder.Until()))
			return false
		}
		key := m.hash()
		if seen[key] {
			return true
		}
		seen[key] = true
		for _, step := range m.steps() {
			next := m.clone()
			next.do(step)
			path = append(path, step)
			if !visit(next) {
				return false
			}
			path = path[:len(path)-1]
		}
		return true
	}
	visit(newSessionTime(r))
	return len(seen), bad
}

func TestExtendedRevocation_NoLeaseIsUsedAfterTheSessionHasEnded(t *testing.T) {
	tier.Slow.Test(t)
	states, bad := exploreTime(timeRules{})
	if bad != nil {
		t.Fatalf("after %d states:\n%s", states, strings.Join(bad, "\n"))
	}
	t.Logf("%d states", states)
}

func TestExtendedRevocation_BrokenRuleIsFound(t *testing.T) {
	for name, r := range map[string]timeRules{
		"answers count although a revocation is unanswered":         {believeReplies: true},
		"an extension arrives after later answers":                  {extendLate: true},
		"the leader counts the extension from before the keepalive": {extendShort: true},
	} {
		t.Run(name, func(t *testing.T) {
			states, bad := exploreTime(r)
			if bad == nil {
				t.Fatalf("nothing was found in %d states", states)
			}
			t.Logf("found after %d states:\n%s", states, strings.Join(bad, "\n"))
		})
	}
}

// Extensions exist for this: a mount that flushes for longer than a time-out keeps using its other
// leases.
func TestExtendedRevocation_OtherLeasesStayInUse(t *testing.T) {
	h := newSessionTime(timeRules{}).holder
	h.Recalled(Recall{Ino: 1, Seq: 1})
	h.Renew(1, modelTimeout)
	if got := h.Until(); got != modelTimeout {
		t.Errorf("with an unanswered revocation leases may be used until %d, want %d", got, modelTimeout)
	}
	h.Extended()
	if got := h.Until(); got != 1+modelTimeout {
		t.Errorf("after the extension leases may be used until %d, want %d", got, 1+modelTimeout)
	}
}
