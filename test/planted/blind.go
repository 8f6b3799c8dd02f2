package main

// blindFaults were chosen by a reader who knew the product, but none of its tests.
var blindFaults = []fault{
	{"locks are delegated beside those of another session", test{"./fs/lock", "TestDelegation_IsNotGrantedBeside"}, []edit{
		{"fs/lock/delegation.go",
			"slices.ContainsFunc(i.holders, func(h *holder) bool { return h.session != s })",
			"i.holders[0].session != s"},
	}},
	{"a release flushes the stores before the kernel has written them back", inVFS("TestMapping_IsFlushedBeforeAnother"), []edit{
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
}
