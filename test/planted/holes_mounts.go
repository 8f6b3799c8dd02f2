package main

// mountFaults try the simulation's checks of locks, the trash, removed files that are open, slow mounts and
// the end of leases. Those with a scripted test were in the product.
var mountFaults = []fault{
	{"locks: a new leader learns of one range of each owner", fixedSeeds, []edit{
		{"fs/vfs/locktable/table.go", "list = append(list, o.lock(r))", "list = []fs.Lock{o.lock(r)}"},
	}},
	{"locks: an unlock in the middle of a range releases its end", fixedSeeds, []edit{
		{"fs/lock/ranges.go", "if x.End > end {", "if x.End > end && x.Start >= start {"},
	}},
	{"locks: a write lock merges with the read lock before it", fixedSeeds, []edit{
		{"fs/lock/ranges.go", "out[n-1].Type == x.Type && ", ""},
	}},
	{"locks: the mount forgets locks that the leader still has", test{"./fs/vfs/locktable", "TestReclaim_ReportsTheLeast"}, []edit{
		{"fs/vfs/locktable/table.go", "o.held.Lowered(l.Start, l.End)\n\t\tt.setHeld(o, lowered)", "o.held.Lowered(l.Start, l.End)\n\t\tt.setHeld(o, lowered[:0])"},
	}},
	{"locks: a test overlooks the lock of a suspended session", storedPlan("lock-test-beside-a-suspended-holder"), []edit{
		{"raftmeta/leader/locks.go", "!isRequest(c) { // a test may", "!isRequest(c) || c.Action == fs.LockTest { // a test may"},
	}},
	{"locks: a new leader ignores the note of a silent session", inVFS("TestLock_OutlivesASilence"), []edit{
		{"raftmeta/leader/lockgrace.go", "e.lockNotes.applied&command.LockSlotOf(c.Lock.Ino) != 0", "false"},
	}},
	{"locks: they lapse with the leases", inVFS("TestLock_OutlivesASilence"), []edit{
		{"raftmeta/leader/arbiter.go", "case !t.locks.keepsLocks(e):", "default:"},
	}},
	{"fsync of a file that is open for reading flushes no other mount", inVFS("TestFsync_OfAnotherMounts"), []edit{
		{"fs/vfs/fsync.go", "if alone {", "if alone || !h.writable() {"},
	}},
	{"locks: a waiting request is not recorded for a suspended session",
		test{"./raftmeta/memleader", "TestSuspendedSession_KeepsItsLock"}, []edit{
			{"raftmeta/leader/locks.go", "!isRequest(c) { // a test may", "!isRequest(c) || c.Action == fs.LockWait { // a test may"},
		}},
	{"the leader does not repeat a read that a flush has overtaken", test{"./raftmeta/memleader", "TestRead_ThatAFlush"}, []edit{
		{"raftmeta/leader/reads.go", "there && r.overtaken(q.Ino)", "false"},
	}},
	{"locks: a downgrade wakes no reader", fixedSeeds, []edit{
		{"fs/lock/call.go", "t.editRanges(h, e)\n\tt.serve(l.Ino)", "t.editRanges(h, e)"},
	}},
	{"locks: a request for a read lock downgrades at once", inVFS("TestLock_WithoutAnAnswerOverAHeldRange"), []edit{
		{"fs/vfs/locks/lock.go", "fs.LockRange && m.client.Nodes.Downgrades()", "fs.LockRange && false"},
	}},
	{"locks: a mount relies on a lock that has left its subtree", storedPlan("locked-file-leaves-the-subtree"), []edit{
		{"fs/vfs/client/keepalive.go", "c.cfg.Locks.LoseFile(ino)", ""},
	}},
	{"locks: one is granted under a pin that a new stream ends", storedPlan("lock-under-a-pin-of-the-old-stream"), []edit{
		{"raftmeta/leader/locks.go", "pinned && generation < e.generation && !releases", "generation < e.generation && false"},
	}},
	{"a mount loses its session while the leader frees a quota for it", inVFS("TestCallThatWaitsForAQuota"), []edit{
		{"raftmeta/leader/commit.go", "defer l.sessions.extendUntil(tx.ID.Session)()", ""},
	}},
	{"a mount loses its session while it waits for a reservation", inVFS("TestWriteThatWaitsForAReservation"), []edit{
		{"raftmeta/leader/reservations.go", "l.sessions.extendOnce(s.ID)", ""},
	}},
	{"locks: an unlock hides that the lock was lost", inVFS("TestUnlock_OfAMountThatIsAway"), []edit{
		{"fs/vfs/locks/unlock.go", "if m.cfg.Cache.Valid() || !m.table.Holds(o, l.Start, l.End) {", "if true {"},
	}},
	{"locks: a session resumes although another has had its lock", fixedSeeds, []edit{
		{"raftmeta/state/view_suspension.go", "s.LockedByOthers.MayHave); i >= 0", "s.LockedByOthers.MayHave); false"},
	}},
	{"trash: a file expires a tick early", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/trash.go", "record.TrashTick + keep", "keep"},
	}},
	{"trash: younger files expire with the oldest", fixedSeeds, []edit{
		{"raftmeta/leader/internal/trash/keeper.go", " && names[n].Due <= t.Clock", ""},
	}},
	{"trash: an emptying takes the files of other directories", fixedSeeds, []edit{
		{"raftmeta/state/view_emptying.go", "reachable && !below", "reachable && !below && false"},
	}},
	{"trash: an owner's emptying takes the files of others", fixedSeeds, []edit{
		{"raftmeta/state/view_emptying.go", "covered && request.Share != 0", "false"},
	}},
	{"trash: a personal setting covers the files of others", fixedSeeds, []edit{
		{"raftmeta/state/internal/record/trashtimes.go", "s.Covers(owner)", "true"},
	}},
	{"trash: a purge takes a file's data from the snapshots", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/trash.go", "onlyUpTo(i.Ino, k.Era)", "onlyUpTo(i.Ino, 0)"},
	}},
	{"orphans: a new leader deletes what a suspended session has open", fixedSeeds, []edit{
		{"raftmeta/leader/pins.go", "(known || !p.isOldOrphan(ino))", "(known || true)"},
	}},
	{"orphans: the leader deletes a file that one mount has open", fixedSeeds, []edit{
		{"raftmeta/leader/pins.go", "if p.counts[ino] == 0 && (", "if p.counts[ino] <= 1 && ("},
	}},
	{"slow mount: a write does not wait for the space of a deleted file", fixedSeeds, []edit{
		{"raftmeta/leader/tidy.go", "return waitFor(want, 3*l.cfg.Reap), nil, err",
			"return fs.Reservation{Full: true}, nil, err"},
	}},
	{"slow mount: its reservation ends while it is silent", fixedSeeds, []edit{
		{"raftmeta/reservations/reservations.go", "now.Sub(g.until) > silentLife", "now.After(g.until)"},
	}},
	{"slow mount: a keepalive that has waited in the network ends its reservation", fixedSeeds, []edit{
		{"raftmeta/leader/stream.go", "heard-e.heard > keepaliveGapMax", "false"},
	}},
	{"slow mount: others stop waiting for its reservation when it is back", test{"./fs/vfs/writeback", "TestWaitForSpace_"}, []edit{
		{"fs/vfs/writeback/reserve.go", "t.until = soon", "t.until = t.began.Add(limit)"},
	}},
	{"quota: a deleted file counts while its closed handle is being unlocked", inVFS("TestQuota_DeletedFileMakesRoom"), []edit{
		{"fs/vfs/client/keepalive.go", "c.awaitClosedFiles(ctx)", ""},
	}},
	{"leases: a release that may be lost prolongs the other leases", test{"./fs/vfs/cache", "TestRelease_ProlongsNoLease"}, []edit{
		{"fs/vfs/cache/table.go", "until = min(until, r.until)", "_ = r"},
	}},
	{"subtree: each move of a directory walks a loop of 16 million steps", test{"./raftmeta/state/internal/posix", "TestSearchForALoop_"}, []edit{
		{"raftmeta/state/internal/posix/rename.go", "if at.Parent == at.Ino {", "if false {"},
	}},
	{"leases: the time of a revocation runs before it is sent", test{"./raftmeta/leases", "TestRecall_IsNotOverdueBefore"}, []edit{
		{"raftmeta/leases/revoke.go", "one.push(recalls)\n\tnow := m.clock.Now()", "now := m.clock.Now()\none.push(recalls)"},
	}},
}
