package main

// successionFaults let a leader stay that cannot commit.
var successionFaults = []fault{
	{"a hand-over uses the transfer of the library", test{"./raftmeta", "TestFailedHandOver_DoesNotStopALaterTerm"}, []edit{
		{"raftmeta/internal/succession/transfer.go", "f.lastLog != t.Raft.LastIndex() || t.probe(ctx, f.Server) != hasWholeLog",
			"t.Raft.LeadershipTransferToServer(f.ID, f.Address).Error() != nil"},
	}},
	{"a leader does not watch its commits", test{"./raftmeta", "TestStalledLeader_GivesWayAfter30Seconds"}, []edit{
		{"raftmeta/leadership.go", "n.loops.Go(last.watchCommits)", ""},
	}},
	{"a leader does not notice that it gets no large packets", test{"./raftmeta", "TestLeaderWithoutLargePackets_GivesWayWhileIdle"}, []edit{
		{"raftmeta/consensus/adapter.go", "padReply(m, resp)", ""},
	}},
}
