package membership

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Roster is what a node knows about the members: from its state, from Raft's configuration and from
// gossip. Its fields are constant, and mean the same as in raftmeta.Config.
type Roster struct {
	ID       fs.NodeID
	Server   raft.ServerID // this node's id in Raft
	Voters   int
	Metadata fs.MetadataWish
	Level    uint64 // the feature level that this node reports
	Timings  Timings

	Ctx     context.Context // ends when the node stops
	State   *storage.StateDB
	Adapter *consensus.Adapter
	Faults  fs.Faults
	Logger  *slog.Logger

	Raft      func() *consensus.Raft
	ClusterID func() string
	Gossip    func() []fs.NodeInfo
	Applied   func(fs.NodeID) uint64 // the Raft index that gossip knows for a node
	Reach     func(ctx context.Context, addr string) error
	Doubts    func(context.Context) (map[fs.NodeID]string, error)
	RunsAt    func(ctx context.Context, addr string, node fs.NodeInfo, cluster string) bool
	// ShortenReplay is called before a new member gets the metadata. It may be nil.
	ShortenReplay func(context.Context)
}

// Timings are a part of raftmeta.Timings.
type Timings struct{ Heartbeat, Operation, Stable, Failed, Forsake, Release time.Duration }

// Nodes returns the members of the cluster: their names and addresses from the state, their health
// and load from gossip. The state of a node that gossip does not know is fs.NodeUnknown.
func (r *Roster) Nodes() []fs.NodeInfo { return r.News().Nodes }

// News returns what the leader sends to mounts: the members, and how many replicas a commit needs.
func (r *Roster) News() fs.Event {
	members, least := r.membership()
	heard := r.Heard()
	for i := range members {
		g, ok := heard[members[i].ID]
		if !ok {
			continue
		}
		members[i].State, members[i].Load, members[i].Directory = g.State, g.Load, g.Directory
		if members[i].Zone == "" {
			members[i].Zone = g.Zone
		}
	}
	space.Cluster{Nodes: members, MinReplicas: least}.SteerWriters()
	return fs.Event{Nodes: members, MinReplicas: least}
}

// Members returns the members from the local state.
func (r *Roster) Members() []fs.NodeInfo {
	members, _ := r.membership()
	return members
}

// membership returns the members from the local state, and how many replicas a commit needs. If the
// state cannot be read, there are none.
func (r *Roster) membership() (members []fs.NodeInfo, least int) {
	err := machine.Read(r.State, func(s *storage.ReadView) (err error) {
		if members, err = s.Nodes(); err == nil {
			least, err = s.MinReplicas()
		}
		return err
	})
	if err != nil && r.Ctx.Err() == nil {
		r.Logger.Warn("cannot list the nodes", "err", err)
	}
	return members, least
}

// Heard returns the nodes that gossip knows.
func (r *Roster) Heard() map[fs.NodeID]fs.NodeInfo {
	list := r.Gossip()
	heard := make(map[fs.NodeID]fs.NodeInfo, len(list))
	for _, g := range list {
		heard[g.ID] = g
	}
	return heard
}

// Records returns the members from the local state, and whether they count for min-replicas.
func (r *Roster) Records() []state.NodeRecord {
	var list []state.NodeRecord
	err := machine.Read(r.State, func(s *storage.ReadView) (err error) {
		list, err = s.NodeRecords()
		return err
	})
	if err != nil && r.Ctx.Err() == nil {
		r.Logger.Warn("cannot list the nodes", "err", err)
	}
	return list
}

// Removed reports whether the local state records the removal of a node.
func (r *Roster) Removed(id fs.NodeID) (removed bool, err error) {
	err = machine.Read(r.State, func(s *storage.ReadView) error {
		removed, err = s.Removed(id)
		return err
	})
	return removed, err
}

// inRaft returns the members in Raft's configuration.
func (r *Roster) inRaft() map[fs.NodeID]bool {
	ids := map[fs.NodeID]bool{}
	for _, s := range r.Adapter.Servers() {
		ids[consensus.NodeOf(s.ID)] = true
	}
	return ids
}

// CatchingUp reports whether a member that works has not applied the log up to the entry at index.
func (r *Roster) CatchingUp(index uint64) bool {
	holds := r.inRaft()
	return slices.ContainsFunc(r.Gossip(), func(m fs.NodeInfo) bool {
		return m.State == fs.NodeAlive && m.ID != r.ID && holds[m.ID] && r.Applied(m.ID) < index
	})
}

// LeastApplied returns how far the member that is furthest behind has applied the log, by its last
// report. It includes members that are down, but none that is behind the entry at from. It returns
// 0 if none is left.
func (r *Roster) LeastApplied(from uint64) (least uint64) {
	for id := range r.inRaft() {
		if applied := r.Applied(id); id != r.ID && applied >= max(from, 1) && (least == 0 || applied < least) {
			least = applied
		}
	}
	return least
}

// Holder returns the address of another node that has metadata; "" if gossip knows none.
func (r *Roster) Holder() string {
	for _, g := range r.Gossip() {
		if g.ID != r.ID && g.State == fs.NodeAlive && r.Applied(g.ID) > 0 {
			return g.Addr
		}
	}
	return ""
}

// Locate returns the address at which gossip hears a server now, or "".
func Locate(gossip []fs.NodeInfo, id raft.ServerID) raft.ServerAddress {
	for _, g := range gossip {
		if g.State.Works() && consensus.ServerOf(g) == id {
			return raft.ServerAddress(g.Addr)
		}
	}
	return ""
}
