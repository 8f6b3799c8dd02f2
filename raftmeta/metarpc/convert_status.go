package metarpc

import (
	"time"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

func toStatus(s *fs.Status) *metapb.StatusReply {
	return &metapb.StatusReply{
		Cluster: s.Cluster, Node: string(s.Node), Version: s.Version, Leader: string(s.Leader), Term: s.Term, Quorum: s.Quorum,
		Applied: s.Applied, Commit: s.Commit, Changed: s.Changed, Nodes: each(s.Nodes, toNodeStatus),
		Sessions: each(s.Sessions, toSessionStatus),
		Blobs: &metapb.BlobsStatus{Count: s.Blobs.Count, Bytes: s.Blobs.Bytes, LiveBytes: s.Blobs.LiveBytes,
			UnderReplicated: s.Blobs.UnderReplicated, Garbage: s.Blobs.Garbage, CodedBytes: s.Blobs.CodedBytes},
		Inodes: s.Inodes, Level: s.Level, Replicas: uint32(s.Replicas), MinReplicas: uint32(s.MinReplicas),
		MinReplicasWanted: uint32(s.MinReplicasWanted), Time: int64(s.Time), Activity: toActivity(s.Activity),
		Upkeep: &metapb.Upkeep{Repaired: s.Upkeep.Repaired, Healed: s.Upkeep.Healed, Lost: s.Upkeep.Lost,
			Unknown: s.Upkeep.Unknown, Missing: s.Upkeep.Missing, Whole: s.Upkeep.Whole,
			ScrubBegan: int64(s.Upkeep.ScrubBegan), ScrubDone: s.Upkeep.ScrubDone, ScrubOverdue: s.Upkeep.ScrubOverdue,
			Collected: s.Upkeep.Collected, Dropped: s.Upkeep.Dropped, LastHealed: int64(s.Upkeep.LastHealed),
			LastDamaged: int64(s.Upkeep.LastDamaged), Code: s.Upkeep.Code},
		Differing: each(s.Differing, toNodeID), LevelHeldBy: each(s.LevelHeldBy, toNodeID),
		Relocation: toRelocation(s.Relocation), Disks: each(s.Disks, toDiskStatus), Certificates: s.Certificates,
		Incidents: each(s.Incidents, toIncident), Snapshots: toSnapshotsStatus(&s.Snapshots), Repair: toRepairSettings(s.Repair),
		Restores: each(s.Restores, func(path string) []byte { return []byte(path) }), Encrypted: s.Encrypted,
		Mirror: toMirror(s.Mirror), Backups: each(s.Backups, toBackupStatus), Probes: each(s.Probes, toProbe),
		Consumers: each(s.Consumers, toConsumerLoad), RateLimits: each(s.RateLimits, toRateLimit),
		Standing: each(s.Standing, toHistoryEntry), CertificateEnd: int64(s.CertificateEnd), AuditError: []byte(s.AuditError),
		AuthorityEnd: int64(s.AuthorityEnd), EndingCertificates: each(s.EndingCertificates, toEndingCertificate),
		TrashBytes: s.Space.TrashBytes, GivesWay: s.Space.GivesWay, FullInDays: s.Space.FullInDays,
		CutOffMounts: each(s.CutOffMounts, toBytes), FailingReceivers: each(s.FailingReceivers, toFailingReceiver),
		OnlyDamaged: each(s.OnlyDamaged, toBlobID),
	}
}

func fromStatus(s *metapb.StatusReply) *fs.Status {
	b, u := s.GetBlobs(), s.GetUpkeep()
	return &fs.Status{
		Cluster: s.GetCluster(), Node: fs.NodeID(s.GetNode()), Version: s.GetVersion(), Leader: fs.NodeID(s.GetLeader()),
		Term: s.GetTerm(), Quorum: s.GetQuorum(), Applied: s.GetApplied(), Commit: s.GetCommit(), Changed: s.GetChanged(),
		Nodes: each(s.GetNodes(), fromNodeStatus), Sessions: each(s.GetSessions(), fromSessionStatus),
		Blobs: fs.BlobsStatus{Count: b.GetCount(), Bytes: b.GetBytes(), LiveBytes: b.GetLiveBytes(),
			UnderReplicated: b.GetUnderReplicated(), Garbage: b.GetGarbage(), CodedBytes: b.GetCodedBytes()},
		Inodes: s.GetInodes(), Level: s.GetLevel(), Replicas: int(s.GetReplicas()), MinReplicas: int(s.GetMinReplicas()),
		MinReplicasWanted: int(s.GetMinReplicasWanted()), Time: fs.Time(s.GetTime()), Activity: fromActivity(s.GetActivity()),
		Upkeep: fs.Upkeep{Repaired: u.GetRepaired(), Healed: u.GetHealed(), Lost: u.GetLost(), Unknown: u.GetUnknown(),
			Missing: u.GetMissing(), Whole: u.GetWhole(), ScrubBegan: fs.Time(u.GetScrubBegan()), ScrubDone: u.GetScrubDone(),
			Collected: u.GetCollected(), Dropped: u.GetDropped(), ScrubOverdue: u.GetScrubOverdue(),
			LastHealed: fs.Time(u.GetLastHealed()), LastDamaged: fs.Time(u.GetLastDamaged()), Code: u.GetCode()},
		Differing: each(s.GetDiffering(), fromNodeID), LevelHeldBy: each(s.GetLevelHeldBy(), fromNodeID),
		Relocation: fromRelocation(s.GetRelocation()), Disks: each(s.GetDisks(), fromDiskStatus),
		Certificates: s.GetCertificates(), Incidents: each(s.GetIncidents(), fromIncident),
		Snapshots: fromSnapshotsStatus(s.GetSnapshots()), Repair: fromRepairSettings(s.GetRepair()),
		Restores: each(s.GetRestores(), func(path []byte) string { return string(path) }), Encrypted: s.GetEncrypted(),
		Mirror: fromMirror(s.GetMirror()), Backups: each(s.GetBackups(), fromBackupStatus),
		Consumers: each(s.GetConsumers(), fromConsumerLoad), RateLimits: each(s.GetRateLimits(), fromRateLimit),
		Standing: each(s.GetStanding(), fromHistoryEntry), CertificateEnd: fs.Time(s.GetCertificateEnd()),
		AuditError: string(s.GetAuditError()), AuthorityEnd: fs.Time(s.GetAuthorityEnd()),
		EndingCertificates: each(s.GetEndingCertificates(), fromEndingCertificate), Probes: each(s.GetProbes(), fromProbe),
		Space:        fs.SpaceStatus{TrashBytes: s.GetTrashBytes(), GivesWay: s.GetGivesWay(), FullInDays: s.GetFullInDays()},
		CutOffMounts: each(s.GetCutOffMounts(), fromBytes), OnlyDamaged: each(s.GetOnlyDamaged(), fromBlobID),
		FailingReceivers: each(s.GetFailingReceivers(), fromFailingReceiver),
	}
}

func toFailingReceiver(r fs.FailingReceiver) *metapb.FailingReceiver {
	return &metapb.FailingReceiver{Name: []byte(r.Name), Error: []byte(r.Error)}
}

func fromFailingReceiver(r *metapb.FailingReceiver) fs.FailingReceiver {
	return fs.FailingReceiver{Name: string(r.GetName()), Error: string(r.GetError())}
}

func toEndingCertificate(c fs.EndingCertificate) *metapb.EndingCertificate {
	return &metapb.EndingCertificate{Name: c.Name, Role: c.Role, End: int64(c.End)}
}

func fromEndingCertificate(c *metapb.EndingCertificate) fs.EndingCertificate {
	return fs.EndingCertificate{Name: c.GetName(), Role: c.GetRole(), End: fs.Time(c.GetEnd())}
}

func toProbe(p fs.Probe) *metapb.Probe {
	return &metapb.Probe{Part: string(p.Part), Error: []byte(p.Error), TookNanos: int64(p.Took), WaitingNanos: int64(p.Waiting)}
}

func fromProbe(p *metapb.Probe) fs.Probe {
	return fs.Probe{Part: fs.ProbedPart(p.GetPart()), Error: string(p.GetError()), Took: time.Duration(p.GetTookNanos()),
		Waiting: time.Duration(p.GetWaitingNanos())}
}

func toIncident(i fs.Incident) *metapb.Incident {
	return &metapb.Incident{Kind: string(i.Kind), Node: string(i.Node), Addr: i.Addr, Time: int64(i.Time)}
}

func fromIncident(i *metapb.Incident) fs.Incident {
	return fs.Incident{Kind: fs.IncidentKind(i.GetKind()), Node: fs.NodeID(i.GetNode()), Addr: i.GetAddr(),
		Time: fs.Time(i.GetTime())}
}

func toDiskStatus(d fs.DiskStatus) *metapb.DiskStatus {
	return &metapb.DiskStatus{Path: d.Path, State: string(d.State), Draining: d.Draining, Error: d.Error,
		Failures: uint32(d.Failures), TotalBytes: d.TotalBytes, FreeBytes: d.FreeBytes, Blobs: d.Blobs,
		ReadOnly: d.ReadOnly, Unmovable: d.Unmovable, SyncNanos: int64(d.SyncTime), Opened: int64(d.Opened),
		WorkedNanos: int64(d.WorkedFor), Class: d.Class, HasMetadata: d.HasMetadata}
}

func fromDiskStatus(d *metapb.DiskStatus) fs.DiskStatus {
	return fs.DiskStatus{Path: d.GetPath(), State: fs.DiskState(d.GetState()), Draining: d.GetDraining(),
		HasMetadata: d.GetHasMetadata(),
		Error:       d.GetError(), Failures: int(d.GetFailures()), TotalBytes: d.GetTotalBytes(), FreeBytes: d.GetFreeBytes(),
		Blobs: d.GetBlobs(), ReadOnly: d.GetReadOnly(), Unmovable: d.GetUnmovable(), Class: d.GetClass(),
		SyncTime: time.Duration(d.GetSyncNanos()), Opened: fs.Time(d.GetOpened()), WorkedFor: time.Duration(d.GetWorkedNanos())}
}

func toRelocation(r fs.Relocation) *metapb.Relocation {
	return &metapb.Relocation{Running: r.Running, Done: r.Done, Began: int64(r.Began), Copied: r.Copied,
		CopiedBytes: r.CopiedBytes, Stuck: r.Stuck, AtRiskBytes: r.AtRiskBytes[:], LeftBytes: r.LeftBytes,
		BytesPerSecond: r.BytesPerSecond, Obstacles: r.Obstacles, Counted: r.Counted, Unmovable: r.Unmovable,
		NoSpaceBytes: r.NoSpaceBytes, Stranded: r.Stranded}
}

func fromRelocation(r *metapb.Relocation) fs.Relocation {
	out := fs.Relocation{Running: r.GetRunning(), Done: r.GetDone(), Began: fs.Time(r.GetBegan()), Copied: r.GetCopied(),
		CopiedBytes: r.GetCopiedBytes(), Stuck: r.GetStuck(), LeftBytes: r.GetLeftBytes(),
		BytesPerSecond: r.GetBytesPerSecond(), Obstacles: r.GetObstacles(), Counted: r.GetCounted(), Unmovable: r.GetUnmovable(),
		NoSpaceBytes: r.GetNoSpaceBytes(), Stranded: r.GetStranded()}
	copy(out.AtRiskBytes[:], r.GetAtRiskBytes())
	return out
}

func toRepairSettings(s fs.RepairSettings) *metapb.RepairSettings {
	return &metapb.RepairSettings{BytesPerSecond: s.BytesPerSecond, PausedUntil: int64(s.PausedUntil)}
}

func fromRepairSettings(s *metapb.RepairSettings) fs.RepairSettings {
	return fs.RepairSettings{BytesPerSecond: s.GetBytesPerSecond(), PausedUntil: fs.Time(s.GetPausedUntil())}
}

func toNodeStatus(n fs.NodeStatus) *metapb.NodeStatus {
	return &metapb.NodeStatus{Info: toNodeInfo(n.NodeInfo), Voter: n.Voter, Member: n.Member,
		Storing: n.Storing, VoteLost: n.VoteLost, Applied: n.Applied, Version: n.Version, StorageOnly: n.Member && !n.Metadata}
}

func fromNodeStatus(n *metapb.NodeStatus) fs.NodeStatus {
	return fs.NodeStatus{NodeInfo: fromNodeInfo(n.GetInfo()), Voter: n.GetVoter(), Member: n.GetMember(),
		Storing: n.GetStoring(), VoteLost: n.GetVoteLost(), Applied: n.GetApplied(), Version: n.GetVersion(),
		Metadata: n.GetMember() && !n.GetStorageOnly()}
}

func toSessionStatus(s fs.SessionStatus) *metapb.SessionStatus {
	return &metapb.SessionStatus{Session: toSession(s.Session), Mount: toMount(s.Mount), Pins: uint64(s.Pins),
		Leases: uint64(s.Leases), Recalls: uint64(s.Recalls), IdleMillis: s.IdleMillis, Activity: toActivity(s.Activity),
		RecallMillis: s.RecallMillis, Flushing: s.Flushing, Away: s.Away}
}

func fromSessionStatus(s *metapb.SessionStatus) fs.SessionStatus {
	return fs.SessionStatus{Session: fromSession(s.GetSession()), Mount: fromMount(s.GetMount()), Pins: int(s.GetPins()),
		Leases: int(s.GetLeases()), Recalls: int(s.GetRecalls()), IdleMillis: s.GetIdleMillis(),
		Activity: fromActivity(s.GetActivity()), RecallMillis: s.GetRecallMillis(), Flushing: s.GetFlushing(), Away: s.GetAway()}
}

func toTxStatus(t fs.TxStatus) *metapb.TxStatus {
	return &metapb.TxStatus{Id: toTxID(t.ID), State: string(t.State), Index: t.Index, Err: uint32(t.Err),
		OpCount: int64(t.OpCount),
		Ops:     each(t.Ops, toBytes), Blobs: each(t.Blobs, toBlobInfo), Staged: each(t.Staged, toNodeID), Time: int64(t.Time)}
}

func fromTxStatus(t *metapb.TxStatus) fs.TxStatus {
	return fs.TxStatus{ID: fromTxID(t.GetId()), State: fs.TxState(t.GetState()), Index: t.GetIndex(), Err: fs.Code(t.GetErr()),
		Ops: each(t.GetOps(), fromBytes), Blobs: each(t.GetBlobs(), fromBlobInfo), Staged: each(t.GetStaged(), fromNodeID),
		Time: fs.Time(t.GetTime()), OpCount: int(t.GetOpCount())}
}

func toActivity(a fs.Activity) *metapb.Activity {
	return &metapb.Activity{Ops: a.Ops, Errors: a.Errors, BusyNanos: a.BusyNanos, InFlight: a.InFlight,
		ReadBytes: a.ReadBytes, WriteBytes: a.WriteBytes, LostFiles: a.LostFiles, FailedCalls: a.FailedCalls}
}

func fromActivity(a *metapb.Activity) fs.Activity {
	return fs.Activity{Ops: a.GetOps(), Errors: a.GetErrors(), BusyNanos: a.GetBusyNanos(), InFlight: a.GetInFlight(),
		ReadBytes: a.GetReadBytes(), WriteBytes: a.GetWriteBytes(), LostFiles: a.GetLostFiles(),
		FailedCalls: a.GetFailedCalls()}
}

func toRaft(r *fs.RaftStatus) *metapb.RaftReply {
	return &metapb.RaftReply{Cluster: r.Cluster, Node: string(r.Node), State: r.State, Term: r.Term, Leader: string(r.Leader),
		Quorum: r.Quorum, Commit: r.Commit, Applied: r.Applied, First: r.First, Last: r.Last, LastTerm: r.LastTerm,
		Snapshot: r.Snapshot, ContactMillis: r.ContactMillis, Servers: each(r.Servers, toRaftServer),
		LastTime: int64(r.LastTime), Restored: r.Restored}
}

func fromRaft(r *metapb.RaftReply) *fs.RaftStatus {
	return &fs.RaftStatus{Cluster: r.GetCluster(), Node: fs.NodeID(r.GetNode()), State: r.GetState(), Term: r.GetTerm(),
		Leader: fs.NodeID(r.GetLeader()), Quorum: r.GetQuorum(), Commit: r.GetCommit(), Applied: r.GetApplied(),
		First: r.GetFirst(), Last: r.GetLast(), LastTerm: r.GetLastTerm(), Snapshot: r.GetSnapshot(),
		ContactMillis: r.GetContactMillis(), Servers: each(r.GetServers(), fromRaftServer),
		LastTime: fs.Time(r.GetLastTime()), Restored: r.GetRestored()}
}

func toRaftServer(s fs.RaftServer) *metapb.RaftServer {
	return &metapb.RaftServer{Id: string(s.ID), Addr: s.Addr, Voter: s.Voter, Last: s.Last, Applied: s.Applied,
		ContactMillis: s.ContactMillis}
}

func fromRaftServer(s *metapb.RaftServer) fs.RaftServer {
	return fs.RaftServer{ID: fs.NodeID(s.GetId()), Addr: s.GetAddr(), Voter: s.GetVoter(), Last: s.GetLast(),
		Applied: s.GetApplied(), ContactMillis: s.GetContactMillis()}
}

func toExplanation(e *fs.Explanation) *metapb.ExplainReply {
	return &metapb.ExplainReply{Path: []byte(e.Path), Node: string(e.Node), Quorum: e.Quorum, Index: e.Index,
		Attr: toAttr(e.Attr), Target: []byte(e.Target), Extents: each(e.Extents, toExtent), Blobs: each(e.Blobs, toBlobOrigin),
		More: e.More, Nodes: each(e.Nodes, toNodeInfo)}
}

func fromExplanation(e *metapb.ExplainReply) *fs.Explanation {
	return &fs.Explanation{Path: string(e.GetPath()), Node: fs.NodeID(e.GetNode()), Quorum: e.GetQuorum(), Index: e.GetIndex(),
		Attr: fromAttr(e.GetAttr()), Target: string(e.GetTarget()), Extents: each(e.GetExtents(), fromExtent),
		Blobs: each(e.GetBlobs(), fromBlobOrigin), More: e.GetMore(), Nodes: each(e.GetNodes(), fromNodeInfo)}
}

func toBlobOrigin(b fs.BlobOrigin) *metapb.BlobOrigin {
	return &metapb.BlobOrigin{Info: toBlobInfo(b.BlobInfo), Wanted: uint32(b.Wanted), LiveBytes: b.LiveBytes, Tx: toTxID(b.Tx),
		Index: b.Index, Stripe: toBlobID(b.Stripe), SnapshotBytes: b.SnapshotBytes, Class: b.Class, Old: b.Old}
}

func fromBlobOrigin(b *metapb.BlobOrigin) fs.BlobOrigin {
	return fs.BlobOrigin{BlobInfo: fromBlobInfo(b.GetInfo()), Wanted: int(b.GetWanted()), LiveBytes: b.GetLiveBytes(),
		Tx: fromTxID(b.GetTx()), Index: b.GetIndex(), Stripe: fromBlobID(b.GetStripe()), SnapshotBytes: b.GetSnapshotBytes(),
		Class: b.GetClass(), Old: b.GetOld()}
}

func toMetadataReport(r *fs.MetadataReport) *metapb.MetadataReport {
	return &metapb.MetadataReport{Node: string(r.Node), Index: r.Index, Faults: each(r.Faults, toBytes),
		Files: each(r.Files, toBytes), SnapshotFiles: each(r.SnapshotFiles, toBytes), Snapshots: r.Snapshots}
}

func fromMetadataReport(r *metapb.MetadataReport) *fs.MetadataReport {
	return &fs.MetadataReport{Node: fs.NodeID(r.GetNode()), Index: r.GetIndex(), Faults: each(r.GetFaults(), fromBytes),
		Files: each(r.GetFiles(), fromBytes), SnapshotFiles: each(r.GetSnapshotFiles(), fromBytes),
		Snapshots: r.GetSnapshots()}
}

func toBackupStatus(b fs.BackupStatus) *metapb.BackupStatus {
	return &metapb.BackupStatus{Place: []byte(b.Place), Every: int64(b.Every), Complete: b.Complete, Time: int64(b.Time),
		CheckBackups: b.CheckBackups}
}

func fromBackupStatus(b *metapb.BackupStatus) fs.BackupStatus {
	return fs.BackupStatus{Place: string(b.GetPlace()), Every: time.Duration(b.GetEvery()), Complete: b.GetComplete(),
		Time: fs.Time(b.GetTime()), CheckBackups: b.GetCheckBackups()}
}

func toRateLimit(l fs.RateLimit) *metapb.RateLimit {
	return &metapb.RateLimit{Account: []byte(l.Account), Host: []byte(l.Host), Path: []byte(l.Path),
		Bytes: l.Bytes, Calls: l.Calls}
}

func fromRateLimit(l *metapb.RateLimit) fs.RateLimit {
	of := fs.RateLimitOf{Account: string(l.GetAccount()), Host: string(l.GetHost()), Path: string(l.GetPath())}
	return fs.RateLimit{RateLimitOf: of, Bytes: l.GetBytes(), Calls: l.GetCalls()}
}

func toConsumerLoad(l fs.ConsumerLoad) *metapb.ConsumerLoad {
	return &metapb.ConsumerLoad{Uid: l.UID, Program: []byte(l.Program), Account: []byte(l.Account), Session: uint64(l.Session),
		Calls: l.Calls, Read: l.Read, Written: l.Written}
}

func fromConsumerLoad(l *metapb.ConsumerLoad) fs.ConsumerLoad {
	who := fs.Consumer{UID: l.GetUid(), Program: string(l.GetProgram()), Account: string(l.GetAccount())}
	return fs.ConsumerLoad{Consumer: who, Session: fs.SessionID(l.GetSession()), Calls: l.GetCalls(), Read: l.GetRead(),
		Written: l.GetWritten()}
}

func toLoadReport(r *fs.LoadReport) *metapb.LoadReport {
	if r == nil {
		return nil
	}
	return &metapb.LoadReport{Consumers: each(r.Consumers, toConsumerLoad)}
}

func fromLoadReport(r *metapb.LoadReport) *fs.LoadReport {
	if r == nil {
		return nil
	}
	return &fs.LoadReport{Consumers: each(r.GetConsumers(), fromConsumerLoad)}
}

func toRemoval(r *fs.Removal) *metapb.RemovalReply {
	return &metapb.RemovalReply{Node: string(r.Node), Removed: r.Removed, Alive: r.Alive, Voter: r.Voter,
		VotersLeft: uint32(r.VotersLeft), VotersAlive: uint32(r.VotersAlive), Blobs: r.Blobs, Bytes: r.Bytes, Last: r.Last,
		MinReplicas: uint32(r.MinReplicas), MinReplicasNow: uint32(r.MinReplicasNow), Single: r.Single,
		LacksServers: uint32(r.LacksServers), LacksBytes: r.LacksBytes}
}
