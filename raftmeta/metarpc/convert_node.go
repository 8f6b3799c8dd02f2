package metarpc

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

func toNodeInfo(n fs.NodeInfo) *metapb.NodeInfo {
	return &metapb.NodeInfo{Id: string(n.ID), Addr: n.Addr, Zone: n.Zone, State: uint32(n.State), Load: &metapb.Load{
		DiskTotalBytes: n.Load.DiskTotalBytes, DiskFreeBytes: n.Load.DiskFreeBytes, Cpu: n.Load.CPU, Memory: n.Load.Memory,
		DiskFreeingBytes: n.Load.DiskFreeingBytes, Degraded: n.Load.Degraded, Classes: each(n.Load.Classes.List(), toClassSpace),
		InFlight: n.Load.InFlight, ReadOnly: n.Load.ReadOnly,
		MetaRoomBytes: n.Load.MetaFreeBytes, MetaFull: n.Load.MetaFull, Slow: n.Load.Slow, NarrowLink: n.Load.NarrowLink,
	}, Directory: n.Directory, Level: n.Level, Draining: n.Draining, Term: n.Term, Metadata: uint32(n.Metadata),
		Witness: n.Witness}
}

func fromNodeInfo(n *metapb.NodeInfo) fs.NodeInfo {
	l := n.GetLoad()
	return fs.NodeInfo{ID: fs.NodeID(n.GetId()), Addr: n.GetAddr(), Zone: n.GetZone(), State: fs.NodeState(n.GetState()),
		Load: fs.Load{DiskTotalBytes: l.GetDiskTotalBytes(), DiskFreeBytes: l.GetDiskFreeBytes(), CPU: l.GetCpu(),
			DiskFreeingBytes: l.GetDiskFreeingBytes(), Degraded: l.GetDegraded(), Classes: fromClasses(l.GetClasses()),
			Memory: l.GetMemory(), InFlight: l.GetInFlight(), ReadOnly: l.GetReadOnly(),
			Slow: l.GetSlow(), NarrowLink: l.GetNarrowLink(),
			MetaFreeBytes: l.GetMetaRoomBytes(), MetaFull: l.GetMetaFull()}, Directory: n.GetDirectory(),
		Level: n.GetLevel(), Draining: n.GetDraining(), Term: n.GetTerm(),
		Metadata: fs.MetadataWish(n.GetMetadata()), Witness: n.GetWitness()}
}

func toClassSpace(c fs.ClassSpace) *metapb.ClassSpace {
	return &metapb.ClassSpace{Class: c.Class, TotalBytes: c.TotalBytes, FreeBytes: c.FreeBytes}
}

func fromClasses(list []*metapb.ClassSpace) (all fs.NodeClasses) {
	for i, c := range list[:min(len(list), len(all))] {
		all[i] = fs.ClassSpace{Class: c.GetClass(), TotalBytes: c.GetTotalBytes(), FreeBytes: c.GetFreeBytes()}
	}
	return all
}

func toJoin(n fs.NodeInfo, cluster string) *metapb.JoinRequest {
	r := &metapb.JoinRequest{Node: toNodeInfo(n), Cluster: cluster}
	if n.Directory != "" { // see JoinRequest in meta.proto
		r.Name, r.Node.Id = r.Node.Id, ""
	}
	return r
}

func fromJoin(r *metapb.JoinRequest) fs.NodeInfo {
	n := fromNodeInfo(r.GetNode())
	n.ID = fs.NodeID(joinName(r))
	return n
}

func toJoined(j fs.Joined) *metapb.JoinReply {
	return &metapb.JoinReply{Cluster: j.Cluster, StorageOnly: !j.Metadata, Recovered: j.Recovered}
}

func fromJoined(r *metapb.JoinReply) fs.Joined {
	return fs.Joined{Cluster: r.GetCluster(), Metadata: !r.GetStorageOnly(), Recovered: r.GetRecovered()}
}

func joinName(r *metapb.JoinRequest) string { return cmp.Or(r.GetNode().GetId(), r.GetName()) }

func fromRemoval(r *metapb.RemovalReply) *fs.Removal {
	return &fs.Removal{Node: fs.NodeID(r.GetNode()), Removed: r.GetRemoved(), Alive: r.GetAlive(), Voter: r.GetVoter(),
		Single: r.GetSingle(), LacksServers: int(r.GetLacksServers()), LacksBytes: r.GetLacksBytes(),
		VotersLeft: int(r.GetVotersLeft()), VotersAlive: int(r.GetVotersAlive()), Blobs: r.GetBlobs(),
		Bytes: r.GetBytes(), Last: r.GetLast(), MinReplicas: int(r.GetMinReplicas()),
		MinReplicasNow: int(r.GetMinReplicasNow())}
}

func toRemovalRequest(node fs.NodeID, d fs.Doubted) *metapb.RemovalRequest {
	r := &metapb.RemovalRequest{Node: string(node), Without: each(d.Nodes, toNodeID)}
	for id, blobs := range d.Copies {
		r.Damaged = append(r.Damaged, &metapb.DamagedCopies{Node: string(id), Blobs: each(blobs, toBlobID)})
	}
	return r
}

func doubtedOf(r *metapb.RemovalRequest) fs.Doubted {
	d := fs.Doubted{Nodes: each(r.GetWithout(), fromNodeID), Copies: map[fs.NodeID][]fs.BlobID{}}
	for _, c := range r.GetDamaged() {
		d.Copies[fs.NodeID(c.GetNode())] = each(c.GetBlobs(), fromBlobID)
	}
	return d
}
