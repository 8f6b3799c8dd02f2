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
}
