package raftmeta

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/hclogger"
	"dfs/raftmeta/storage"
)

const never = 365 * 24 * time.Hour

func (n *Node) raftConfig() *raft.Config {
	t := &n.cfg.Timings
	c := raft.DefaultConfig()
	c.LocalID = n.server
	c.HeartbeatTimeout = t.Heartbeat
	c.ElectionTimeout = t.Election
	c.LeaderLeaseTimeout = t.LeaderLease
	c.CommitTimeout = t.Commit
	c.MaxAppendEntries = consensus.EntriesMax
	c.ShutdownOnRemove = false
	c.TrailingLogs = n.cfg.TrailingEntries
	c.SnapshotInterval = never // trimmer takes snapshots, because it also considers their size
	c.SnapshotThreshold = math.MaxUint64
	c.NotifyCh = n.notify
	c.Logger = hclogger.New(n.logger, "raft")
	c.NoLegacyTelemetry = true
	return c
}

// startRaft starts Raft with the data on disk.
func (n *Node) startRaft(from storage.Recovery) error {
	c := n.raftConfig()
	c.NoSnapshotRestoreOnStart = !from.Restore
	n.fsm.Resume(from)
	n.store.Log.SetRaftRunning(false)
	log := consensus.LogStore{LogStore: n.store.Log, Snapshots: n.store.Snapshots}
	r, err := raft.NewRaft(c, n.fsm, log, n.store.Log, from.Snapshots, n.adapter)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if seen, ok := o.Data.(raft.LeaderObservation); ok && seen.LeaderID != "" {
			n.leaderChanges.Add(1)
		}
		return false // there is no channel, only this function
	}))
	n.store.Log.SetRaftRunning(true)
	n.raft.Store(consensus.NewRaft(r))
	if n.ctx.Err() != nil { // fail was called before there was a Raft to shut down
		return errors.Join(n.raft.Load().Shutdown().Error(), <-n.failed)
	}
	return nil
}

// HasState reports whether the node has ever been part of a cluster.
func (n *Node) HasState() (bool, error) {
	has, err := raft.HasExistingState(n.store.Log, n.store.Log, n.store.Snapshots)
	if err != nil {
		return false, fmt.Errorf("check for an existing state: %w", err)
	}
	return has, nil
}

// ClusterID returns the id of the cluster that this node belongs to. It is empty if the node knows
// none.
func (n *Node) ClusterID() string { return n.cluster.get() }

// Bootstrap forms a cluster of servers. This node must be one of them, and must have no state. The
// other servers do not call Bootstrap; they learn of the cluster from this node. No other node may
// ever bootstrap with the same servers. Bootstrap sets init.Founders to servers, so that the state
// contains all first members.
//
// It writes the first commands to the log together with the configuration, in one write. So every
// later leader has both.
func (n *Node) Bootstrap(servers []fs.NodeInfo, init command.Init) error {
	n.bootMu.Lock()
	defer n.bootMu.Unlock()
	switch has, err := n.HasState(); {
	case err != nil:
		return err
	case has:
		return fmt.Errorf("bootstrap: this node already belongs to a cluster: %w", fs.ErrExist)
	case n.ctx.Err() != nil:
		return fmt.Errorf("bootstrap: %w", fs.ErrClosed)
	case n.ClusterID() != "" && n.ClusterID() != init.Cluster:
		return fmt.Errorf("bootstrap: this node belongs to cluster %s: %w", n.ClusterID(), fs.ErrWrongCluster)
	}
	configuration, err := n.initialVoters(servers)
	if err != nil {
		return err
	}
	init.Founders = servers
	if err := n.raft.Load().Shutdown().Error(); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	n.store.Log.SetRaftRunning(false)
	if err := n.store.Log.Adopt(); err != nil { // even a copy has forgotten nothing of a new cluster
		return fmt.Errorf("bootstrap: %w", err)
	}
	first := &firstEntries{n.store.Log, command.EncodeBatch(n.firstCommands(&init))}
	if err := raft.BootstrapCluster(n.raftConfig(), first, n.store.Log, n.store.Snapshots, n.adapter, configuration); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return n.startRaft(storage.Recovery{Snapshots: n.store.Snapshots})
}

// firstCommands returns the log entry that creates the metadata of a new cluster.
func (n *Node) firstCommands(init *command.Init) (batch command.Batch) {
	commands := []command.Command{init, &command.EnableQuotas{}, &command.RaiseLevel{Level: n.cfg.newestLevel()}}
	if n.cfg.RootUID != 0 {
		// An ordinary transaction changes the owner, so that founders of older versions understand it.
		const session, epoch = 1, 2 // the epoch is the index of this entry, which follows Raft's configuration
		chown := &fs.Setattr{Ino: fs.RootIno, Set: fs.SetUID | fs.SetGID, UID: n.cfg.RootUID, GID: n.cfg.RootGID, Time: init.Time}
		commands = append(commands, &command.OpenSession{},
			&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: session, Seq: 1}, Epoch: epoch, Ops: []fs.Op{chown}}},
			&command.EndSession{Session: session, Epoch: epoch})
	}
	for _, cmd := range commands {
		batch = append(batch, command.Encode(cmd))
	}
	return batch
}

func (n *Node) initialVoters(servers []fs.NodeInfo) (raft.Configuration, error) {
	var c raft.Configuration
	own := false
	for _, s := range servers {
		own = own || consensus.ServerOf(s) == n.server && s.Addr == n.cfg.Addr
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: consensus.ServerOf(s),
			Address: raft.ServerAddress(s.Addr)})
	}
	if !own {
		return c, fmt.Errorf("bootstrap: %s at %s is not among the servers: %w", n.server, n.cfg.Addr, fs.ErrInvalid)
	}
	return c, nil
}

// firstEntries is the log for raft.BootstrapCluster. That function stores the configuration as the
// first entry, and firstEntries adds the first commands to the same write.
type firstEntries struct {
	*storage.Log
	init []byte
}

func (f *firstEntries) StoreLog(configuration *raft.Log) error {
	return f.StoreLogs([]*raft.Log{configuration, {Index: configuration.Index + 1, Term: configuration.Term,
		Type: raft.LogCommand, Data: f.init}})
}

// checkNotClone returns fs.ErrExist if this node still runs at the address that its log has for it.
// It is called before Raft starts, because two processes with one identity could vote twice in a
// term.
func (n *Node) checkNotClone(from storage.Recovery) error {
	_, configuration, err := n.endOfLog(from)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return s.ID == n.server })
	if i < 0 {
		return nil
	}
	return n.roster.AskOldAddress(n.ctx, string(configuration.Servers[i].Address),
		fs.NodeInfo{ID: n.cfg.ID, Addr: n.cfg.Addr, Directory: n.directory})
}
