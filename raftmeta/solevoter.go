package raftmeta

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/storage"
)

// Recovered returns when the cluster was recovered last by MakeSoleVoter, as far as this node knows, in
// seconds since 2026; 0: never. A member that does not know of the last recovery has metadata that
// contradicts that of the others.
func (n *Node) Recovered() uint64 { return membership.RecoveredAt(n.raft.Load().CurrentTerm()) }

// MakeSoleVoter recovers a cluster after a majority of its voters was lost permanently. It makes
// this node, which must not be running, the only voter, and returns the names of the other members
// that Raft had. Changes that only they stored are lost, even if they were acknowledged.
//
// The other members must not go on with their old metadata. Together they could elect their own
// leader, and their logs may contain entries that this node does not have. As soon as they meet a
// node of the recovered cluster, they stop (see Recovered), and they cannot join it.
//
// MakeSoleVoter appends a configuration to the log, which Raft uses from its next start on, and a
// command because of the numbers that others have given out. For that it raises the feature level, as
// far as Config.MaxLevel allows. The entries have a new term, because another member may have a
// command at the same index, and Raft considers entries with the same index and term equal. The metadata
// directory gets a new identity, so that messages from the old cluster do not reach this node. After a
// crash in between, the node cannot lead until MakeSoleVoter is repeated.
func MakeSoleVoter(cfg Config) (others []fs.NodeID, err error) {
	others, _, err = MakeSoleVoterAsOf(cfg)
	return others, err
}

// MakeSoleVoterAsOf is MakeSoleVoter, and also returns the node's LastTime. All later changes are
// lost.
func MakeSoleVoterAsOf(cfg Config) (others []fs.NodeID, last fs.Time, err error) {
	cfg.setDefaults()
	n := newNode(cfg)
	defer n.cancel()
	if err = n.openDir(); err == nil {
		others, err = n.makeSoleVoter()
	}
	if err == nil {
		last, err = n.LastTime()
	}
	return others, last, errors.Join(err, n.closeDir())
}

// LastTime returns when a leader wrote the last entry of this node's log, by that leader's clock.
// The node has all changes before that time, and no later ones. It is 0 if the log has no such
// entry, as after the node has received a snapshot.
func (n *Node) LastTime() (fs.Time, error) {
	last, err := n.store.Log.LastIndex()
	for i := last; err == nil && i > 0; i-- {
		var entry raft.Log
		// The first entries of a cluster, and those of MakeSoleVoter, have no time.
		if err = n.store.Log.GetLog(i, &entry); err == nil && !entry.AppendedAt.IsZero() {
			return fs.TimeOf(entry.AppendedAt), nil
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		err = nil
	}
	return 0, err
}

func (n *Node) makeSoleVoter() ([]fs.NodeID, error) {
	recovery, err := n.store.Recover()
	if err != nil {
		return nil, err
	}
	if !recovery.HasState {
		return nil, fmt.Errorf("node %s belongs to no cluster: %w", n.cfg.ID, fs.ErrNotExist)
	}
	// Raft will need all of the log: the other members cannot replace this node's metadata any more.
	if n.store.Log.VerifyRest(n.ctx); n.ctx.Err() != nil {
		return nil, <-n.failed
	}
	last, configuration, err := n.endOfLog(recovery)
	if err != nil {
		return nil, err
	}
	own := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return consensus.NodeOf(s.ID) == n.cfg.ID })
	if own < 0 {
		return nil, fmt.Errorf("node %s was not a member of its cluster any more when it stopped: %w", n.cfg.ID, fs.ErrRemoved)
	}
	term, err := n.store.Log.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return nil, err
	}
	term = membership.RecoveryTerm(term, time.Now())
	if err := n.store.Log.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return nil, err
	}
	directory, err := newIdentity()
	if err != nil {
		return nil, err
	}
	sole := raft.Server{Suffrage: raft.Voter, ID: consensus.ServerOf(fs.NodeInfo{ID: n.cfg.ID, Directory: directory}),
		Address: configuration.Servers[own].Address}
	err = n.store.Log.StoreLogs([]*raft.Log{
		{Index: last + 1, Term: term, Type: raft.LogConfiguration,
			Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{sole}})},
		{Index: last + 2, Term: term, Type: raft.LogCommand, Data: command.EncodeBatch(command.Batch{
			command.Encode(&command.RaiseLevel{Level: n.cfg.allowedLevel()}), command.Encode(&command.SkipIDs{})})},
	})
	if err == nil {
		err = n.store.Log.Set([]byte(keyDirectory), []byte(directory))
	}
	if err == nil {
		err = errors.Join(n.store.Log.Adopt(), n.divergence.clearDropped())
	}
	if err != nil {
		return nil, err
	}
	var others []fs.NodeID
	for _, s := range configuration.Servers {
		if id := consensus.NodeOf(s.ID); id != n.cfg.ID {
			others = append(others, id)
		}
	}
	slices.Sort(others)
	return slices.Compact(others), nil
}

// endOfLog returns the last index of the log or the newest snapshot, and the configuration there.
func (n *Node) endOfLog(from storage.Recovery) (last uint64, c raft.Configuration, err error) {
	if last, err = n.store.Log.LastIndex(); err != nil {
		return 0, c, err
	}
	for i := last; i > from.Begin; i-- {
		var entry raft.Log
		if err := n.store.Log.GetLog(i, &entry); err != nil {
			return 0, c, err
		}
		if entry.Type == raft.LogConfiguration {
			return last, raft.DecodeConfiguration(entry.Data), nil
		}
	}
	if from.Members != nil {
		c = raft.DecodeConfiguration(from.Members.Configuration)
	}
	return max(last, from.Begin), c, nil
}

// ErrOutdated means that a node has metadata from before the last recovery of its cluster. It is an
// fs.ErrConflict.
var ErrOutdated = membership.ErrOutdated
