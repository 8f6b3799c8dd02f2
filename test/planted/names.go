package main

func inFuse(run string) test { return test{"./fs/fusefs", run} }

// nameFaults let a call act on another inode than the kernel has checked, or make its repeat fail.
var nameFaults = []fault{
	{"the leader ignores the guard of a name", inVFS("TestGuardOfAName_Refuses"), []edit{
		{"raftmeta/state/internal/posix/namespace.go", "err == nil && p.Ino != o.Ino", "err == nil && p == nil"},
	}},
	{"the journal ignores the guard of a name", inVFS("TestGuardOfAName_Refuses"), []edit{
		{"fs/vfs/cache/apply.go", "if ino != check.Ino {", "if ino != check.Ino && false {"},
	}},
	{"the guard of a name is dropped for an older cluster", inVFS("TestGuardOfAName_Refuses"), []edit{
		{"fs/vfs/guards.go", "if a.Ino != one.Ino {", "if a.Ino != one.Ino && false {"},
	}},
	{"the victim of a rename has no guard", inFuse("TestChangeOfAName_IsStaleUnless"), []edit{
		{"fs/fusefs/internal/checked/names.go", "r.To.Dir == 0 || noReplace", "true"},
	}},
	{"a revalidation by another thread counts as checked", inFuse("TestChangeOfAName_IsStaleIfOnly"), []edit{
		{"fs/fusefs/internal/checked/told.go", "known && !last.isReset && last.ino != ino", "false"},
	}},
	{"a repeat does not keep its directory", inFuse("TestRepeat_Keeps"), []edit{
		{"fs/fusefs/internal/checked/repeat.go", "isKept || !n.isChangedBy(p, r)", "isKept || true"},
	}},
	{"a repeat waits for a transaction that waits for it", inVFS("TestKeepNames_DoesNotWait"), []edit{
		{"fs/vfs/cache/apply.go", "obstacle != nil && obstacle.Lease != 0 &&", "false &&"},
	}},
	{"at an old level, a name changes after the mount's check", inVFS("TestGuardOfAName_HoldsAtAnOld"), []edit{
		{"fs/vfs/guards.go", "slices.Concat(versions, others)", "others"},
	}},
	{"a repeat keeps its directory while it waits for a dead mount", inVFS("TestAwaitHolders_"), []edit{
		{"fs/vfs/guards.go", "f.client.Acquire(ctx, a.Ino)", "f.client.Acquire(ctx, []fs.Ino{a.Ino}[:0]...)"},
	}},
	{"each repeat extends the time for which a lease is kept", inVFS("TestKeepNames_EndsLong"), []edit{
		{"fs/vfs/cache/turns.go", "if !rl.holder.Deferred(ino) { // the revocation has just arrived", "if true {"},
	}},
}
