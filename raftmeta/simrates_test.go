package raftmeta

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
)

// faultRates are the probabilities of faults of single messages and disk operations.
type faultRates struct {
	lost, reset, late, repeated, slowDisk float64
	congested                             fs.NodeID // all log entries reach this node late
}

func drawRates(rng *rand.Rand) faultRates {
	return faultRates{lost: pick(rng, 0, 0.005, 0.03), reset: pick(rng, 0, 0.02, 0.1), late: pick(rng, 0, 0.02, 0.1),
		repeated: pick(rng, 0, 0.2, 0.9), slowDisk: pick(rng, 0, 0.1, 0.5)}
}

func (s *simulation) setRates(r faultRates) {
	s.logf("rates %+v", r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rates = r
}

// link is one direction between two nodes. The link from a node to itself stands for its disk.
type link struct{ from, to fs.NodeID }

// chance returns the generator of a link, so that one link's traffic does not change the faults of
// another. The caller holds mu.
func (s *simulation) chance(l link) *rand.Rand {
	if s.chances[l] == nil {
		s.chances[l] = rand.New(rand.NewPCG(s.seed, uint64(crc32.ChecksumIEEE([]byte(l.from+l.to)))))
	}
	return s.chances[l]
}

// route checks a message, and decides its fate.
func (s *simulation) route(m simnet.Message) simnet.Fate {
	req, ok := m.Body.(*raft.AppendEntriesRequest)
	if ok {
		agree(s, "the leader of term", s.leaders, req.Term, string(req.ID))
	}
	l := link{nodeAt(m.From), nodeAt(m.To)}
	fate := s.drawFate(l, ok && len(req.Entries) > 0)
	if *simTrace {
		s.logf("%s→%s %s %+v", l.from, l.to, describeMessage(m.Body), fate)
	}
	return fate
}

func (s *simulation) drawFate(l link, hasEntries bool) simnet.Fate {
	s.mu.Lock()
	defer s.mu.Unlock()
	rng := s.chance(l)
	long := func() time.Duration {
		return upTo(rng, pick(rng, fast.Heartbeat/10, fast.Heartbeat, 10*fast.Heartbeat))
	}
	fate := simnet.Fate{Delay: upTo(rng, 5*latency), Lost: rng.Float64() < s.rates.lost || s.blocked[l],
		Reset: rng.Float64() < s.rates.reset}
	if rng.Float64() < s.rates.late {
		fate.Delay = long()
	}
	if hasEntries && l.to == s.rates.congested {
		fate.Delay = fast.Heartbeat + upTo(rng, 2*fast.Heartbeat)
	}
	if rng.Float64() < s.rates.repeated {
		if fate.Repeat = long(); s.blocked[l] {
			fate.Repeat += 5 * fast.Heartbeat // or the partition would have little effect
		}
	}
	return fate
}

// atStep is called at each failpoint of a node.
func (s *simulation) atStep(id fs.NodeID, step string) {
	switch step {
	case "apply.after":
		if n := s.c.node(id); n != nil {
			state := n.store.State.Checkpoint()
			agree(s, "the state after entry", s.states, state.Index, state)
		}
	case "log.write":
		time.Sleep(s.diskDelay(id, fast.Heartbeat/5))
	case "snapshot.persist":
		time.Sleep(s.diskDelay(id, fast.Heartbeat))
	case "restore.filled":
		time.Sleep(fast.Heartbeat/2 + s.diskDelay(id, 4*fast.Heartbeat))
	}
}

func (s *simulation) diskDelay(id fs.NodeID, limit time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if rng := s.chance(link{id, id}); rng.Float64() < s.rates.slowDisk {
		return upTo(rng, limit)
	}
	return 0
}

// describeMessage writes positions in the log as index/term.
func describeMessage(body any) string {
	switch m := body.(type) {
	case *raft.AppendEntriesRequest:
		return fmt.Sprintf("term %d append %d after %d/%d, commit %d", m.Term, len(m.Entries), m.PrevLogEntry, m.PrevLogTerm,
			m.LeaderCommitIndex)
	case *raft.AppendEntriesResponse:
		return fmt.Sprintf("term %d appended %v, had %d", m.Term, m.Success, m.LastLog)
	case *raft.InstallSnapshotRequest:
		return fmt.Sprintf("term %d install %d/%d", m.Term, m.LastLogIndex, m.LastLogTerm)
	case *raft.InstallSnapshotResponse:
		return fmt.Sprintf("term %d installed %v", m.Term, m.Success)
	case *raft.RequestVoteRequest:
		return fmt.Sprintf("term %d vote for %d/%d, transfer %v", m.Term, m.LastLogIndex, m.LastLogTerm, m.LeadershipTransfer)
	case *raft.RequestVoteResponse:
		return fmt.Sprintf("term %d voted %v", m.Term, m.Granted)
	case *raft.RequestPreVoteRequest:
		return fmt.Sprintf("term %d pre-vote for %d/%d", m.Term, m.LastLogIndex, m.LastLogTerm)
	case *raft.RequestPreVoteResponse:
		return fmt.Sprintf("term %d pre-voted %v", m.Term, m.Granted)
	}
	return fmt.Sprintf("%T", body)
}
