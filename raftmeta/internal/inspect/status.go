package inspect

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Status implements fs.Admin.
func (in *Inspector) Status(ctx context.Context) (*fs.Status, error) {
	rf := in.n.Raft()
	_, leader := rf.LeaderWithID()
	s := &fs.Status{Cluster: in.n.ClusterID(), Node: in.n.ID, Version: in.n.Version(in.n.ID), Encrypted: in.n.Encrypted,
		Leader: consensus.NodeOf(leader), Term: rf.CurrentTerm(), Quorum: in.n.Quorum(ctx), Time: fs.TimeOf(time.Now())}
	if _, now := rf.LeaderWithID(); now != leader {
		s.Quorum = false // the proof may be about another leader
	}
	s.Commit = rf.CommitIndex() // after the proof, so that all earlier commits are included
	s.Applied, _ = in.n.Progress.Now()
	err := machine.Read(in.n.State, func(v *storage.ReadView) error {
		s.Changed = v.Index
		config, _, err := v.Config()
		if err != nil {
			return err
		}
		s.Replicas, s.MinReplicasWanted = config.Replicas, config.MinReplicas
		if s.MinReplicas, err = v.MinReplicas(); err != nil {
			return err
		}
		if s.Level, err = v.Level(); err != nil {
			return err
		}
		stats, err := v.Stats()
		if err != nil {
			return err
		}
		s.Inodes, s.Blobs = stats.Inodes, fs.BlobsStatus{Count: stats.Blobs, Bytes: stats.BlobBytes,
			LiveBytes: stats.LiveBytes, UnderReplicated: stats.UnderReplicated, Garbage: stats.Garbage,
			CodedBytes: stats.CodedBytes}
		if s.Repair, err = v.RepairSettings(); err != nil {
			return err
		}
		if s.Mirror, err = v.Mirror(); err != nil {
			return err
		}
		if s.Backups, err = v.Backups(); err != nil {
			return err
		}
		if s.Standing, err = v.Standing(); err != nil {
			return err
		}
		if s.RateLimits, err = v.RateLimits(); err != nil {
			return err
		}
		if s.Restores, err = unfinishedRestores(v.View); err != nil {
			return err
		}
		if s.Snapshots, err = v.SnapshotsStatus(); err != nil {
			return err
		}
		trash, err := v.Trash()
		if err != nil {
			return err
		}
		if trash != nil {
			s.Space.TrashBytes = trash.Bytes
		}
		if s.Level == in.n.Level && s.Level < state.NewestLevel {
			s.LevelHeldBy = []fs.NodeID{in.n.ID}
		}
		if _, l, _ := in.n.Leading(); l != nil {
			s.Differing = in.n.Adapter.Differing()
			s.Sessions, s.Consumers = l.Sessions(), l.Consumers()
			return nil
		}
		records, err := v.Sessions()
		for i := range records {
			// Only the leader knows how long a session has been idle.
			s.Sessions = append(s.Sessions,
				fs.SessionStatus{Session: records[i].Session, Mount: records[i].Mount, IdleMillis: -1})
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("status: %w", err)
	}
	if in.isReplaying(s.Applied, s.Commit) {
		s.Replicas = 0 // as before the first entry, so that clients of all versions see CatchingUp
	}
	for i := range s.Standing {
		s.Standing[i].Text = "" // it is for operators
	}
	HideFromCaller(ctx, s)
	s.Sessions = slices.DeleteFunc(s.Sessions, func(s fs.SessionStatus) bool { return s.Mount.Path == fs.CompactorPath })
	slices.SortFunc(s.Sessions, func(a, b fs.SessionStatus) int { return int(a.ID) - int(b.ID) })
	if _, l, members := in.n.Leading(); l != nil && s.Level < state.NewestLevel {
		s.LevelHeldBy = members.LevelHeldBy(s.Level)
	}
	if _, l, _ := in.n.Leading(); l != nil {
		s.Space.GivesWay = l.GivesWay()
	}
	s.Nodes = in.nodeStatuses(s.Applied)
	return s, nil
}

// HideFromCaller removes from a status what the caller in ctx may not see.
func HideFromCaller(ctx context.Context, s *fs.Status) {
	if role := fs.CallerOf(ctx).Owner.Role; role != "" && role != "admin" && role != "node" {
		s.Consumers, s.RateLimits, s.FailingReceivers = nil, nil, nil // they name users, accounts and servers
	}
	if fs.CallerOf(ctx).Owner.Scope.HidesFiles() {
		s.Sessions, s.Restores, s.Mirror.Path = nil, nil, "" // this caller must not see other mounts and paths
		s.Backups, s.Standing, s.CutOffMounts, s.OnlyDamaged = nil, nil, nil, nil
		s.Mirror.Damaged, s.Mirror.Policies = nil, nil
	}
}

// History returns the history from a time on, as far as this node has applied the log. So it works
// without a quorum.
func (in *Inspector) History(_ context.Context, since fs.Time) (list []fs.HistoryEntry, err error) {
	err = machine.Read(in.n.State, func(v *storage.ReadView) error {
		list, err = v.History(since)
		return err
	})
	return list, err
}

// nodeStatuses returns the members and the other nodes that gossip knows, sorted by id.
func (in *Inspector) nodeStatuses(applied uint64) []fs.NodeStatus {
	byID := map[fs.NodeID]*fs.NodeStatus{}
	for _, info := range in.n.Nodes() {
		byID[info.ID] = &fs.NodeStatus{NodeInfo: info, Member: true}
	}
	for id, info := range in.n.Heard() {
		if byID[id] == nil {
			byID[id] = &fs.NodeStatus{NodeInfo: info}
		}
	}
	for _, server := range in.n.Adapter.Servers() {
		id := consensus.NodeOf(server.ID)
		if byID[id] == nil {
			byID[id] = &fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: id, Addr: string(server.Address)}}
		}
		byID[id].Member, byID[id].Metadata = true, true
		byID[id].Voter = server.Suffrage == raft.Voter
		byID[id].VoteLost = byID[id].Directory != "" && consensus.ServerOf(byID[id].NodeInfo) != server.ID
	}
	for _, record := range in.n.Records() {
		if s := byID[record.ID]; s != nil { // otherwise it has just joined
			s.Storing = record.Storing
		}
	}
	var list []fs.NodeStatus
	for id, s := range byID {
		s.Applied, s.Version = in.n.Applied(id), in.n.Version(id)
		if id == in.n.ID {
			s.Applied, s.State = applied, fs.NodeAlive
		}
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b fs.NodeStatus) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return list
}

// Raft implements fs.Admin.
func (in *Inspector) Raft(ctx context.Context) (*fs.RaftStatus, error) {
	rf := in.n.Raft()
	_, leader := rf.LeaderWithID()
	s := &fs.RaftStatus{Cluster: in.n.ClusterID(), Node: in.n.ID, State: strings.ToLower(rf.State().String()),
		Term: rf.CurrentTerm(), Leader: consensus.NodeOf(leader), Quorum: in.n.Quorum(ctx), Commit: rf.CommitIndex(),
		ContactMillis: millisSince(rf.LastContact())}
	s.Applied, _ = in.n.Progress.Now()
	var err error
	if s.First, err = in.n.Store.Log.FirstIndex(); err == nil {
		s.Last, err = in.n.Store.Log.LastIndex()
	}
	if err == nil {
		s.LastTerm, err = strconv.ParseUint(rf.Stats()["last_log_term"], 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("raft status: %w", err)
	}
	snapshots, err := in.n.Store.Snapshots.List() // the newest first
	if err != nil {
		return nil, fmt.Errorf("raft status: list the snapshots: %w", err)
	}
	if len(snapshots) > 0 {
		s.Snapshot = snapshots[0].Index
		if s.Snapshot > s.Last { // the leader has sent the snapshot, and the log has no later entries yet
			s.First, s.Last, s.LastTerm = s.Snapshot, s.Snapshot, snapshots[0].Term
		}
	}
	if rf.State() == raft.Leader {
		s.ContactMillis = 0
	}
	for _, server := range in.n.Adapter.Servers() {
		s.Servers = append(s.Servers, in.raftServer(server, s))
	}
	slices.SortFunc(s.Servers, func(a, b fs.RaftServer) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return s, nil
}

// raftServer returns what this node knows about a server. own is the status of this node.
func (in *Inspector) raftServer(server raft.Server, own *fs.RaftStatus) fs.RaftServer {
	m := fs.RaftServer{ID: consensus.NodeOf(server.ID), Addr: string(server.Address),
		Voter: server.Suffrage == raft.Voter, ContactMillis: -1}
	if server.ID == in.n.Server {
		m.Last, m.Applied, m.ContactMillis = own.Last, own.Applied, own.ContactMillis
		return m
	}
	m.Applied = in.n.Applied(m.ID)
	if term, l, _ := in.n.Leading(); l != nil {
		if sent, last, ok := in.n.Adapter.LastContact(term, server.ID); ok {
			m.Last, m.ContactMillis = last.LastLog, millisSince(sent)
		}
	}
	return m
}

// millisSince returns the time since t in milliseconds; -1 if t is zero.
func millisSince(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return time.Since(t).Milliseconds()
}
