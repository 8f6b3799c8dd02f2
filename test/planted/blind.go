package main

// blindFaults were chosen by a reader who knew the product, but none of its tests.
var blindFaults = []fault{
	{"locks are delegated beside those of another session", test{"./fs/lock", "TestDelegation_IsNotGrantedBeside"}, []edit{
		{"fs/lock/delegation.go",
			"slices.ContainsFunc(i.holders, func(h *holder) bool { return h.session != s })",
			"i.holders[0].session != s"},
	}},
	{"a release flushes the stores before the kernel has written them back", test{"./fs/vfs/cache", "FlushesTheStores"}, []edit{
		{"fs/vfs/cache/release.go",
			"\t\trl.kernel.dropWithPages(ended, rl.beginDrop(ended))\n\t\trl.endDrop(ended)\n" +
				"\t\tfor _, k := range ended {\n\t\t\trl.hooks.FlushStores(k.ino)\n\t\t}\n",
			"\t\tfor _, k := range ended {\n\t\t\trl.hooks.FlushStores(k.ino)\n\t\t}\n" +
				"\t\trl.kernel.dropWithPages(ended, rl.beginDrop(ended))\n\t\trl.endDrop(ended)\n"},
	}},
	{"later batches keep the operations that rely on a dropped one", inVFS("TestLostWrite_LeavesSyncedFiles"), []edit{
		{"fs/vfs/writeback/naming.go",
			"\tvar batches []*journal.Batch\n\tfor _, later := range q.flushes[slices.Index(q.flushes, fl):] {\n" +
				"\t\tbatches = append(batches, later.batch)\n\t}\n\tdropped, inos := journal.Drop(batches, ops...)\n",
			"\tdropped, inos := journal.Drop([]*journal.Batch{fl.batch}, ops...)\n"},
	}},
	{"an ACL that only restates the mode keeps the set-gid bit", test{"./raftmeta/state", "TestSetACL_WithKillSetgid"}, []edit{
		{"raftmeta/state/internal/posix/acl.go",
			"\tif o.KillSetgid {\n\t\ti.Mode &^= fs.ModeSetgid\n\t}\n\tif a.Minimal() {\n\t\treturn nil, nil\n\t}\n",
			"\tif a.Minimal() {\n\t\treturn nil, nil\n\t}\n\tif o.KillSetgid {\n\t\ti.Mode &^= fs.ModeSetgid\n\t}\n"},
	}},
	{"a session resumes without a look at what other mounts have just flushed", fixedSeeds, []edit{
		{"raftmeta/leader/suspension.go", "\treturn readValue(ctx, t.l, check)\n}", "\treturn \"\", nil\n}"},
	}},
	{"a snapshot recalls the leases of a session in only two rounds",
		test{"./raftmeta/leases", "TestSettle_TimesOutOnly"}, []edit{
			{"raftmeta/leases/settle.go", "for range fs.JournalMax + 2 {", "for range 2 {"},
		}},
	{"a batch is acknowledged although Badger has logged its failed sync",
		test{"./blob/badgerstore", "OnlyLogs_FailsItsOwnBatch"}, []edit{
			{"blob/badgerstore/writer.go",
				"\tif err := s.failure.get(); err != nil {\n\t\treturn err // Badger has only logged a failed sync, and reported success\n\t}\n",
				""},
		}},
	{"a value-log file is deleted although the rescue of its blobs has failed",
		test{"./blob/badgerstore", "TestUnreadableFile_Stays"}, []edit{
			{"blob/badgerstore/rewrite.go",
				"err := c.rescueDamaged(ctx, file); err != nil",
				"err := c.rescueDamaged(ctx, file); err != nil && false"},
		}},
	{"a scrub skips the rest of a page after a restart", test{"./blob/replica", "TestScrub_RepeatsAPage"}, []edit{
		{"blob/replica/internal/reconcile/scrub.go",
			"\tif err := checks.Wait(); err != nil {\n\t\treturn err\n\t}\n\ts.After, s.Done = page.Last, page.End\n",
			"\ts.After, s.Done = page.Last, page.End\n\tif err := checks.Wait(); err != nil {\n\t\treturn err\n\t}\n"},
	}},
	{"a lock is refused after a check of only the first mount in the way",
		inVFS("TestLock_IsGrantedWhileTheReleases"), []edit{
			{"raftmeta/leader/locks.go",
				"slices.Contains(checked, holder.ID)",
				"slices.ContainsFunc(checked, func(id fs.SessionID) bool { return id != 0 })"},
		}},
	{"a removed file can be pinned although no other mount has it open",
		inVFS("TestRemovedFile_ThatIsClosedEverywhere"), []edit{
			{"raftmeta/leader/pins.go", "reaping || removed && !t.pins.mayBeOpenElsewhere(e, ino) {", "reaping {"},
		}},
	{"the reply to an earlier keepalive confirms a later release",
		test{"./fs/vfs/cache", "TestRelease_IsNotConfirmed"}, []edit{
			{"fs/vfs/cache/keepalives.go", "return r.keepalive <= seq })", "return r.keepalive != unsent })"},
		}},
	{"a page that the kernel gets during a drop causes no second drop", test{"./fs/vfs/cache", "TestPage_OfAFile"}, []edit{
		{"fs/vfs/cache/pages.go", "\t\t\tr.again = true\n\t\t\treturn true\n", "\t\t\treturn true\n"},
	}},
	{"capabilities are set before earlier writes are flushed", inVFS("TestCapabilities_Outlast"), []edit{
		{"fs/vfs/xattr.go",
			"r, err = f.writer.DoFlushed(ctx, ino, op)",
			"r, err = writeback.Last(f.writer.Do(ctx, op))"},
		{"fs/vfs/writeback/setattr.go", "range slices.DeleteFunc(inos, w.isClean) {", "range inos[:0] {"}, // a second guard
	}},
	{"names can be removed from an append-only directory", test{"./raftmeta/state", "TestFlags_ForbidChanges"}, []edit{
		{"raftmeta/state/internal/posix/attributes.go", "ns.forbid(dir, fixed)", "ns.forbid(dir, fs.Immutable)"},
	}},
	{"a removed node is taken off only the first page of its blobs",
		test{"./raftmeta/state", "TestRemoveNode_IsForgotten"}, []edit{
			{"raftmeta/state/internal/machine/nodes.go", "len(listing) == limit {", "len(listing) > limit {"},
		}},
	{"a damaged copy that is still staged is not replaced",
		test{"./blob/badgerstore", "PassesTheSuite//Damage_OfAStaged"}, []edit{
			{"blob/badgerstore/stage.go",
				"s.verifiedValue(b.txn, p.id, old); err != nil {",
				"s.verifiedValue(b.txn, p.id, old); err != nil && !old.staged {"},
		}},
	{"a drop compares only the session of a label", test{"./blob/badgerstore", "PassesTheSuite//Drop_Keeps"}, []edit{
		{"blob/badgerstore/change.go", "r.tx.ID == d.Tx {", "r.tx.ID.Session == d.Tx.Session {"},
	}},
	{"a node reports that it is full while a disk is being opened",
		test{"./blob/disks", "TestDiskThatIsOpened_DoesNot"}, []edit{
			{"blob/disks/calls.go", "if !complete || len(open) == 0 {", "if !complete && len(open) == 0 {"},
		}},
	{"a stripe is made although the copy of a data blob has failed",
		test{"./blob/replica", "TestEncode_MakesNoStripeIf"}, []edit{
			{"blob/replica/internal/work/encode.go",
				"\t\treturn b, env.StagePaced(ctx, on, label, b)\n",
				"\t\tenv.StagePaced(ctx, on, label, b)\n\t\treturn b, nil\n"},
		}},
	{"a punch does not keep an older page of a mapping from undoing it",
		inVFS("TestMapping_PageFromBeforeACall"), []edit{
			{"fs/vfs/allocate.go", "\t\th.f.mappings.Replaced(n.Ino(), op.Off, op.Len)\n", ""},
		}},
	{"a sync that can be repeated uses up the report of a loss",
		inVFS("TestLostWrite_IsReportedAfterAnInterrupted"), []edit{
			{"fs/vfs/writeback/flush.go",
				"\t\treturn err // the caller may try again, and must learn of a loss then",
				"\t\treturn cmp.Or(err, f.losses.ForSync())"},
		}},
	{"a clone into an append-only file counts as an append if it ends behind it",
		test{"./raftmeta/state", "TestFlags_ForbidChanges"}, []edit{
			{"raftmeta/state/internal/posix/data.go", "ns.mayWrite(dst, o.DstOff)", "ns.mayWrite(dst, o.DstOff+n)"},
		}},
	{"an unlock does not report that the lock was lost", inVFS("TestLostSession_FailsTheHandles"), []edit{
		{"fs/vfs/lock.go", "return state, cmp.Or(err, h.LockLost())", "return state, cmp.Or(err)"},
	}},
	{"only the first file of a transaction loses its capabilities",
		test{"./raftmeta/leases", "TestWithoutCapabilities_Removes"}, []edit{
			{"raftmeta/leases/capabilities.go",
				"Time: lastChange(tx, ino)})\n",
				"Time: lastChange(tx, ino)})\n\t\t\tbreak\n"},
		}},
	{"a new lock does not wait for reads of pages", inVFS("TestLock_WaitsForAnUncoveredPage"), []edit{
		{"fs/vfs/locks/share.go",
			"\tif err := m.cfg.Mappings.AwaitReads(reads, ino); err != nil {",
			"\tif err := reads.Err(); err != nil {"},
	}},
	{"a remap overlooks that an extent has another offset in its blob",
		test{"./raftmeta/state", "TestRemap_LeavesAlone"}, []edit{
			{"raftmeta/state/internal/machine/remap.go",
				"e.Blob == was.Blob && e.BlobOff == was.BlobOff && ",
				"e.Blob == was.Blob && "},
		}},
	{"a read misses a blob that moves between two disks", test{"./blob/disks", "TestGet_FindsABlobThatMoves"}, []edit{
		{"blob/disks/calls.go",
			"\tmoved := s.moved.Load()\n\tr, err := s.get(ctx, info, off, n)\n",
			"\tr, err := s.get(ctx, info, off, n)\n\tmoved := s.moved.Load()\n"},
	}},
	{"a stripe ends although the votes for its copies are void",
		test{"./raftmeta/state", "TestStripe_DoesNotEndIf"}, []edit{
			{"raftmeta/state/internal/machine/stripes.go",
				"\t\tif err := c.nodes.checkCopies(nil, b.Replicas, m.CheckedAfter); err != nil {\n\t\t\treturn err\n\t\t}\n",
				""},
		}},
	{"a directory counts as synced within the tick of its last change",
		test{"./blob/badgerstore", "TestDirSyncer_Trusts"}, []edit{
			{"blob/badgerstore/dirsync.go", "} else if time.Since(changed) > clockTick {", "} else {"},
		}},
	{"a scrub ends at a page without blobs of its node", test{"./blob/replica", "TestScrub_GoesOnAfterAPage"}, []edit{
		{"blob/replica/internal/reconcile/scrub.go",
			"s.After, s.Done = page.Last, page.End",
			"s.After, s.Done = page.Last, page.End || len(page.Blobs) == 0"},
	}},
	{"a stripe keeps a weak code after its files have left the policy",
		test{"./blob/replica", "TestEncode_DissolvesAWeakStripe"}, []edit{
			{"blob/replica/internal/repair/dissolve.go",
				"(decidesCode(b.Policy) || e.isTooWeak(s.code, &b)) && ",
				"decidesCode(b.Policy) && "},
		}},
	{"the kernel's caches are dropped only at the first expiry",
		inVFS("TestExpiredLeases_MakeTheKernel"), []edit{
			{"fs/vfs/cache/kernel.go",
				"kc.expired = !kc.valid()", "kc.expired = before || !kc.valid()"},
		}},
	{"a failed disk's replica is given up without a read of the others",
		test{"./blob/replica", "TestFailedDisk_KeepsAReplica"}, []edit{
			{"blob/replica/internal/reconcile/heal.go",
				"in.IsConfirmed(ctx, info, []fs.NodeID{in.Node}, 1)", "in.ReachesAll(info)"},
		}},
	{"an inspection counts only its last page",
		test{"./blob/replica", "TestNodeThatLacksACopy"}, []edit{
			{"blob/replica/internal/reconcile/refill.go",
				"r.missing += left", "r.missing = left"},
		}},
	{"a mount decides locks while its unpin ends the delegation",
		test{"./fs/vfs/locktable", "TestDelegation_DoesNotCountOnceItsUnpin"}, []edit{
			{"fs/vfs/locktable/delegation.go",
				"d.ending, d.endedBy = true, seq", "d.endedBy = seq"},
		}},
	{"refused pages count as a loss of metadata only",
		inVFS("TestRefusedPages_FailTheMapping"), []edit{
			{"fs/vfs/writeback/losses.go",
				"n.reportLoss(err, true)", "n.reportLoss(err, false)"},
		}},
	{"a rename onto a name ignores the flags of that name's directory",
		test{"./raftmeta/state", "TestFlags_OfADirectoryForbid"}, []edit{
			{"raftmeta/state/internal/posix/rename.go",
				"err = ns.mayRemove(to.dir, other)", "err = ns.mayRemove(from.dir, other)"},
		}},
	{"all surplus replicas are taken from one zone",
		test{"./blob/replica/internal/repair", "TestSurplus_LeavesAReplica"}, []edit{
			{"blob/replica/internal/repair/relocation.go",
				"\t\tzones[t[id].Zone]--\n", ""},
		}},
	{"the new zone of a node starts no survey",
		test{"./blob/replica/internal/repair", "TestTopology_KeyChanges"}, []edit{
			{"blob/replica/internal/repair/topology.go",
				"id, n.Zone, n.keeps, n.Load.ReadOnly", "id, n.keeps, n.Load.ReadOnly"},
		}},
	{"all waiting blobs are coded in the zones of the first",
		test{"./blob/replica", "TestEncode_KeepsAStripeInTheZone"}, []edit{
			{"blob/replica/internal/repair/stripeplan.go",
				"kind{e.codeOf(&r), r.Policy.Placement,", "kind{e.codeOf(&r), e.Waiting[0].Policy.Placement,"},
		}},
	{"no scrub follows one that began while the clock was ahead",
		test{"./blob/replica", "TestScrub_FollowsOneThatBegan"}, []edit{
			{"blob/replica/internal/reconcile/scrub.go",
				"time.Since(s.Began).Abs() >= sc.ScrubEvery", "time.Since(s.Began) >= sc.ScrubEvery"},
		}},
}
