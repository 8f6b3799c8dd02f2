package main

// reportFaults make an error or an inotify event untrue.
var reportFaults = []fault{
	{"a writer counts as finished after its flush", inVFS("TestStillWriting_LastsUntilTheFileIsClosedAndCommitted"), []edit{
		{"fs/vfs/writeback/inode.go", "n.HasWriters() || n.IsUnflushed()", "n.IsUnflushed()"},
	}},
	{"a new file has no writer until it has its handle", inVFS("TestStillWriting_CountsAFileFromTheCommitOfItsCreation"), []edit{
		{"fs/vfs/create.go", "n.Open(isWritable(flags))", "n.Open(false)"},
		{"fs/vfs/create.go", "defer n.Close(isWritable(flags))", "defer n.Close(false)"},
	}},
	{"a close counts for a later write", test{"./fs/fusefs/internal/inotify", "TestClose_DoesNotCountForALaterWrite"}, []edit{
		{"fs/fusefs/internal/inotify/unclosed.go", "w.changed <= index", "true"},
	}},
}
