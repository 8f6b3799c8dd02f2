package node

import (
	"context"

	"dfs/cmd/dfsnode/node/internal/nodemetrics"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta"
	"dfs/raftmeta/space"
)

// details returns the facts about a node that only gossip knows.
func (n *Node) details(id fs.NodeID) raftmeta.NodeDetails {
	m := n.peers.Member(id)
	return raftmeta.NodeDetails{Applied: m.Applied, Version: m.Version}
}

func (n *Node) load() fs.Load {
	l := n.sampler.Load()
	probes := n.probes()
	l.NarrowLink = diagnosis.HasNarrowLink(probes)
	l.Slow = l.NarrowLink || diagnosis.IsSlow(probes)
	if s := n.blobsNow.Load(); s != nil {
		l.InFlight = s.InFlight()
	}
	// On an error the leader gets no value. If the disk has failed, this node stops at its next
	// write.
	if free, full, err := n.space.Free(); err == nil {
		l.MetaFreeBytes, l.MetaFull = free, full || n.meta.IsAside()
	}
	usage, err := n.store.Usage(context.Background()) // from memory and statfs
	if err != nil {
		l.ReadOnly = true // without a known free space the store should get no more data
		return l
	}
	l.DiskTotalBytes, l.DiskFreeBytes, l.ReadOnly = usage.TotalBytes, usage.FreeBytes, usage.ReadOnly
	l.DiskFreeingBytes, l.Degraded = usage.FreeingBytes, n.isDegraded(usage.TotalBytes)
	l.Classes = n.classes(&usage)
	return l
}

// isDegraded returns fs.Load.Degraded. Copies that are lost for good take no space, so they do not count.
// Neither do a few that would fit into the headroom.
func (n *Node) isDegraded(totalBytes uint64) bool {
	copies := n.keeper.counts()
	refills := n.disks != nil && n.refill.isPending(n.disks.Disks(context.Background()), copies.Whole > 0 && copies.Missing == 0)
	return refills || copies.Missing > copies.Damaged+space.Headroom(totalBytes)/fs.BlobMax
}

// isRepairStuck implements raftmeta.Config.RepairStuck. Other causes than full disks do not count.
func (n *Node) isRepairStuck() bool { return n.relocation().NoSpaceBytes > 0 }

// relocation implements raftmeta.Config.Relocation.
func (n *Node) relocation() fs.Relocation {
	if keeper := n.keeper.running.Load(); keeper != nil {
		return keeper.Relocation()
	}
	return fs.Relocation{}
}

func (n *Node) applied() uint64 {
	index, _ := n.meta.AppliedNotify()
	return index
}

// staged returns the transactions that still have staged blobs on this node's disk.
func (n *Node) staged() []fs.TxStatus {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	list, err := n.store.Staged(ctx)
	if err != nil {
		n.log.Warn("cannot list the staged blobs", "err", err)
		return nil
	}
	all := []fs.TxStatus{}
	indexOf := map[fs.TxID]int{}
	for _, e := range list {
		if _, ok := indexOf[e.Tx.ID]; !ok {
			indexOf[e.Tx.ID] = len(all)
			all = append(all, fs.TxStatus{ID: e.Tx.ID, State: fs.TxPrepared, Staged: []fs.NodeID{n.dir.ID}})
		}
		tx := &all[indexOf[e.Tx.ID]]
		tx.Blobs = append(tx.Blobs, fs.BlobInfo{ID: e.ID, Length: e.Length, Sum: e.Sum, Replicas: []fs.NodeID{n.dir.ID}})
	}
	return all
}

// metricsState reads the state for one scrape. It returns nil if it cannot.
func (n *Node) metricsState() *nodemetrics.State {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	var s nodemetrics.State
	var err error
	if s.Status, err = n.currentStatus(ctx); err == nil {
		s.Raft, err = n.meta.Raft(ctx)
	}
	if err == nil && n.meta.IsLeader() {
		var x diagnosis.Examination
		err = n.readQuotas(&x)
		s.FullQuotas = len(x.FullQuotas)
	}
	if err != nil {
		n.log.Debug("cannot read the state for metrics", "err", err)
		return nil
	}
	s.Load, s.Keeper, s.IsLeader, s.LeaderChanges = n.load(), n.keeper.counts(), n.meta.IsLeader(), n.meta.LeaderChanges()
	s.MetadataBytes = n.meta.MetadataBytes()
	s.Findings, s.HasJudged = n.monitor.Findings()
	for _, m := range n.peers.Members() {
		if m.State == fs.NodeAlive {
			s.AliveNodes++
		}
	}
	return &s
}
