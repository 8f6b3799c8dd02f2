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
	{"a replica is removed although the votes of those that stay are void", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/blobs.go", "kept = b.Replicas", "kept = nil"},
	}},
	{"a node drops its former replica although it has just failed to read a listed one", fixedSeeds, []edit{
		{"blob/replica/internal/reconcile/surplus.go", "s.MayDropUnlisted(ctx, &b.BlobInfo)",
			"s.MayDropUnlisted(ctx, &b.BlobInfo) || !e.Staged && s.ReachesAll(&b.BlobInfo)"},
	}},
	{"a node that was away drops its former replica on old evidence", test{"./blob/replica", "TestDrainedNode_Keeps"}, []edit{
		{"blob/replica/internal/task/proofs.go", "ok && IsRecent(found.asked)", "ok"},
	}},
	{"a node drops its former replica although a verified copy is gone", fixedSeeds, []edit{
		{"blob/replica/internal/task/surplus.go", " && e.stillHas(ctx, id, info)", ""},
	}},
	{"a node with old metadata gives up a blob whose stripe has moved", test{"./blob/replica", "TestSearch_ByOldMetadata"}, []edit{
		{"blob/replica/internal/task/search.go", "at.Index < committed", "at.Index < min(committed, 0)"},
	}},
	{"a damaged second copy stays on its disk for ever", test{"./blob/disks", "TestBlobOnTwoDisks_LosesItsDamaged"}, []edit{
		{"blob/disks/move.go", "readEither(ctx, from, to, e)", "readWhole(ctx, from, e)"},
	}},
	{"a coded blob that was just healed counts as unreadable",
		test{"./blob/replica", "TestSearch_FindsACodedBlob"}, []edit{
			{"blob/replica/internal/task/search.go",
				"s.rotten && !s.unsure", "false"},
		}},
	{"a search ignores unlisted copies of the stripe's other blobs",
		test{"./blob/replica", "TestSearch_ComputesABlobFromAnUnlisted"}, []edit{
			{"blob/replica/internal/task/search.go",
				"j.AsksUnlisted = true", "j.AsksUnlisted = false"},
		}},
}
