package main

// pauseFaults let a machine whose clock has stood still return old metadata.
var pauseFaults = []fault{
	{"the read lease ignores the caller's clock", test{"./raftmeta", "TestPausedLeader"}, []edit{
		{"raftmeta/consensus/readlease.go", "ok && sent.At-call.sent < length", "ok"},
	}},
	{"the read lease relies on promises from before the caller's call", test{"./raftmeta", "TestPausedLeader"}, []edit{
		{"raftmeta/consensus/readlease.go", "since.After(earlier)", "!earlier.IsZero()"},
	}},
	{"the read lease covers calls without a send time", test{"./raftmeta", "TestPausedLeader"}, []edit{
		{"raftmeta/consensus/readlease.go", " || sent.Clock == 0", ""},
	}},
	{"the read lease ignores the leader's clock", test{"./raftmeta", "TestStalledLeader_DoesNotAnswer"}, []edit{
		{"raftmeta/consensus/readlease.go", "a.cfg.Since(since) < length && ", ""},
	}},
	{"a gateway trusts its own clock", test{"./fs/rest", "TestPausedGateway"}, []edit{
		{"fs/access/session.go", "fs.InoMax", "fs.RootIno"},
	}},
}
