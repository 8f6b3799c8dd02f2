package membership

import (
	"context"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/hclogger"
)

// maxTrailing is how many log entries a member may lack and still count as healthy.
const maxTrailing = 4096

// newAutopilot returns the raft-autopilot that chooses the voters in this term.
func (r *Manager) newAutopilot() *autopilot.Autopilot {
	t := &r.Timings
	period := min(max(t.Stable/3, 20*time.Millisecond), time.Second)
	return autopilot.New(&boundRaft{r.Raft().Raft, r.ctx}, &pilot{r},
		autopilot.WithLogger(hclogger.New(r.Logger, "raft")),
		autopilot.WithUpdateInterval(period), autopilot.WithReconcileInterval(period/2),
		autopilot.WithPromoter(&promoter{voters: r.Voters, failed: t.Failed, zone: r.zones, unwilling: r.unwilling,
			servers: r.Adapter.Servers, applied: r.appliedBy}))
}

func (r *Manager) appliedBy(id raft.ServerID) uint64 {
	if id == r.Server {
		return r.State.Applied()
	}
	return r.Applied(consensus.NodeOf(id))
}

// zones returns the zone of each server.
func (r *Manager) zones() map[raft.ServerID]string {
	zones := map[raft.ServerID]string{}
	byNode := map[fs.NodeID]string{}
	for _, m := range r.Nodes() {
		byNode[m.ID] = m.Zone
	}
	for _, s := range r.Adapter.Servers() {
		zones[s.ID] = byNode[consensus.NodeOf(s.ID)]
	}
	return zones
}

// pilot tells raft-autopilot about the members.
type pilot struct{ r *Manager }

var _ autopilot.ApplicationIntegration = (*pilot)(nil)

// AutopilotConfig implements autopilot.ApplicationIntegration. Dead servers are never removed
// automatically, because their disks contain blobs.
func (p *pilot) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{LastContactThreshold: p.r.Adapter.SilenceMax(), MaxTrailingLogs: maxTrailing,
		ServerStabilizationTime: p.r.Timings.Stable}
}

// NotifyState implements autopilot.ApplicationIntegration.
func (p *pilot) NotifyState(*autopilot.State) {}

// FetchServerStats implements autopilot.ApplicationIntegration. It uses the replies to heartbeats,
// and sends no messages.
func (p *pilot) FetchServerStats(_ context.Context,
	servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	r := p.r
	term, err := strconv.ParseUint(r.Raft().Stats()["last_log_term"], 10, 64)
	if err != nil {
		return nil
	}
	stats := make(map[raft.ServerID]*autopilot.ServerStats, len(servers))
	for id := range servers {
		if id == r.Server {
			stats[id] = &autopilot.ServerStats{LastTerm: term, LastIndex: r.Raft().LastIndex()}
			continue
		}
		sent, last, ok := r.Adapter.LastContact(r.term, id)
		if !ok {
			sent = r.began // silent since this leader term began
		}
		s := &autopilot.ServerStats{LastContact: time.Since(sent), LastIndex: last.LastLog}
		if ok {
			s.LastTerm = term
		}
		stats[id] = s
	}
	return stats
}

// KnownServers implements autopilot.ApplicationIntegration. A server has failed if gossip says so.
// If gossip does not know it, only its last contact counts.
func (p *pilot) KnownServers() map[raft.ServerID]*autopilot.Server {
	r := p.r
	heard := r.Heard()
	known := map[raft.ServerID]*autopilot.Server{}
	for _, s := range r.Adapter.Servers() {
		self := s.ID == r.Server
		server := &autopilot.Server{ID: s.ID, Name: string(s.ID), Address: s.Address, NodeStatus: autopilot.NodeAlive,
			RaftVersion: int(raft.ProtocolVersionMax), IsLeader: self}
		if g, ok := heard[consensus.NodeOf(s.ID)]; ok && !self && g.State.IsGone() {
			server.NodeStatus = autopilot.NodeFailed
		}
		known[s.ID] = server
	}
	return known
}

// RemoveFailedServer implements autopilot.ApplicationIntegration. It is not called, because
// CleanupDeadServers is not set.
func (p *pilot) RemoveFailedServer(*autopilot.Server) {}

// boundRaft is Raft for raft-autopilot. Its futures end with the leader term.
type boundRaft struct {
	*raft.Raft
	ctx context.Context
}

type boundFuture struct {
	raft.IndexFuture
	ctx context.Context
}

// Error implements raft.Future.
func (f boundFuture) Error() error { return consensus.Await(f.ctx, f.IndexFuture) }

// AddNonvoter implements autopilot.Raft.
func (b *boundRaft) AddNonvoter(id raft.ServerID, at raft.ServerAddress, prev uint64, d time.Duration) raft.IndexFuture {
	return boundFuture{b.Raft.AddNonvoter(id, at, prev, d), b.ctx}
}

// AddVoter implements autopilot.Raft. raft-autopilot calls it for a learner that promoter has
// chosen.
func (b *boundRaft) AddVoter(id raft.ServerID, at raft.ServerAddress, prev uint64, d time.Duration) raft.IndexFuture {
	return boundFuture{b.Raft.AddVoter(id, at, prev, d), b.ctx}
}

// DemoteVoter implements autopilot.Raft.
func (b *boundRaft) DemoteVoter(id raft.ServerID, prev uint64, d time.Duration) raft.IndexFuture {
	return boundFuture{b.Raft.DemoteVoter(id, prev, d), b.ctx}
}
