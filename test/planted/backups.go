package main

func inBackup(run string) test { return test{"./cmd/dfs/backup", run} }

// backupFaults remove the guards of the pieces that backups share.
var backupFaults = []fault{
	{"pruning keeps only the pieces of the new backup", inBackup("TestBackupThatPrunes_"), []edit{
		{"cmd/dfs/backup/sweep.go", "err == nil && root != nil {", "err == nil && root != nil && p.pieces == nil {"},
	}},
	{"a backup builds on a piece without an intact copy", inBackup("TestDamagedPiece_"), []edit{
		{"cmd/dfs/backup/copymetadata.go", "p.isUnusable || found.content == nil ||", "p.isUnusable ||"},
	}},
	{"a backup does not check the pieces that verify has found damaged", inBackup("TestDamagedPiece_"), []edit{
		{"cmd/dfs/backup/copymetadata.go", " || len(known) > 0 && known[damagedPiece(p.id)]", " || len(known) < 0"},
	}},
	{"a backup does not notice that its pieces have left the bucket", inBackup("TestPiecesThatVanish"), []edit{
		{"cmd/dfs/backup/copymetadata.go", "p.isNeeded && left.find(p.id) == nil", "left == nil"},
	}},
	{"pieces are not renewed before they expire", inBackup("TestBucketThatExpiresObjects"), []edit{
		{"cmd/dfs/backup/piecelist.go", "o.isArchived || o.isOlderThan(renewAfter)", "o.isArchived"},
	}},
	{"a backup is finished below the mount point of its disk", inBackup("TestDiskThatIsUnmounted"), []edit{
		{"cmd/dfs/backup/create.go", "c.r.Exists(ctx); !exists {", "c.r.Exists(ctx); !exists && err != nil {"},
	}},
	{"a backup of a snapshot drops the blobs of its history", test{"./raftmeta/state", "TestImage_Keeps"}, []edit{
		{"raftmeta/state/view_backup.go", "holder >= uint64(b.snapshot)", "holder > uint64(b.snapshot)"},
	}},
}
