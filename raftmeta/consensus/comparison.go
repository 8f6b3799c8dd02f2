package consensus

import (
	"bytes"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage"
)

// comparison compares the states of all nodes. With its heartbeats the leader asks the other nodes
// for the checksum that their state had after one log entry. It tells each node that has said what
// the majority has. See DESIGN.md, "Comparing states".
//
// The leader's messages are in a field of the heartbeat that only older versions of hashicorp/raft
// read. The reply is in one that no version reads. Nodes with an older version of dfs neither ask nor
// reply.
type comparison struct {
	self     raft.ServerID
	own      *Checkpoints
	servers  func() []raft.Server
	logger   *slog.Logger
	compared func(majority storage.Checkpoint) // see Config

	mu     sync.Mutex
	began  time.Time          // of the current round
	common bool               // whether the round is about a checkpoint that all nodes have
	asked  storage.Checkpoint // the leader's own; the other nodes are asked for theirs after the same entry
	states map[raft.ServerID]storage.Checkpoint
	right  map[raft.ServerID]storage.Checkpoint // what the majority has, for each node that has replied

	// newest are the states after the newest entry at which nodes differed or a majority agreed. Rounds
	// about older entries do not change it: nodes that agree there may still differ later in the log.
	newest      map[raft.ServerID]storage.Checkpoint
	newestIndex uint64
}

// comparePeriod is the length of a round. The leader asks only for checkpoints that are at least as
// old, because the other nodes have probably reached them, too.
const comparePeriod = time.Second

// Each message begins with its kind, and a checkpoint follows.
const (
	stateQuestion = "state?" // from the leader: its own checkpoint
	stateVerdict  = "state!" // from the leader: the majority's checkpoint
	stateReply    = "state=" // from a follower: its own checkpoint
)

// parseState returns false if b is no message of this kind.
func parseState(kind string, b []byte) (storage.Checkpoint, bool) {
	rest, ok := bytes.CutPrefix(b, []byte(kind))
	if !ok {
		return storage.Checkpoint{}, false
	}
	s, err := storage.ParseCheckpoint(rest)
	return s, err == nil
}

// ask returns a copy of a leader's heartbeat to a server, with a question or a verdict. If there is
// neither, it returns the heartbeat itself.
func (c *comparison) ask(to raft.ServerID, m *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.began) >= comparePeriod {
		c.nextRound()
	}
	kind, s := stateQuestion, c.asked
	if right, ok := c.right[to]; ok {
		kind, s = stateVerdict, right
	}
	if s.Index == 0 {
		return m
	}
	with := *m
	//lint:ignore SA1019 the field is free because only older versions of hashicorp/raft use it
	with.Leader = append([]byte(kind), s.Encode()...)
	return &with
}

// nextRound ends a round and begins one about another log entry. The caller holds mu.
func (c *comparison) nextRound() {
	before := c.undecided()
	right, others := majority(c.states, c.servers())
	if (right.Index != 0 || len(others) > 0) && c.asked.Index >= c.newestIndex {
		c.newest, c.newestIndex = c.states, c.asked.Index
	}
	if now := c.undecided(); len(now) > 0 && len(before) == 0 {
		c.logger.Error("the metadata of nodes differs, and no majority shows which is right: see \"dfs doctor\"",
			"nodes", now, "entry", c.newestIndex)
	}
	c.began, c.common = time.Now(), !c.common
	c.asked = c.own.olderThan(comparePeriod, c.common)
	c.states, c.right = map[raft.ServerID]storage.Checkpoint{c.self: c.asked}, map[raft.ServerID]storage.Checkpoint{}
}

// undecided returns the nodes whose states differ while no majority shows which state is right. Nodes
// that have left do not count. The caller holds mu.
func (c *comparison) undecided() []fs.NodeID {
	right, others := majority(c.newest, c.servers())
	if right.Index != 0 {
		return nil
	}
	return others
}

// replied reads a server's checkpoint from its reply to a heartbeat.
func (c *comparison) replied(from raft.ServerID, resp *raft.AppendEntriesResponse) {
	if s, ok := parseState(stateReply, resp.Addr); ok {
		if right := c.add(from, s); right.Index != 0 {
			c.compared(right)
		}
	}
}

// add records a server's checkpoint. It returns the majority's one; zero if there is none yet.
func (c *comparison) add(from raft.ServerID, s storage.Checkpoint) storage.Checkpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked.Index == 0 || s.Index != c.asked.Index {
		return storage.Checkpoint{}
	}
	c.states[from] = s
	right, _ := majority(c.states, c.servers())
	if right.Index != 0 {
		for id := range c.states {
			c.right[id] = right
		}
	}
	return right
}

// reply handles the leader's message in a heartbeat, and adds the reply to resp.
func (c *comparison) reply(m *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	//lint:ignore SA1019 see ask
	sent := m.Leader
	if right, ok := parseState(stateVerdict, sent); ok {
		c.compared(right)
	}
	if asked, ok := parseState(stateQuestion, sent); ok {
		if own, ok := c.own.After(asked.Index); ok {
			resp.Addr = append([]byte(stateReply), own.Encode()...)
		}
	}
}

// differing is undecided for callers that do not hold mu.
func (c *comparison) differing() []fs.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.undecided()
}

// majority returns the state that more than half of the servers have, and the servers with another
// one. If there is no such state, right is zero, and others are all servers that have replied, unless
// they agree.
func majority(states map[raft.ServerID]storage.Checkpoint, servers []raft.Server) (right storage.Checkpoint, others []fs.NodeID) {
	votes := map[storage.Checkpoint]int{}
	for _, s := range servers {
		if state, ok := states[s.ID]; ok {
			votes[state]++
			if votes[state] > len(servers)/2 {
				right = state
			}
		}
	}
	if len(votes) < 2 {
		return right, nil
	}
	for _, s := range servers {
		if state, ok := states[s.ID]; ok && state != right {
			others = append(others, NodeOf(s.ID))
		}
	}
	return right, others
}
