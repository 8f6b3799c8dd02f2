package main

func inVFS(run string) test { return test{"./fs/vfs", run} }

// rareFaults were found by long searches of the simulation. Each has a scripted test or a stored plan.
var rareFaults = []fault{
	{"a new session and a new leader wait for each other", inVFS("TestNextSession_OpensAlthough"), []edit{
		{"fs/vfs/client/prepare.go", "s.Timeout()/4 //", "s.Timeout()*100 //"},
	}},
	{"a read without a lease sees half of a later flush", test{"./raftmeta/leases", "TestLateRead_IsOvertaken"}, []edit{
		{"fs/lease/queue.go", "own.changed = true", ""},
	}},
	{"mapped stores do not wait for the exclusive holder", test{"./raftmeta/leases", "TestStray_WaitsFor"}, []edit{
		{"fs/lease/queue.go", "!r.isChange() || t.mayBeExclusiveElsewhere(i, r)", "!r.isChange()"},
	}},
	{"the result of an access time shows half of a flush", inVFS("TestAtime_BringsNo"), []edit{
		{"fs/vfs/atimes.go", "u.writer.ObserveAtime(r.Attr)", "u.view(r.Attr, u.atimes.View())"},
	}},
	{"a moved file keeps its old directory in the cache", inVFS("TestDecision_Covers"), []edit{
		{"fs/vfs/cache/commit.go", "c.records.Has(ino) && c.pending[ino] == nil", "false"},
	}},
	{"the reply to a flush sets the ctime of the journal back", inVFS("TestCtime_IsNotSetBack"), []edit{
		{"fs/vfs/cache/commit.go", "max(old.Ctime, a.Ctime)", "a.Ctime"},
	}},
	{"a rename that does nothing hides the ctime of a flush", inVFS("TestCtime_OfAFlushOutlasts"), []edit{
		{"fs/vfs/cache/commit.go", "max(old.Ctime, a.Ctime)", "old.Ctime"},
	}},
	{"a lapsed lease lets an older batch undo a chmod", inVFS("TestChmod_OutlastsAnOlderBatch"), []edit{
		{"fs/vfs/writeback/inode.go", "n.w.cache.CachedOrJournaled(n.ino)", "n.w.cache.Cached(n.ino)"},
	}},
	{"the late reply to a create undoes a chmod", inVFS("TestDecision_Covers"), []edit{
		{"fs/vfs/cache/decision.go", "e.Creates != 0", "false"},
	}},
	{"a directory shows an attribute that a call has found removed", inVFS("TestLateReply_DoesNotLeaveADirectory"), []edit{
		{"fs/vfs/cache/decision.go", "return t.awaitsDecision(ino) &&",
			"a, _ := t.records.Attr(ino); return !a.IsDir() && t.awaitsDecision(ino) &&"},
	}},
	{"a removal is taken to hit the file that its name means in the cache", inVFS("TestDecision_Covers"), []edit{
		{"fs/vfs/cache/decision.go", "if !e.NewNames {",
			"if _, known := c.records.Name(n.Dir, n.Name); !e.NewNames && (!known || !c.isExclusive(n.Dir)) {"},
	}},
	{"a file that was made during an Attach is committed before its end", inVFS("TestCreate_DuringAnAttach"), []edit{
		{"fs/vfs/cache/keepalives.go", "if unlisted == nil {", "if true {"},
	}},
	{"a lookup at the leader misses the journal", inVFS("TestLookupAtTheLeader"), []edit{
		{"fs/vfs/cache/reply.go", "!ok || cached && ino == 0", "!ok || cached && false"},
	}},
	{"the late reply to a pin counts for a later open", inVFS("TestRemoval_HoldsThePin"), []edit{
		{"fs/vfs/client/pins.go", "c.Pins.Hold(short, a.Ino)", "short.Err()"},
		{"fs/vfs/client/pins.go", "defer c.Pins.Release(a.Ino)", ""},
	}},
	{"a removal fails because its name has meant a deleted file", inVFS("TestRemoval_GoesOn"), []edit{
		{"fs/vfs/client/pins.go", "errors.Is(err, fs.ErrNotExist)", "false"},
	}},
	{"a move of data ignores unflushed writes", inVFS("TestMoveRange_IsRefusedAfter"), []edit{
		{"fs/vfs/move.go", "err := n.DrainWhole(ctx)", "err := error(nil)"},
	}},
	{"a descriptor misses a loss before create returns", inVFS("TestCreate_ReportsALoss"), []edit{
		{"fs/vfs/create.go", "f.cache.Opened(a)", "errs = n.NewCursor(); f.cache.Opened(a)"},
	}},
	{"a file loses its data before its create returns", inVFS("TestCreate_KeepsTheData"), []edit{
		{"fs/vfs/create.go", "n.Open(isWritable(flags))", ""},
		{"fs/vfs/create.go", "defer n.Close(isWritable(flags))", ""},
		{"fs/vfs/writeback/orphans.go", "n.w.client.Pins.Users(n.ino) == 1", "true"},
	}},
	{"a write keeps waiting after a flush that has freed no memory",
		test{"./fs/vfs/dirty", "TestBudget_WakesWriters"}, []edit{
			{"fs/vfs/dirty/budget.go", "b.used -= n", "if b.used -= n; n == 0 { return }"},
		}},
	{"the last close drops the data that a gateway reads", inVFS("TestReader_KeepsATemporary"), []edit{
		{"fs/vfs/filereader.go", "n.MarkKnown()", ""},
		{"fs/vfs/writeback/orphans.go", "n.w.client.Pins.Users(n.ino) == 1", "true"},
	}},
	{"a listing fails because a file has left the subtree", inVFS("TestList_LeavesOutAFile"), []edit{
		{"fs/vfs/dir.go", "errors.Is(err, fs.ErrAccess)", "false"},
	}},
	{"the kernel keeps a file whose creation was refused", inVFS("TestRefusedCreate_LeavesTheKernel"), []edit{
		{"fs/vfs/writeback/naming.go", "c.cache.DropFromKernel(inos)", ""},
	}},
	{"a gateway reads a file whose data was dropped", inVFS("TestReader_RefusesAFile"), []edit{
		{"fs/vfs/filereader.go", "n.CheckWhole(), ", ""},
	}},
	{"two mounts wait for each other's source", inVFS("TestReplace_OfEachOthers"), []edit{
		{"fs/vfs/replace.go", "Acquire(ctx, g.Ino, h.Ino())", "Acquire(ctx, g.Ino)"},
	}},
	{"a pin is reported while its unpin is in flight", test{"./fs/vfs/session", "TestPins_"}, []edit{
		{"fs/vfs/session/pins.go", "case p.isUnpinning(e):", "case false:"},
	}},
	{"a rename that does nothing sets the ctime back", inVFS("TestCtime_IsNotSetBack"), []edit{
		{"fs/vfs/writeback/changes.go", "s.Time = max(s.Time, a.Ctime)", ""},
	}},
	{"a late reply undoes a truncation that the journal has committed", inVFS("TestLateReply_DoesNotUndoACommitted"), []edit{
		{"fs/vfs/writeback/commit.go", "c.inodes.Observe(r.Attr)", ""},
	}},
	{"the chmod of a file that does not exist is sent again", inVFS("TestChmod_OfAFileThatIsGone"), []edit{
		{"fs/vfs/writeback/commit.go", " || errors.Is(err, fs.ErrStale)", ""},
	}},
	{"a synchronous append leaves a hole if its flush loses the end", inVFS("TestAppend_WithoutAReservation"), []edit{
		{"fs/vfs/writeback/direct.go", "wr.appends && off > n.Attr().Size", "false"},
	}},
	{"the ctime of an unlink is committed after a later fallocate", inVFS("TestFallocate_LeavesNoOlder"), []edit{
		{"fs/vfs/writeback/flush.go", "if earlier != nil && lost != nil ||", "if earlier != nil || lost == nil ||"},
	}},
	{"a rename moves a file that has lost data during the call", inVFS("TestRename_ChecksForLostData"), []edit{
		{"fs/vfs/writeback/naming.go", "lost == nil && w.AnyIncomplete()", "false"},
	}},
	{"a lease that only waits for the kernel counts as one with work", inVFS("TestResume_WaitsForALease"), []edit{
		{"fs/vfs/writeback/resume.go", " && !w.cache.IsClosed(ino)", ""},
	}},
	{"flushes lose their order when one between them fails", inVFS("TestFlushes_StayInOrder"), []edit{
		{"fs/vfs/writeback/run.go", "_ = fl.awaitEarlier(f.life) // also", "// also"},
	}},
	{"a pending chown undoes an ACL", inVFS("TestACLOfAFileWithUnflushedData"), []edit{
		{"fs/vfs/writeback/setattr.go", "p != nil && p.Set&^times != 0", "p != nil && false"},
	}},
	{"the reply to a flush undoes an ACL", inVFS("TestACLOfAFileWhoseDataIsBeingFlushed"), []edit{
		{"fs/vfs/writeback/setattr.go", "inFlight > 0 {", "inFlight < 0 {"},
		{"fs/vfs/writeback/setattr.go", "len(n.inFlight) > 0 || len(ops) > 1", "len(ops) > 1"},
	}},
	{"the flush of older data sets the ctime of the journal back", inVFS("TestCtime_OfTheJournal"), []edit{
		{"fs/vfs/writeback/setattr.go", "a.Ino == n.ino && !n.gone && n.unflushed()", "false"},
	}},
	{"a truncation by root clears a later setuid bit", inVFS("TestTruncation_ByRootKeeps"), []edit{
		{"fs/vfs/writeback/setattr.go", "if s.KillPriv {", "if op.KillPriv {"},
	}},
	{"a change in memory returns an old link count", inVFS("TestLateReply_ToARemoval"), []edit{
		{"fs/vfs/writeback/setattr.go", "!cached && held &&", "!cached && false &&"},
	}},
	{"a call gets ENOSPC for a refusal before it began", inVFS("TestFsync_GetsAnotherAttempt"), []edit{
		{"fs/vfs/writeback/nospace.go", "full := c.judgeRefusal(ctx)",
			"full := c.judgeRefusal(ctx); sentAt = time.Now()"},
	}},
	{"an append leaves a hole if the end is lost while it waits", inVFS("TestAppend_LeavesNoHole"), []edit{
		{"fs/vfs/writeback/write.go", "wr.appends && off > n.mergedAttr().Size", "false"},
	}},
	{"a file that was linked while the reaper had it cannot be opened",
		test{"./raftmeta", "TestPin_OfAFileThatWasLinked"}, []edit{
			{"raftmeta/leader/reap.go", "err == nil && a.Nlink > 0", "err == nil && a.Nlink > 0 && false"},
		}},
	{"the journal links a file that has names in two quota trees", inVFS("TestLink_WorksOnce"), []edit{
		{"raftmeta/leader/reservations.go", "counting || p.elsewhere", "counting"},
	}},
	{"writes take reserved bytes while a quota is being set", inVFS("TestReservation_DuringAScan"), []edit{
		{"raftmeta/leader/reservations.go", "want.Inodes = 0", "want = fs.Usage{}"},
	}},
	{"a late copy of a create takes the lease on its file", test{"./raftmeta/leases", "TestLateCopyOfACreate"}, []edit{
		{"raftmeta/leases/transaction.go", "held == fs.LeaseNone", "held >= fs.LeaseNone"},
	}},
	{"a quota refuses acknowledged work", test{"./raftmeta/state", "TestQuota_AcknowledgedChanges"}, []edit{
		{"raftmeta/state/internal/machine/apply.go", "= m.Acknowledged", "= false"},
	}},
	{"a file cannot be linked after its names in other quota trees are gone", inVFS("TestLink_WorksOnce"), []edit{
		{"raftmeta/state/internal/machine/quota_trees.go", "c.n.Level >= record.LevelOverdraft", "false"},
	}},
	{"the model forgets that a lost link has changed its file", test{"./test/sim/internal/model", "TestLostLink_"}, []edit{
		{"test/sim/internal/model/names.go", " || e.linked != 0 && besideHidden(e.linked)", ""},
	}},
	{"parity does not learn of a node that has become free", test{"./raftmeta/state", "TestStripe_OffersTheNode"}, []edit{
		{"raftmeta/state/internal/machine/stripeclasses.go", "len(b.wasOn) == 1", "len(b.wasOn) < 0"},
	}},
	{"a copy that is intact again stays on its disk", test{"./blob/replica/internal/reconcile", "TestCopyThatIsIntactAgain"}, []edit{
		{"blob/replica/internal/reconcile/heal.go", "defer in.settler.compressor.backlog.add(anyTime, id)", ""},
	}},
	{"a mount keeps the quota tree of a file without its lease", storedPlan("write-after-a-move-under-a-quota"), []edit{
		{"fs/vfs/writeback/writer.go", "Released: w.space.table.ForgetTree", "Released: nil"},
	}},
	{"an unlock trusts an old reply that a file is open only here", storedPlan("unlock-beside-an-unreported-open"), []edit{
		{"fs/vfs/locks/share.go", "(openElsewhere || !m.cfg.Cache.IsOpenOnlyHere(ino))", "openElsewhere"},
	}},
	{"a file counts as open only here after a release of its lease", inVFS("TestMapping_IsWrittenBackAfterAnOpenElsewhere"), []edit{
		{"fs/vfs/cache/release.go", "e.isOpenOnlyHere = false", ""},
	}},
	{"the journal takes a creation that pins its file", storedPlan("pin-after-its-unpin"), []edit{
		{"fs/vfs/cache/apply.go", "return op.Pin", "return false"},
	}},
	{"a write keeps capabilities that were set just before it", storedPlan("write-after-setcap"), []edit{
		{"fs/vfs/cache/apply.go", "return op.Name == fs.CapabilityXattr || ", "return "},
	}},
	{"attributes overtake earlier data of a sync", storedPlan("attributes-behind-two-jobs"), []edit{
		{"fs/vfs/writeback/pack.go", "p.into = nil //", "//"},
	}},
	{"mapped pages are lost when their wait for memory times out", storedPlan("mapped-pages-wait-for-memory"), []edit{
		{"fs/vfs/writeback/write.go", "err != errFull && wr.session == nil", "false"},
	}},
	{"a link in the journal crosses the edge of a scan", storedPlan("link-during-the-scan-of-the-root"), []edit{
		{"raftmeta/state/view_quotas.go", "&a); err != nil || a.Walking != 0 || a.Waiting > 0", "&a); err != nil"},
	}},
	{"a suspended session ends because its mount lacks a Version", test{"./raftmeta/memleader", "TestSuspendedSession_Ends"}, []edit{
		{"raftmeta/state/view_suspension.go", "s.Suspension == 0", "true"},
	}},
	{"at an old level, a session resumes with changed files", test{"./raftmeta/memleader", "TestSuspendedSession_Ends"}, []edit{
		{"raftmeta/state/view_suspension.go", "now.Version == max(", "now.Version >= max("},
	}},
	{"each attempt of a clone flushes the mounts anew", test{"./raftmeta/memleader", "TestFlushOfMounts_"}, []edit{
		{"raftmeta/leader/internal/flushes/flushes.go", "ctx.Err() != nil) }", "false) }"},
	}},
	{"a quota refuses a call although another mount has made room", test{"./fs/vfs", "TestQuota_RoomThat"}, []edit{
		{"raftmeta/leader/commit.go", "l.freeQuotas(ctx)", ""},
	}},
	{"a pending ctime overtakes a change that the leader decides", storedPlan("ctime-left-behind-by-a-flush"), []edit{
		{"fs/vfs/writeback/setattr.go", "n.Attr().Ctime > ctime", "ctime > 0"},
	}},
	{"the ctime in a late reply overtakes a later change", inVFS("TestRenameAside_KeepsItsCtimeIfTheReply"), []edit{
		{"fs/vfs/writeback/setattr.go", "max(n.Attr().Ctime, fs.TimeOf(n.w.cfg.Now()))", "n.Attr().Ctime"},
	}},
	{"beside a slow mount, a deleted file makes chown fail", inVFS("TestQuota_ChownWaitsForTheRoom"), []edit{
		{"raftmeta/leader/tidy.go", "len(later) > 0 && retry", "false && retry"},
	}},
	{"at an old level, mounts accept work close to a quota's limit", test{"./fs/vfs", "TestQuota_WithoutTheMargin"}, []edit{
		{"raftmeta/leader/reservations.go", "if l.lacksMargin(list)", "if false"},
	}},
	{"writers resume before the snapshot if its caller gives up", storedPlan("snapshot-of-a-caller-that-gives-up"), []edit{
		{"raftmeta/leader/snapshots.go", "context.WithoutCancel(ctx)", "ctx"},
	}},
	{"the model takes resumed work for durable", storedPlan("two-mounts-resume-and-then-lose-their-work"), []edit{
		{"test/sim/internal/world/suspension.go", "m.unseen[b.Ino] = s.since", ""},
	}},
	{"older data sets back the ctime of a file that is moved aside", inVFS("TestRenameAside_KeepsItsCtime"), []edit{
		{"fs/vfs/writeback/setattr.go", "slices.ContainsFunc(ops[i+1:], isRename)", "i < 0"},
	}},
	{"stat misses an atime that is sent meanwhile", inVFS("TestGetattr_ShowsAnAtime"), []edit{
		{"fs/vfs/atime/reads.go", "show(v.reads, a)", ""},
	}},
	{"a lock call that a later one has overtaken gets a delegation", test{"./fs/lock", "TestLateKeepalive_Keeps"}, []edit{
		{"fs/lock/delegation.go", "if c.Seq < t.session(s).top {", "if false {"},
	}},
	{"a lease is released while a page waits for memory", inVFS("TestPageThatWaitsForMemory"), []edit{
		{"fs/vfs/writeback/mappings.go", "\t\tn.awaitStores()\n", ""},
	}},
	{"a squashed mount is refused by rights that another mount has changed",
		inVFS("TestSquashedMount_SeesAtOnce"), []edit{
			{"raftmeta/leader/reach.go", "if len(closed) == 0 {", "if true {"},
		}},
	{"a clone sees the changes of its own command in a snapshot", test{"./raftmeta/state", "TestCloneFromASnapshot_Ignores"}, []edit{
		{"raftmeta/state/internal/machine/stage.go", "s == fs.Trash || c.n.Level < record.LevelSteadySnapshots", "true"},
	}},
	{"a request to empty the trash is taken for an equal one", test{"./raftmeta/leader/internal/trash", "HasMovedIn"}, []edit{
		{"raftmeta/state/internal/machine/trash.go", "c.n.Level >= record.LevelEmptyings", "false"},
	}},
	{"balancing by zone moves blobs between zones", test{"./blob/replica/internal/repair", "TestBalancing_ByZone"}, []edit{
		{"blob/replica/internal/repair/balance.go", "from.group == to.group && ", ""},
	}},
	{"a tree's removal is refused before other mounts have committed",
		test{"./raftmeta/leader/internal/trash", "TestGate_RefusesOnlyAfter"}, []edit{
			{"raftmeta/leader/internal/trash/gate.go", "!slices.Equal(relied, *settled)", "false"},
		}},
	{"a copy that only old metadata lists counts as healed", test{"./blob/replica", "TestCopyThatHasMovedAway"}, []edit{
		{"blob/replica/internal/reconcile/current.go", "at.Index >= committed", "at.Index > 0"},
	}},
	{"a file that has moved shares blobs with its old directory", inVFS("TestOpenFileThatHasMoved"), []edit{
		{"fs/vfs/writeback/do.go", "w.forgetTreesOfMoved(ops, results)", ""},
	}},
	{"files of unknown policy share a blob", inVFS("TestFilesOfUnknownPolicy"), []edit{
		{"fs/vfs/writeback/sharing.go", "return n.ino", "return 0"},
	}},
	{"renamed files with different policies share a blob", inVFS("TestFilesWithDifferentPolicies"), []edit{
		{"fs/vfs/writeback/naming.go", "q.open.storage != storage", "q.open.storage.class != storage.class"},
	}},
	{"a small fsync waits for an earlier blob of another file", inVFS("TestSmallSync_DoesNotWaitForTheBlob"), []edit{
		{"fs/vfs/writeback/sharing.go", "s.previous = n.inFlight[last].flush", ""},
	}},
	{"a background flush gives a waiting fsync a blob", inVFS("TestSmallSync_NeedsNoStorageNodeIf"), []edit{
		{"fs/vfs/writeback/sharing.go", "p.sync || n.fsyncs.Load() > 0", "p.sync"},
	}},
	{"the checks demand a blob whose only sound copy is unplugged", storedPlan("only-sound-copy-is-unplugged"), []edit{
		{"test/sim/internal/world/excuses.go", "c.needsStrandedCopy(k)", "false"},
	}},
	{"small fsyncs get a blob if their group is large", storedPlan("small-fsyncs-in-a-large-group"), []edit{
		{"fs/vfs/writeback/build.go", "fl.storage.inline ||", "fl.storage.inline && fl.bytes <= c.inlineSyncMax() ||"},
		{"fs/vfs/writeback/pack.go", "if p.sharing.inline {", "if false {"},
	}},
}
