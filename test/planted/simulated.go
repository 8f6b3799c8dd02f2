package main

// pastFaults are faults that were mended, and that a short search of the simulation finds; see -search.
var pastFaults = []fault{
	{"a vote counts although its disk was replaced", test{"./raftmeta/state", "TestVote_CountsOnly"}, []edit{
		{"raftmeta/state/internal/machine/votes.go", "stagedAfter < n.VoidedAt", "false"},
	}},
	{"disks that stall count as full", test{"./blob/disks", "TestDiskThatHangsOr"}, []edit{
		{"blob/disks/disk.go", `does not reply: %w", m.path, fs.ErrUnavailable`, `does not reply: %w", m.path, fs.ErrNoSpace`},
	}},
	{"a copy is dropped although only the start of the others was read", test{"./blob/replica", "TestOnlySoundCopy"}, []edit{
		{"blob/verify.go", "info, 0, info.Length)\n\tif err != nil {\n\t\treturn Backoff{}, err\n\t}\n\t_, err = r.Verify(info, 0, info.Length)",
			"info, 0, 1)\nif err != nil {\nreturn Backoff{}, err\n}"},
	}},
	{"an unlisted copy is dropped although its blob lacks copies", test{"./blob/replica", "TestJudge_KeepsAnUnlisted"}, []edit{
		{"blob/catalog/action.go", "!listed && r.UnderReplicated", "false"},
	}},
	{"mounts buffer changes between their flush and the snapshot", test{"./raftmeta/leases", "TestPause_"}, []edit{
		{"raftmeta/leases/read.go", "s.drains+m.pauses == 0", "s.drains == 0"},
	}},
	{"a session ends while its flush waits for storage nodes", inVFS("TestFlushThatWaitsForStorageNodes"), []edit{
		{"fs/vfs/writeback/release.go", "len(w.stages) > 0", "false"},
	}},
	{"a rename is committed although the file's data was refused", inVFS("TestLostWrite_"), []edit{
		{"fs/vfs/writeback/commit.go", "fl.failPart(p, err)\n\tc.dropNamesOfLostData(fl)", "fl.failPart(p, err)"},
	}},
	{"operations are committed although they rely on a dropped one", inVFS("TestLostWrite_"), []edit{
		{"fs/vfs/journal/drop.go",
			"linked[b.losers[op]] || containsAny(created, e.Changes) || containsAny(names, e.Names)", "containsAny(created, e.Changes)"},
	}},
	{"a file that has lost data is renamed without an error", inVFS("TestLostWrite_"), []edit{
		{"fs/vfs/writeback/naming.go", "lost := w.losses.ForRename(ino); lost != nil", "lost := error(nil); lost != nil"},
	}},
	{"the cache follows transactions in the order of their replies", inVFS("TestLateReply_"), []edit{
		{"fs/vfs/cache/commit.go", "ok && a.Version != old.Version+1", "ok && old.Ino == 0"},
	}},
	{"a reply of the leader undoes the journal's changes", inVFS("TestLateReply_|TestDecision_"), []edit{
		{"fs/vfs/cache/decision.go", "if len(t.deciding.on) == 0 {", "if a, _ := t.records.Attr(ino); !a.IsDir() {"},
		{"fs/vfs/writeback/inode.go", "n.w.cache.CachedOrJournaled(n.ino); ok {\n\t\tn.setAttr(cached)",
			"n.w.cache.CachedOrJournaled(n.ino); ok && cached.Version >= a.Version {\n\t\tn.keepIfNewest(cached)"},
	}},
	{"a late reply leaves wrong names in the cache", inVFS("TestLateReply_"), []edit{
		{"fs/vfs/cache/commit.go", "if !c.isStateBefore(op, r) {", "if false {"},
		{"fs/vfs/cache/commit.go", "if why != fs.CodeExist &&", "if true || why != fs.CodeExist &&"},
		{"fs/vfs/cache/reply.go", "call.Uncommitted = ino", ""},
		{"fs/vfs/client/transact.go", "c.invalidateCommitted(tx.Ops, result)", "c.cache.InvalidateChanged(tx.Ops)"},
		{"fs/vfs/client/transact.go", "c.invalidateCommitted(tx.ops, result)", ""},
	}},
	{"the journal changes a file without a name", inVFS("TestUnnamedFile_"), []edit{
		{"fs/vfs/cache/apply.go", "slices.ContainsFunc(inos, c.isUnnamed)", "false"},
	}},
	{"the next session begins before the unsynced files are saved", inVFS("TestFencedSession_Saves"), []edit{
		{"fs/vfs/client/session.go", "c.turnover.Lock()\n\t\ts := c.Session()\n\t\tc.turnover.Unlock()",
			"if c.turnover.TryLock() {\nc.turnover.Unlock()\n} else {\nc.hooks.AwaitLosses = nil\n}\ns := c.Session()"},
		{"fs/vfs/writeback/unsynced.go", "if !c.hasData() {", "if n.gone {\nu.HasGaps = false\nreturn u\n}\nif !c.hasData() {"},
	}},
	{"an extent stays in the cache when its layout is forgotten", test{"./raftmeta/state", "TestPartial_Forgets"}, []edit{
		{"raftmeta/state/partial_apply.go", "p.files[i.Ino] = &fileMap{}", ""},
	}},
	{"a suspended session resumes although its files have changed", inVFS("TestResume_FailsIf"), []edit{
		{"raftmeta/state/view_suspension.go", "i.ChangedAfter < s.Suspension", "i.ChangedAfter <= s.Suspension"},
	}},
	{"a suspended session resumes although others have taken one of its names", inVFS("TestLock_OutlivesASilenceInWhich"), []edit{
		{"raftmeta/state/view_suspension.go", "range b.Names {", "range b.Names[:0] {"},
	}},
	{"close does not wait with close_sync", inVFS("TestCloseSync_"), []edit{
		{"fs/vfs/fsync.go", "case h.f.cfg.CloseSync, ", "case "},
	}},
	{"files with different policies share a blob", inVFS("TestFilesWithDifferentPolicies"), []edit{
		{"fs/vfs/writeback/sharing.go", "tree: n.tree, ", ""},
	}},
	{"data that overflows a small batch overtakes its file's creation", inVFS("TestBulkJob_DataThatOverflows"), []edit{
		{"fs/vfs/writeback/pack.go", "if pending != nil && !slices.Contains(fl.after, pending) {",
			"if pending != nil && !(small && f.isBatch(pending.ops)) && !slices.Contains(fl.after, pending) {"},
	}},
}
