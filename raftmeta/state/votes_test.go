package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func TestVote_CountsOnlyIfItsNodeStandsBehindIt(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelVoidVotes})
	for _, id := range []fs.NodeID{"a", "b", "c"} {
		c.do(&command.PutNode{Node: fs.NodeInfo{ID: id}, Storing: true})
	}
	commit := func(what string, want fs.Code, stagedAfter uint64, voters ...fs.NodeID) {
		t.Helper()
		tx := c.newTx()
		tx.Blobs, tx.Replicas, tx.StagedAfter = []fs.BlobInfo{c.info(1, voters...)}, 3, stagedAfter
		if got := c.do(tx).Tx.Err; got != want {
			t.Errorf("%s: %v, want %v", what, fs.FromCode(got), fs.FromCode(want))
		}
	}
	before := c.index
	c.do(&command.VoidVotes{Node: "a"})
	commit("a new vote", fs.CodeOK, c.index, "a", "b")
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "a", Addr: "moved:1"}})
	commit("one void vote of three", fs.CodeConflict, before, "a", "b", "c")
	commit("old votes of other nodes", fs.CodeOK, before, "b", "c")
	commit("votes from an older mount", fs.CodeOK, 0, "a", "b")

	c.do(&command.DrainNode{Node: "b", Drain: true})
	commit("a vote from before a drain", fs.CodeConflict, before, "b", "c")
	commit("a draining node that helps out", fs.CodeOK, c.index, "b", "c")
	c.do(&command.DrainNode{Node: "c", Drain: true})
	commit("draining nodes alone", fs.CodeConflict, c.index, "b", "c")
}
