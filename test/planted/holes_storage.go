package main

// storageHoles are faults of the storage nodes that seldom cost a blob. The simulation finds them only
// because it checks each act; see test/sim/internal/storage/DESIGN.md.
var storageHoles = []fault{
	{"a node goes back to older metadata when it asks another node", fixedSeeds, []edit{
		{"blob/catalog/local.go", "!at.Before(seen) && at.Index >= index", "at.Index >= index"},
	}},
	{"a node with old metadata makes the copy of a newer repair live", fixedSeeds, []edit{
		{"blob/catalog/action.go", "uint64(e.Tx.Epoch) > m.at.Index", "false"},
	}},
	{"a vote counts although the very next entry has voided it", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/votes.go", "stagedAfter < n.VoidedAt", "stagedAfter+1 < n.VoidedAt"},
	}},
	{"a replica is removed although the votes of those that stay are void", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/blobs.go", "kept = b.Replicas", "kept = nil"},
	}},
	{"a copy counts as confirmed although its verification has timed out", fixedSeeds, []edit{
		{"blob/replica/internal/task/read.go", "if err == nil {\n\t\t\t\tsound++", "if !IsBadCopy(err) {\nsound++"},
	}},
	{"a copy counts as confirmed although its verification has just found it damaged", fixedSeeds, []edit{
		{"blob/replica/internal/task/read.go", "if err == nil {\n\t\t\t\tsound++",
			"if err == nil || fs.CodeOf(err) == fs.CodeCorrupt && sound > 0 {\nsound++"},
	}},
}
