package main

// acceptedFaults lose work that a mount has accepted, or let it undo the work of others.
var acceptedFaults = []fault{
	{"the redo log lacks the attributes that wait for data", inWorkout("accepted"), []edit{
		{"fs/vfs/writeback/logging.go", "if n.pending != nil {", "if false {"},
	}},
	{"a write leaves the redo log when a part of it is flushed", inWorkout("accepted"), []edit{
		{"fs/vfs/writeback/logging.go", "n.logDirty(r)", "_ = r"},
	}},
	{"late work overwrites a file that another mount has changed", inWorkout("accepted"), []edit{
		{"fs/vfs/redo/plan.go", "p.isLate && b.Type != fs.TypeDir", "false && b.Type != fs.TypeDir"},
	}},
	{"no report names a conflict copy", inWorkout("accepted"), []edit{
		{"fs/vfs/redo/copies.go", "d.conflict(s, conflict)", ""},
	}},
	{"a saved log forgets which transaction is in flight", inVFS("TestSavedWork_IsDeliveredOnce"), []edit{
		{"fs/vfs/redo/saved.go", "Mark(saved.Tx, e)", ""},
	}},
	{"saved work changes a file whose lock is lost", inVFS("TestSavedWork_ChangesNothingBeside"), []edit{
		{"fs/vfs/redo/saved.go", "b.IsForeign || guarded[ino]", "b.IsForeign || false && guarded[ino]"},
	}},
	{"a conflict costs the mount its locks", inVFS("TestLock_OutlivesAConflict"), []edit{
		{"raftmeta/leader/suspension.go", "err == nil && held.Work.MovesLocks", "false && held.Work.MovesLocks"},
	}},
}
