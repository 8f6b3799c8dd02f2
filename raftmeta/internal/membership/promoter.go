package membership

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// promoter decides which members vote. If there are one to three members, all of them vote. If
// there are more, an odd number votes, at most the configured one, in as many zones as possible. A
// healthy learner replaces a voter that has failed for long, or that is unwilling. If there is no such learner, the voter
// stays. There is one change in each round.
//
// When a disk is replaced, its old server leaves the configuration just before the new one joins.
// So a cluster with five members has four for a moment. Therefore a healthy voter is demoted only
// if the number of members has not changed for as long as a voter takes to count as failed.
type promoter struct {
	voters int
	failed time.Duration
	zone   func() map[raft.ServerID]string
	// unwilling reports whether a member should only vote if there is no other. Nil: none.
	unwilling func(raft.ServerID) bool
	// servers returns Raft's present configuration. Nil: it is as autopilot has seen it.
	servers func() []raft.Server
	// applied returns how far a member has applied the log; 0: unknown. It may be nil.
	applied func(raft.ServerID) uint64

	goals   map[raft.ServerID]uint64 // by healthy learner; see hasCaughtUp
	members int                      // in the last round
	changed time.Time                // when the number of members changed
}

var _ autopilot.Promoter = (*promoter)(nil)

// wanted returns the number of voters for a number of members.
func (p *promoter) wanted(members int) int {
	n := min(members, p.voters)
	if members > 3 && n%2 == 0 {
		n--
	}
	return n
}

// willing returns how many members may vote. The unwilling count only if there are not enough others.
func (p *promoter) willing(s *autopilot.State) (count int) {
	for id := range s.Servers {
		if !p.isUnwilling(id) {
			count++
		}
	}
	return max(count, min(len(s.Servers), holdersMin))
}

// CalculatePromotionsAndDemotions implements autopilot.Promoter.
func (p *promoter) CalculatePromotionsAndDemotions(c *autopilot.Config, s *autopilot.State) (changes autopilot.RaftChanges) {
	if p.servers != nil && !describes(s, p.servers()) {
		return changes
	}
	e := p.electorate(c, s)
	if len(s.Servers) != p.members {
		p.members, p.changed = len(s.Servers), time.Now()
	}
	wanted := p.wanted(p.willing(s))
	learner := e.bestLearner()
	switch {
	case len(e.voters) > wanted:
		if len(e.failed) == 0 && time.Since(p.changed) < p.failed {
			break
		}
		changes.Demotions = e.toDemote()
	case learner == "":
	case len(e.voters) < wanted:
		changes.Promotions = []raft.ServerID{learner}
	case len(e.failed) > 0:
		changes.Promotions = []raft.ServerID{learner}
		changes.Demotions = e.failed[:1]
	case len(e.unwilling) > 0 && !p.isUnwilling(learner):
		changes.Promotions = []raft.ServerID{learner}
		changes.Demotions = e.unwilling[:1]
	case e.crowded() != "" && e.zones[learner] != "" && e.count[e.zones[learner]] == 0:
		changes.Promotions = []raft.ServerID{learner} // the next round demotes a voter of the crowded zone
	}
	return changes
}

// describes reports whether autopilot's state has the present servers. The state is up to one period
// old, and a promotion from an older one could bring back a removed server, or an old address.
func describes(s *autopilot.State, servers []raft.Server) bool {
	return len(servers) == len(s.Servers) && !slices.ContainsFunc(servers, func(now raft.Server) bool {
		seen := s.Servers[now.ID]
		return seen == nil || seen.Server.Address != now.Address || seen.HasVotingRights() != (now.Suffrage == raft.Voter)
	})
}

// electorate are the members by their role and health.
type electorate struct {
	leader    raft.ServerID
	voters    []raft.ServerID // including the leader and those below
	failed    []raft.ServerID
	unwilling []raft.ServerID // apart from the leader
	learners  []raft.ServerID // that have been healthy for long enough; the willing ones, if there are any
	zones     map[raft.ServerID]string
	count     map[string]int // voters that have not failed, by zone
}

func (p *promoter) isUnwilling(id raft.ServerID) bool { return p.unwilling != nil && p.unwilling(id) }

func (p *promoter) electorate(c *autopilot.Config, s *autopilot.State) *electorate {
	e := &electorate{leader: s.Leader, zones: p.zone(), count: map[string]int{}}
	p.setGoals(s)
	for id, server := range s.Servers {
		switch {
		case !server.HasVotingRights():
			if server.Health.IsStable(time.Now(), c.ServerStabilizationTime) && p.hasCaughtUp(id) {
				e.learners = append(e.learners, id)
			}
			continue
		case id != s.Leader && !server.Health.Healthy && server.Stats.LastContact > p.failed:
			e.failed = append(e.failed, id)
		case id != s.Leader && p.isUnwilling(id):
			e.unwilling = append(e.unwilling, id)
			e.count[e.zones[id]]++
		default:
			e.count[e.zones[id]]++
		}
		e.voters = append(e.voters, id)
	}
	slices.Sort(e.voters)
	slices.Sort(e.failed)
	slices.Sort(e.unwilling)
	if willing := slices.DeleteFunc(slices.Clone(e.learners), p.isUnwilling); len(willing) > 0 {
		e.learners = willing
	}
	return e
}

// setGoals notes how far the leader had applied the log when each learner became healthy.
func (p *promoter) setGoals(s *autopilot.State) {
	goals := map[raft.ServerID]uint64{}
	for id, server := range s.Servers {
		if p.applied != nil && !server.HasVotingRights() && server.Health.Healthy {
			goals[id] = cmp.Or(p.goals[id], p.applied(s.Leader))
		}
	}
	p.goals = goals
}

// hasCaughtUp reports whether a learner has applied the log up to its goal. Raft stores no entries
// while thousands wait for the state machine, so such a voter would delay commits.
func (p *promoter) hasCaughtUp(id raft.ServerID) bool {
	return p.applied == nil || p.applied(id) == 0 || p.applied(id) >= p.goals[id]
}

// bestLearner returns the learner in the zone with the fewest voters; empty if there is none.
func (e *electorate) bestLearner() raft.ServerID {
	if len(e.learners) == 0 {
		return ""
	}
	return slices.MinFunc(e.learners, func(a, b raft.ServerID) int {
		return cmp.Or(cmp.Compare(e.count[e.zones[a]], e.count[e.zones[b]]), cmp.Compare(a, b))
	})
}

// toDemote returns the voter to demote if there are too many: one that has failed, or an unwilling
// one, or else one in the zone with the most voters. It is never the leader.
func (e *electorate) toDemote() []raft.ServerID {
	if first := slices.Concat(e.failed, e.unwilling); len(first) > 0 {
		return first[:1]
	}
	others := slices.DeleteFunc(slices.Clone(e.voters), func(id raft.ServerID) bool { return id == e.leader })
	if len(others) == 0 {
		return nil
	}
	return []raft.ServerID{slices.MaxFunc(others, func(a, b raft.ServerID) int {
		return cmp.Or(cmp.Compare(e.count[e.zones[a]], e.count[e.zones[b]]), cmp.Compare(a, b))
	})}
}

// crowded returns a zone with two voters of which one can be demoted; empty if there is none.
func (e *electorate) crowded() string {
	for _, id := range e.voters {
		if zone := e.zones[id]; id != e.leader && zone != "" && e.count[zone] > 1 {
			return zone
		}
	}
	return ""
}

// GetServerExt implements autopilot.Promoter.
func (p *promoter) GetServerExt(*autopilot.Config, *autopilot.ServerState) any { return nil }

// GetStateExt implements autopilot.Promoter.
func (p *promoter) GetStateExt(*autopilot.Config, *autopilot.State) any { return nil }

// GetNodeTypes implements autopilot.Promoter. Every member may vote.
func (p *promoter) GetNodeTypes(_ *autopilot.Config, s *autopilot.State) map[raft.ServerID]autopilot.NodeType {
	types := make(map[raft.ServerID]autopilot.NodeType, len(s.Servers))
	for id := range s.Servers {
		types[id] = autopilot.NodeVoter
	}
	return types
}

// FilterFailedServerRemovals implements autopilot.Promoter. No server is removed.
func (p *promoter) FilterFailedServerRemovals(*autopilot.Config, *autopilot.State,
	*autopilot.FailedServers) *autopilot.FailedServers {
	return &autopilot.FailedServers{}
}

// IsPotentialVoter implements autopilot.Promoter.
func (p *promoter) IsPotentialVoter(t autopilot.NodeType) bool { return t == autopilot.NodeVoter }
