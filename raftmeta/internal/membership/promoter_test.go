package membership

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

func TestPromoter_Chooses(t *testing.T) {
	type member struct {
		id    raft.ServerID
		state autopilot.RaftState
		ok    bool
		zone  string
	}
	const l, v, n = autopilot.RaftLeader, autopilot.RaftVoter, autopilot.RaftNonVoter
	for name, c := range map[string]struct {
		voters          int
		members         []member
		promote, demote string
	}{
		"a second member votes": {3, []member{{"a", l, true, ""}, {"b", n, true, ""}}, "b", ""},
		"a third too": {3, []member{{"a", l, true, ""}, {"b", v, true, ""}, {"c", n, true, ""}},
			"c", ""},
		"one that is not well does not": {3, []member{{"a", l, true, ""}, {"b", n, false, ""}}, "", ""},
		"a fourth does not": {3, []member{{"a", l, true, ""}, {"b", v, true, ""}, {"c", v, true, ""},
			{"d", n, true, ""}}, "", ""},
		"nor does a fourth of five": {5, []member{{"a", l, true, ""}, {"b", v, true, ""}, {"c", v, true, ""},
			{"d", n, true, ""}}, "", ""},
		"a fifth makes room for two": {5, []member{{"a", l, true, ""}, {"b", v, true, ""}, {"c", v, true, ""},
			{"d", n, true, ""}, {"e", n, true, ""}}, "d", ""},
		"a failed voter is replaced": {3, []member{{"a", l, true, ""}, {"b", v, false, ""}, {"c", v, true, ""},
			{"d", n, true, ""}}, "d", "b"},
		"but not by a failed one": {3, []member{{"a", l, true, ""}, {"b", v, false, ""}, {"c", v, true, ""},
			{"d", n, false, ""}}, "", ""},
		"one too many goes": {3, []member{{"a", l, true, ""}, {"b", v, true, ""}, {"c", v, true, ""},
			{"d", v, true, ""}}, "", "d"},
		"the failed one first": {3, []member{{"a", l, true, ""}, {"b", v, false, ""}, {"c", v, true, ""},
			{"d", v, true, ""}}, "", "b"},
		"an empty zone is preferred": {3, []member{{"a", l, true, "x"}, {"b", v, true, "y"},
			{"c", n, true, "y"}, {"d", n, true, "z"}}, "d", ""},
		"a crowded zone gives way": {3, []member{{"a", l, true, "x"}, {"b", v, true, "x"},
			{"c", v, true, "y"}, {"d", n, true, "z"}}, "d", ""},
		"of the crowd one that is not the head": {3, []member{{"a", l, true, "x"}, {"b", v, true, "x"},
			{"c", v, true, "y"}, {"d", v, true, "z"}}, "", "b"},
		"zones that are spread stay": {3, []member{{"a", l, true, "x"}, {"b", v, true, "y"},
			{"c", v, true, "z"}, {"d", n, true, "x"}}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := &autopilot.State{Servers: map[raft.ServerID]*autopilot.ServerState{}}
			zones := map[raft.ServerID]string{}
			for _, m := range c.members {
				st := &autopilot.ServerState{State: m.state, Server: autopilot.Server{ID: m.id}}
				st.Health.Healthy, st.Health.StableSince = m.ok, time.Now().Add(-time.Hour)
				if !m.ok {
					st.Stats.LastContact = time.Hour
				}
				if m.state != n {
					s.Voters = append(s.Voters, m.id)
				}
				if m.state == l {
					s.Leader = m.id
				}
				s.Servers[m.id], zones[m.id] = st, m.zone
			}
			p := &promoter{voters: c.voters, failed: time.Minute, members: len(c.members),
				zone: func() map[raft.ServerID]string { return zones }}
			got := p.CalculatePromotionsAndDemotions(&autopilot.Config{}, s)
			if fmt.Sprint(got.Promotions, got.Demotions) != fmt.Sprintf("[%s] [%s]", c.promote, c.demote) {
				t.Errorf("promotes %v, demotes %v", got.Promotions, got.Demotions)
			}
		})
	}
}

// When a disk is replaced, four of five members remain between the removal of the old server and
// the joining of the new one.
func TestPromoter_KeepsVotersWhileAMemberIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &promoter{voters: 5, failed: time.Minute, zone: func() map[raft.ServerID]string { return nil }}
		demotes := func(members ...raft.ServerID) bool {
			s := &autopilot.State{Leader: "a", Servers: map[raft.ServerID]*autopilot.ServerState{}}
			for _, id := range members {
				s.Servers[id] = &autopilot.ServerState{State: autopilot.RaftVoter, Health: autopilot.ServerHealth{Healthy: true}}
			}
			return len(p.CalculatePromotionsAndDemotions(&autopilot.Config{}, s).Demotions) > 0
		}
		if demotes("a", "b", "c", "d", "e") {
			t.Error("one of five voters is demoted")
		}
		time.Sleep(time.Hour)
		if demotes("a", "b", "c", "d") {
			t.Error("a healthy voter is demoted while another member is being replaced")
		}
		time.Sleep(time.Minute)
		if !demotes("a", "b", "c", "d") {
			t.Error("four members go on voting")
		}
	})
}

// Autopilot's state is older than Raft's configuration. A promotion would add a removed server again.
func TestPromoter_ChangesNothingWithAnOutdatedState(t *testing.T) {
	healthy := autopilot.ServerHealth{Healthy: true, StableSince: time.Now().Add(-time.Hour)}
	s := &autopilot.State{Leader: "a", Servers: map[raft.ServerID]*autopilot.ServerState{
		"a": {State: autopilot.RaftLeader, Health: healthy}, "b": {State: autopilot.RaftNonVoter, Health: healthy}}}
	a := raft.Server{ID: "a", Suffrage: raft.Voter}
	for name, now := range map[string][]raft.Server{
		"unchanged": {a, {ID: "b", Suffrage: raft.Nonvoter}},
		"removed":   {a},
		"moved":     {a, {ID: "b", Suffrage: raft.Nonvoter, Address: "new:1"}},
	} {
		p := &promoter{voters: 3, zone: func() map[raft.ServerID]string {
			return nil
		}, servers: func() []raft.Server { return now }}
		got := p.CalculatePromotionsAndDemotions(&autopilot.Config{}, s).Promotions
		if (len(got) > 0) != (name == "unchanged") {
			t.Errorf("the learner is %s: promotes %v", name, got)
		}
	}
}

func TestPromoter_WaitsUntilALearnerHasAppliedWhatItGot(t *testing.T) {
	healthy := autopilot.ServerHealth{Healthy: true, StableSince: time.Now().Add(-time.Hour)}
	s := &autopilot.State{Leader: "a", Servers: map[raft.ServerID]*autopilot.ServerState{
		"a": {State: autopilot.RaftLeader, Health: healthy}, "b": {State: autopilot.RaftNonVoter, Health: healthy}}}
	applied := map[raft.ServerID]uint64{"a": 9000, "b": 1000}
	p := &promoter{voters: 3, zone: func() map[raft.ServerID]string { return nil },
		applied: func(id raft.ServerID) uint64 { return applied[id] }}
	if got := p.CalculatePromotionsAndDemotions(&autopilot.Config{}, s); len(got.Promotions) > 0 {
		t.Error("a learner gets a vote while 8000 entries wait for its state machine")
	}
	applied["a"], applied["b"] = 9500, 9000 // the leader goes on, and gossip is always late
	if got := p.CalculatePromotionsAndDemotions(&autopilot.Config{}, s); len(got.Promotions) != 1 {
		t.Error("a learner that has caught up gets no vote")
	}
}
