package main

const stateDB = "raftmeta/storage/internal/statedb"

// ageFaults make a cluster cost more as it ages, or give wrong answers from what avoids that.
var ageFaults = []fault{
	{"a scan hides the keys that were written during it", test{"./" + stateDB, "TestScan_ReadsDeletedKeysOnlyOnceWhile"}, []edit{
		{stateDB + "/deletedranges.go", "if r.contains(k.key) {", "if false {"},
	}},
	{"a scan hides keys whose writes are forgotten", test{"./" + stateDB, "TestScan_IsNotRemembered"}, []edit{
		{stateDB + "/deletedranges.go", "r.since < d.forgotten", "false"},
	}},
	{"a cold look-up reads all pages around its key", test{"./" + stateDB, "TestColdState"}, []edit{
		{stateDB + "/readcheck.go", "c.guard.PrefetchKey(key, txn.ReadTs())", "_ = key"},
	}},
	{"a snapshot drops the entries of a member that reboots", test{"./raftmeta", "TestSnapshot_KeepsTheEntries"}, []edit{
		{"raftmeta/trimmer.go", "keep += last - min(t.needed, last)", "keep += 0"},
	}},
	{"a mirror misses a write into a hole", test{"./raftmeta/state", "TestDelta_ByTheIndex"}, []edit{
		{"raftmeta/state/internal/machine/historyindex.go", "if bytes.Equal(mark, last) {", "if region != 1 || bytes.Equal(mark, last) {"},
	}},
	{"a mirror misses the first part of an extent that was divided", test{"./raftmeta/state", "TestDelta_ByTheIndex"}, []edit{
		{"raftmeta/state/internal/machine/historyindex.go", "max(e.Off/record", "max((e.End()-1)/record"},
	}},
	{"a snapshot gets bytes that were written after it", test{"./raftmeta/state", "TestImage_"}, []edit{
		{"raftmeta/state/internal/machine/historyextents.go", "anchors.FirstAfter(p.era) == anchors.FirstAfter(next.era)",
			"anchors.FirstAfter(p.era) <= anchors.FirstAfter(next.era)"},
	}},
	{"compaction moves data that a mirror is copying", test{"./raftmeta/state", "TestImage_"}, []edit{
		{"raftmeta/state/internal/record/anchors.go", "s.AnchoredFrom <= era", "s.AnchoredFrom < era"},
	}},
	{"extents in a history all get the first bytes of a copy", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/remap.go", "to.BlobOff += from.Len", "to.BlobOff += 0"},
	}},
	{"moved bytes get the oldest era", inWorkout("blobs"), []edit{
		{"raftmeta/state/internal/machine/historyextents.go", "append(copies[s], part)", "append(copies[s], eraRange{part.Range, 0})"},
	}},
	{"joined bytes get the oldest era", test{"./raftmeta/state", "TestImage_"}, []edit{
		{"raftmeta/state/internal/machine/historyextents.go", "p.From, max(p.era, next.era)", "p.From, 0"},
	}},
	{"a copy has fewer replicas than its snapshot wants", test{"./raftmeta/state", "TestRemap_KeepsThePolicy"}, []edit{
		{"raftmeta/state/internal/machine/policies.go", "p := source.Policy", "p := b.Policy"},
	}},
	{"a mirror misses a write after a removed snapshot", test{"./raftmeta/state", "TestDelta_ByTheIndex"}, []edit{
		{"raftmeta/state/internal/machine/historyindex.go", "err != nil || older == 0", "true"},
	}},
	{"a policy scan takes a moved file for that of a snapshot", test{"./raftmeta/state", "TestRemovedSnapshot_Shows"}, []edit{
		{"raftmeta/state/internal/record/past.go", "s.Indexed && !list[0].Removed", "s.Indexed"},
	}},
	{"a snapshot loses values while a later one is removed", test{"./raftmeta/state", "TestSnapshots_StayAsTheTreeWas"}, []edit{
		{"raftmeta/state/internal/machine/historyindex.go", "!bytes.HasPrefix(next, record.InodePrefix(key))", "true"},
	}},
}
