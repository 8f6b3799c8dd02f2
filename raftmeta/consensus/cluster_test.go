package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/raftmeta/hclogger"
	"dfs/test/must"
)

// waitMax is how long a test waits for a condition.
const waitMax = 20 * time.Second

// testCluster is a group of Rafts that only elect leaders. They have no state, and everything is in
// memory.
type testCluster struct {
	t       *testing.T
	members []*member
}

type member struct {
	*Adapter
	id      raft.ServerID
	raft    atomic.Pointer[Raft]
	network *testNetwork
	votes   *testStore
	cut     bool
}

// testNetwork is a network in memory. A test may call the handler for heartbeats, as a real transport
// does, outside of Raft's main goroutine.
type testNetwork struct {
	*raft.InmemTransport
	onHeartbeat atomic.Pointer[func(raft.RPC)]
}

func (*testNetwork) ServeAs(raft.ServerID) {}

func (*testNetwork) OnEnd(func()) {}

func (*testNetwork) AddressOf(_ raft.ServerID, at raft.ServerAddress) raft.ServerAddress { return at }

func (n *testNetwork) SetHeartbeatHandler(handle func(raft.RPC)) { n.onHeartbeat.Store(&handle) }

// testStore calls beforeWrite before it stores a term or a vote.
type testStore struct {
	raft.StableStore
	beforeWrite atomic.Pointer[func()]
}

func (s *testStore) Set(key, value []byte) error {
	s.wait()
	return s.StableStore.Set(key, value)
}

func (s *testStore) SetUint64(key []byte, value uint64) error {
	s.wait()
	return s.StableStore.SetUint64(key, value)
}

func (s *testStore) wait() {
	if f := s.beforeWrite.Load(); f != nil {
		(*f)()
	}
}

type noState struct{}

func (noState) Apply(*raft.Log) any                 { return nil }
func (noState) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("there is no state") }
func (noState) Restore(io.ReadCloser) error         { return errors.New("there is no state") }

// newCluster starts n members with the given heartbeat time-out, and waits until all have answered a
// heartbeat.
func newCluster(t *testing.T, n int, heartbeat time.Duration) *testCluster {
	t.Helper()
	c := &testCluster{t: t}
	var servers []raft.Server
	for i := range n {
		id := raft.ServerID(fmt.Sprint("n", i+1))
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: id, Address: addrOf(id)})
	}
	for _, s := range servers {
		c.start(s.ID, heartbeat, raft.Configuration{Servers: servers})
	}
	c.connect()
	leader := c.leader()
	for _, m := range c.members {
		must.Happen(t, waitMax, fmt.Sprintf("%s follows", m.id), func() bool { return m == leader || m.voter.promised.Load() != nil })
	}
	return c
}

func addrOf(id raft.ServerID) raft.ServerAddress { return raft.ServerAddress(id) + ":1" }

func (c *testCluster) start(id raft.ServerID, heartbeat time.Duration, servers raft.Configuration) {
	c.t.Helper()
	log := slog.New(slog.DiscardHandler)
	_, trans := raft.NewInmemTransportWithTimeout(addrOf(id), heartbeat)
	ctx, cancel := context.WithCancel(context.Background())
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	m := &member{id: id, network: &testNetwork{InmemTransport: trans}, votes: &testStore{StableStore: store}}
	m.Adapter = New(ctx, Config{Self: id, Transport: m.network, Raft: m.raft.Load, Checkpoints: &Checkpoints{}, Logger: log,
		Timings: Timings{Heartbeat: heartbeat, Election: heartbeat, LeaderLease: heartbeat, ReadLease: heartbeat * 3 / 4}})
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = id, hclogger.New(log, "raft")
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout, cfg.CommitTimeout = heartbeat, heartbeat,
		heartbeat, heartbeat/20
	if err := raft.BootstrapCluster(cfg, store, m.votes, snapshots, m.network, servers); err != nil {
		c.t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, noState{}, store, m.votes, snapshots, m.Adapter)
	if err != nil {
		c.t.Fatal(err)
	}
	m.raft.Store(NewRaft(r))
	stopped := make(chan struct{})
	go func() { defer close(stopped); m.Run() }()
	c.members = append(c.members, m)
	c.t.Cleanup(func() {
		cancel()
		if err := errors.Join(r.Shutdown().Error(), CloseTransport(m.network)); err != nil {
			c.t.Error(err)
		}
		<-stopped
	})
}

// connect connects all members that are not cut off.
func (c *testCluster) connect() {
	for _, a := range c.members {
		a.network.DisconnectAll()
		for _, b := range c.members {
			if a == b || !a.cut && !b.cut {
				a.network.Connect(addrOf(b.id), b.network.InmemTransport)
			}
		}
	}
}

func (c *testCluster) setCut(m *member, cut bool) {
	m.cut = cut
	c.connect()
}

// leader waits for a leader that a majority follows.
func (c *testCluster) leader() (leader *member) {
	c.t.Helper()
	must.Happen(c.t, waitMax, "there is a leader", func() bool {
		for _, m := range c.members {
			if r := m.raft.Load(); !m.cut && r.State() == raft.Leader && r.VerifyLeader().Error() == nil {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// follower returns a member that does not lead.
func (c *testCluster) follower() *member {
	c.t.Helper()
	leader := c.leader()
	for _, m := range c.members {
		if m != leader {
			return m
		}
	}
	c.t.Fatal("there is no follower")
	return nil
}
