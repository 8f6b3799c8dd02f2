// Package consensus stands between hashicorp/raft and the network. It speeds up elections, lets the
// leader serve reads without messages, and finds nodes whose state differs from that of the others.
// DESIGN.md explains how.
package consensus

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage"
)

// Config configures an Adapter.
type Config struct {
	Self        raft.ServerID  // this server
	Transport   raft.Transport // the caller closes it with CloseTransport
	Timings     Timings
	NoReadLease bool         // the leader always proves its leadership by messages
	Raft        func() *Raft // the running Raft; nil before it has started
	Checkpoints *Checkpoints // of this node's state
	Log         *storage.Log // nil if StoreLogs always returns after the entries are synced
	Level       uint64       // the newest feature level that this node knows
	Space       Space        // nil: disks are never full
	Logger      *slog.Logger

	// Since replaces time.Since for the read lease, so tests can stop the clock. It may be nil.
	Since func(time.Time) time.Duration
	// Locate returns the address at which gossip hears a server now, or "". It must not block. It
	// may be nil.
	Locate func(raft.ServerID) raft.ServerAddress
	// History is that of this node's state. Dropped is called if a leader lacks entries in it, and
	// must stop the node. If History is nil, every leader is believed.
	History *storage.History
	Dropped func(cause error)
	// Compared gets the state that a majority of the nodes has, about once a second. It is called
	// while a heartbeat is handled, so it must not block.
	Compared func(majority storage.Checkpoint)
}

// Timings are time-outs on an idle machine. On a busy one they grow; see DESIGN.md, "Busy machines".
type Timings struct {
	Heartbeat   time.Duration // after which followers give up a silent leader
	Election    time.Duration // of one round of an election
	LeaderLease time.Duration // after which a leader without a majority steps down
	ReadLease   time.Duration // for which the leader may serve reads without messages; at most ¾ of Heartbeat
}

// Adapter is the transport of hashicorp/raft: it sends and receives all messages between nodes. All
// its methods may be called from any goroutine.
type Adapter struct {
	raft.Transport
	cfg        Config
	ctx        context.Context // ends when the node stops
	contacts   *contacts
	callers    callers
	routes     routes
	receiver   *receiver
	voter      *voter
	preVotes   *preVotes
	delays     *delays
	comparison *comparison
	handover   atomic.Uint64 // the term in which this node hands over its leadership, and has no read lease any more
	heartbeats sync.Map      // the *heartbeatState of each raft.ServerID
}

var _ raft.WithPreVote = (*Adapter)(nil)

// Addressed is implemented by transports that check which server they reach; see Transport.
type Addressed interface {
	// ServeAs sets the id of this server. It is called once, before Raft is started.
	ServeAs(raft.ServerID)
	// Deprecated: OnEnd is never called.
	OnEnd(func())
	// AddressOf returns the address for messages to the server id, which listens at an address.
	AddressOf(id raft.ServerID, at raft.ServerAddress) raft.ServerAddress
}

// New returns an Adapter that works until ctx ends. Run must be called, too.
func New(ctx context.Context, cfg Config) *Adapter {
	if cfg.Since == nil {
		cfg.Since = time.Since
	}
	d := newDelays(cfg.Timings.Heartbeat)
	a := &Adapter{Transport: cfg.Transport, cfg: cfg, ctx: ctx, contacts: newContacts(),
		preVotes: newPreVotes(&cfg.Timings, d), delays: d}
	a.routes.locate = cfg.Locate
	a.comparison = &comparison{self: cfg.Self, own: cfg.Checkpoints, servers: a.Servers, logger: cfg.Logger,
		compared: cfg.Compared}
	a.voter = &voter{raft: cfg.Raft, out: make(inbox), delays: d, hold: cfg.Timings.Heartbeat,
		restored: &restored{log: cfg.Log, self: cfg.Self, voters: a.Voters, logger: cfg.Logger}}
	a.receiver = newReceiver(a, a.voter, a.preVotes)
	a.receiver.aside.cfg = &a.cfg
	if cfg.Log != nil {
		a.receiver.log = cfg.Log
	}
	if t, ok := cfg.Transport.(Addressed); ok {
		t.ServeAs(cfg.Self)
	}
	return a
}

// Run passes received messages to Raft, and adapts Raft's time-outs, until the Adapter's context
// ends. Raft must have started.
func (a *Adapter) Run() {
	var receiving sync.WaitGroup
	receiving.Go(func() { a.receiver.run(a.ctx, a.Transport.Consumer()) })
	a.watchLeader()
	receiving.Wait()
}

// CloseTransport closes a transport, if it can be closed, so that messages end that Raft waits for.
// The Adapter itself has no method Close, because Raft would call it in Shutdown, and Bootstrap starts
// another Raft on the same transport.
func CloseTransport(t raft.Transport) error {
	if c, ok := t.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// Servers returns the servers of the newest configuration, committed or not. It returns none before
// Raft has started.
func (a *Adapter) Servers() []raft.Server {
	r := a.cfg.Raft()
	if r == nil {
		return nil
	}
	return r.GetConfiguration().Configuration().Servers
}

// Voters returns those of Servers that vote.
func (a *Adapter) Voters() []raft.ServerID {
	var ids []raft.ServerID
	for _, s := range a.Servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// FollowedAt returns the latest time at which a majority of the voters certainly followed this node
// as the leader of a term; zero if there is none. The channel is closed at the next reply to a
// heartbeat.
func (a *Adapter) FollowedAt(term uint64) (time.Time, <-chan struct{}) {
	return a.contacts.followedAt(term, a.Voters(), a.cfg.Self)
}

// LastContact returns when the last heartbeat was sent that a server has replied to in a term, and
// what the reply said. It returns false if the server has not replied.
func (a *Adapter) LastContact(term uint64, id raft.ServerID) (sent time.Time, last Report, ok bool) {
	return a.contacts.of(term, id)
}

// SilenceMax returns how long another node may be silent and still count as alive.
func (a *Adapter) SilenceMax() time.Duration { return a.delays.silence() }

// Differing returns the nodes whose states differ while no majority shows which state is right. Only
// the leader knows them.
func (a *Adapter) Differing() []fs.NodeID { return a.comparison.differing() }

// HandOver gives up the read lease of this node, which leads in a term, and lets the other nodes vote
// for another leader. They learn it from the next heartbeats.
func (a *Adapter) HandOver(term uint64) {
	a.handover.Store(term)
	a.voter.release(term) // the successor may need this node's vote
}

// AppendEntries implements raft.Transport.
func (a *Adapter) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if a.voter.reluctance.silences(req.Term) {
		return errGaveWay
	}
	a.prepare(id, req) // before req may be copied
	if a.handover.Load() == req.Term {
		req = markHandover(req)
	} else if isHeartbeat(req) {
		req = a.comparison.ask(id, req)
	}
	if isHeartbeat(req) {
		return a.heartbeat(id, at, *req, resp)
	}
	return a.call(id, at, func(to raft.ServerAddress) error { return a.Transport.AppendEntries(id, to, req, resp) })
}

// AppendEntriesPipeline implements raft.Transport.
func (a *Adapter) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	var p raft.AppendPipeline
	err := a.call(id, at, func(to raft.ServerAddress) (err error) {
		p, err = a.Transport.AppendEntriesPipeline(id, to)
		return err
	})
	if err != nil {
		return nil, err
	}
	return pipeline{p, a, id}, nil
}

// pipeline is a pipeline whose messages pass Adapter.prepare.
type pipeline struct {
	raft.AppendPipeline
	adapter *Adapter
	to      raft.ServerID
}

// AppendEntries implements raft.AppendPipeline.
func (p pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.adapter.voter.reluctance.silences(req.Term) {
		return nil, errGaveWay
	}
	p.adapter.prepare(p.to, req)
	return p.AppendPipeline.AppendEntries(req, resp)
}

// prepare changes a message with log entries before it is sent. It must get Raft's own message, not
// a copy.
func (a *Adapter) prepare(to raft.ServerID, req *raft.AppendEntriesRequest) {
	limitEntries(req)
	a.describeTerm(req)
	a.markSpare(to, req)
	// A heartbeat has no commit index. It must not be written to, because Raft sends the same message
	// again while the last one may still be read.
	if a.cfg.Log != nil && req.LeaderCommitIndex > 0 {
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, a.cfg.Log.SyncedUpTo())
	}
}

// RequestVote implements raft.Transport. It fails while this node has promised to follow a leader.
func (a *Adapter) RequestVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	if !req.LeadershipTransfer && a.voter.promisedAgainst(raft.ServerID(req.ID)) {
		return fmt.Errorf("no candidacy against a leader whose heartbeat was just answered: %w", fs.ErrBusy)
	}
	if !a.voter.restored.supports(req.LastLogIndex, req.LastLogTerm) {
		return fmt.Errorf("no candidacy with a copied log that may lack entries of other voters: %w", fs.ErrBusy)
	}
	return a.call(id, at, func(to raft.ServerAddress) error { return a.Transport.RequestVote(id, to, req, resp) })
}

// RequestPreVote implements raft.WithPreVote. It repeats the request until the reply is final; see
// preVotes.
func (a *Adapter) RequestPreVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	t, ok := a.Transport.(raft.WithPreVote)
	if !ok {
		return raft.ErrTransportShutdown // Raft treats the server as unreachable
	}
	if a.leavesElectionToOthers() {
		*resp = raft.RequestPreVoteResponse{Term: req.Term}
		return nil
	}
	isCandidate := func() bool {
		r := a.cfg.Raft()
		return r == nil || r.State() == raft.Candidate && r.CurrentTerm() < req.Term
	}
	return a.preVotes.request(a.ctx, req, resp, isCandidate, func(resp *raft.RequestPreVoteResponse) error {
		err := a.call(id, at, func(to raft.ServerAddress) error { return t.RequestPreVote(id, to, req, resp) })
		// A restored node asks in any case, because the others may be restored, too.
		resp.Granted = resp.Granted && a.voter.restored.supports(req.LastLogIndex, req.LastLogTerm)
		return err
	})
}

// InstallSnapshot implements raft.Transport.
func (a *Adapter) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if a.voter.reluctance.silences(req.Term) {
		return errGaveWay
	}
	a.describeTerms(req)
	return a.call(id, at, func(to raft.ServerAddress) error { return a.Transport.InstallSnapshot(id, to, req, resp, data) })
}

// TimeoutNow implements raft.Transport.
func (a *Adapter) TimeoutNow(id raft.ServerID, at raft.ServerAddress, req *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse) error {
	return a.call(id, at, func(to raft.ServerAddress) error { return a.Transport.TimeoutNow(id, to, req, resp) })
}

// Consumer implements raft.Transport. Received messages pass the receiver first.
func (a *Adapter) Consumer() <-chan raft.RPC { return a.receiver.out }

// SetHeartbeatHandler implements raft.Transport.
func (a *Adapter) SetHeartbeatHandler(handle func(raft.RPC)) {
	a.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		a.voter.heartbeat(rpc, func(inner raft.RPC) {
			if a.voter.deposes(inner) {
				a.receiver.out.forward(a.ctx, inner, nil)
			} else {
				handle(inner)
			}
		}, a.annotateHeartbeat)
	})
}

// AwaitHeartbeats returns when the heartbeats that are being handled have their replies. They run outside
// Raft's goroutines, so its Shutdown does not wait for them, although they may store a term.
func (a *Adapter) AwaitHeartbeats() {
	a.voter.mu.Lock()
	defer a.voter.mu.Unlock()
}

// annotateHeartbeat adds this node's state checksum, its feature level and padding to the reply to a
// heartbeat.
func (a *Adapter) annotateHeartbeat(m *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	a.comparison.reply(m, resp)
	padReply(m, resp)
	resp.ID = levelReply(a.cfg.Level)
}

// waitSynced waits until this node has synced its log.
func (a *Adapter) waitSynced() error {
	if a.cfg.Log == nil {
		return nil
	}
	return a.cfg.Log.WaitSynced(math.MaxUint64)
}
