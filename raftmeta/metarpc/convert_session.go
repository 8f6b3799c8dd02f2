package metarpc

import (
	"dfs/fs"
	"dfs/raftmeta/metapb"
)

func toMount(m fs.Mount) *metapb.Mount {
	return &metapb.Mount{Host: []byte(m.Host), Pid: int64(m.PID), Path: []byte(m.Path), Version: []byte(m.Version),
		Opened: int64(m.Opened), Subtree: []byte(m.Subtree), ReadOnly: m.ReadOnly, Courteous: m.Courteous}
}

func fromMount(m *metapb.Mount) fs.Mount {
	return fs.Mount{Host: string(m.GetHost()), PID: int(m.GetPid()), Path: string(m.GetPath()), Version: string(m.GetVersion()),
		Opened: fs.Time(m.GetOpened()), Subtree: string(m.GetSubtree()), ReadOnly: m.GetReadOnly(), Courteous: m.GetCourteous()}
}

func toSession(s fs.Session) *metapb.Session {
	return &metapb.Session{Id: uint64(s.ID), Epoch: uint64(s.Epoch), Cluster: s.Cluster, TimeoutMillis: s.TimeoutMillis,
		Replicas: uint32(s.Replicas), MinReplicas: uint32(s.MinReplicas), Root: uint64(s.Root), ReadOnly: s.ReadOnly,
		Claims: s.NeedsFileRef, Squash: toSquash(s.Squash)}
}

func toSquash(s fs.Squash) *metapb.Squash {
	if !s.On() {
		return nil
	}
	return &metapb.Squash{All: s.All, Uid: s.UID, Gid: s.GID}
}

func fromSquash(s *metapb.Squash) fs.Squash {
	return fs.Squash{All: s.GetAll(), UID: s.GetUid(), GID: s.GetGid()}
}

func fromSession(s *metapb.Session) fs.Session {
	return fs.Session{ID: fs.SessionID(s.GetId()), Epoch: fs.Epoch(s.GetEpoch()), Cluster: s.GetCluster(),
		TimeoutMillis: s.GetTimeoutMillis(), Replicas: int(s.GetReplicas()), MinReplicas: int(s.GetMinReplicas()),
		Root: fs.Ino(s.GetRoot()), ReadOnly: s.GetReadOnly(), NeedsFileRef: s.GetClaims(), Squash: fromSquash(s.GetSquash())}
}

func toInoRange(r fs.InoRange) *metapb.InoRange {
	return &metapb.InoRange{From: uint64(r.From), N: uint32(r.N)}
}

func fromInoRange(r *metapb.InoRange) fs.InoRange {
	return fs.InoRange{From: fs.Ino(r.GetFrom()), N: int(r.GetN())}
}

func toBeat(b fs.Keepalive) *metapb.Beat {
	return &metapb.Beat{Seq: b.Seq, Pins: each(b.Pins, toIno), Unpins: each(b.Unpins, toIno),
		Acks: toAcks(b.Releases), Activity: toActivity(b.Activity), Locks: toLockClaim(b.Locks),
		Flushed: b.Flushed, Late: b.Late, Load: toLoadReport(b.Load),
		Barrier: b.Barrier, Tidy: b.Tidy, ChecksLocks: b.ChecksLocks,
		ChecksWriters: b.ChecksWriters, WriterCheck: b.WriterCheck, Writing: each(b.Writing, toIno),
		Version: []byte(b.Version), Pid: int64(b.PID), Courteous: b.Courteous, Sent: sendTimeNow()}
}

func fromBeat(b *metapb.Beat) fs.Keepalive {
	return fs.Keepalive{Seq: b.GetSeq(), Pins: each(b.GetPins(), fromIno), Unpins: each(b.GetUnpins(), fromIno),
		Releases: fromAcks(b.GetAcks()), Activity: fromActivity(b.GetActivity()), Locks: fromLockClaim(b.GetLocks()),
		Flushed: b.GetFlushed(), Late: b.GetLate(), Barrier: b.GetBarrier(), Tidy: b.GetTidy(), ChecksLocks: b.GetChecksLocks(),
		ChecksWriters: b.GetChecksWriters(), WriterCheck: b.GetWriterCheck(), Writing: each(b.GetWriting(), fromIno),
		Version: string(b.GetVersion()), PID: int(b.GetPid()), Courteous: b.GetCourteous(), Load: fromLoadReport(b.GetLoad()),
		Sent: fromSendTime(b.GetSent())}
}

func toNotice(n fs.Event) *metapb.Notice {
	return &metapb.Notice{Ack: n.Ack, Nodes: each(n.Nodes, toNodeInfo), MinReplicas: uint32(n.MinReplicas), Limits: n.Limits,
		Term: n.Term, Recalls: toRecalls(n.Revocations, false), OptionalRecalls: toRecalls(n.Revocations, true),
		Tickets: n.Tickets, Extended: n.Extended, Journal: n.Journal, Compacts: n.Compacts, ManyLeases: n.ManyLeases,
		BatchOps: n.BatchOps, Conflict: n.Conflict,
		LockRecalls: each(n.LockRecalls, toIno), ReservesInodes: n.ReservesInodes, Suspension: n.Suspension,
		Index: n.Index, RateLimits: each(n.RateLimits, toRateLimit),
		Barrier: n.Barrier, Tidy: n.Tidy, Downgrades: n.Downgrades,
		WriterChecks: each(n.WriterChecks, toIno), WriterCheck: n.WriterCheck, ChecksWriters: n.ChecksWriters,
		LockChecks: each(n.LockChecks, toIno), LockCheck: n.LockCheck, LostLocks: each(n.LostLocks, toIno)}
}

func fromNotice(n *metapb.Notice) fs.Event {
	return fs.Event{Ack: n.GetAck(), Nodes: each(n.GetNodes(), fromNodeInfo), MinReplicas: int(n.GetMinReplicas()),
		Limits: n.GetLimits(), Term: n.GetTerm(), Revocations: fromRecalls(n), Tickets: n.GetTickets(),
		Extended: n.GetExtended(), Journal: n.GetJournal(), Compacts: n.GetCompacts(), ManyLeases: n.GetManyLeases(),
		BatchOps: n.GetBatchOps(), Conflict: n.GetConflict(),
		LockRecalls: each(n.GetLockRecalls(), fromIno), LostLocks: each(n.GetLostLocks(), fromIno),
		Suspension: n.GetSuspension(), Downgrades: n.GetDowngrades(), Barrier: n.GetBarrier(), Tidy: n.GetTidy(),
		ReservesInodes: n.GetReservesInodes(), LockChecks: each(n.GetLockChecks(), fromIno), LockCheck: n.GetLockCheck(),
		WriterChecks: each(n.GetWriterChecks(), fromIno), WriterCheck: n.GetWriterCheck(), ChecksWriters: n.GetChecksWriters(),
		Index: n.GetIndex(), RateLimits: each(n.GetRateLimits(), fromRateLimit)}
}

func toBase(b fs.Base) *metapb.Base {
	return &metapb.Base{Ino: uint64(b.Ino), Mode: uint32(b.Mode), Version: b.Version, IsNew: b.IsNew,
		Names: each(b.Names, func(name string) []byte { return []byte(name) }), Rules: b.Rules}
}

func fromBase(b *metapb.Base) fs.Base {
	return fs.Base{Ino: fs.Ino(b.GetIno()), Mode: fs.LeaseMode(min(b.GetMode(), uint32(fs.LeaseExclusive))),
		Version: b.GetVersion(), IsNew: b.GetIsNew(),
		Names: each(b.GetNames(), func(name []byte) string { return string(name) }), Rules: b.GetRules()}
}
