package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A leader that was stopped and continued must not accept answers to its earlier heartbeats as a proof
// that it still leads.
func TestContacts_AnswerToAnOldHeartbeatProvesNothingNew(t *testing.T) {
	c := newContacts()
	voters := []raft.ServerID{"a", "b", "c"}
	sent := time.Now().Add(-time.Minute)
	arrival := sent.Add(time.Millisecond)
	c.replied(3, "b", sent, Report{})
	if at, _ := c.followedAt(3, voters, "a"); at.After(arrival) || !at.Equal(sent) {
		t.Errorf("followed at %v after an answer to a heartbeat sent before", at)
	}
	c.replied(3, "x", arrival.Add(time.Second), Report{}) // a learner
	if at, _ := c.followedAt(3, voters, "a"); !at.Equal(sent) {
		t.Error("a learner's answer counts")
	}
	if at, _ := c.followedAt(2, voters, "a"); !at.IsZero() {
		t.Error("an answer in term 3 counts for term 2")
	}
	if !c.promisedSince(3, voters, "a").IsZero() {
		t.Error("one answer makes a lease")
	}
	c.replied(3, "b", arrival, Report{})
	if at := c.promisedSince(3, voters, "a"); !at.Equal(sent) {
		t.Errorf("a lease from %v, not from the heartbeat before the last", at)
	}
	c.replied(4, "c", arrival, Report{})
	if at, _ := c.followedAt(4, voters, "a"); !at.Equal(arrival) {
		t.Error("the contacts of the old term count in the new one")
	}
	if at := c.promisedSince(4, voters, "a"); !at.IsZero() {
		t.Error("a lease outlives its term")
	}
	if at, _ := c.followedAt(4, []raft.ServerID{"a"}, "a"); time.Since(at) > time.Minute {
		t.Error("a lone voter does not follow itself")
	}
}
