package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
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
	commit("a void vote after a good one", fs.CodeConflict, before, "b", "a")
	commit("old votes of other nodes", fs.CodeOK, before, "b", "c")
	commit("votes from an older mount", fs.CodeOK, 0, "a", "b")

	c.do(&command.DrainNode{Node: "b", Drain: true})
	commit("a vote from before a drain", fs.CodeConflict, before, "b", "c")
	commit("a draining node that helps out", fs.CodeOK, c.index, "b", "c")
	c.do(&command.DrainNode{Node: "c", Drain: true})
	commit("draining nodes alone", fs.CodeConflict, c.index, "b", "c")
}

func TestVotesOfDrainingNodes_SufficeOnlyIfNoOtherNodeStores(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "witness"}})
	commit := func(want fs.Code, voters ...fs.NodeID) {
		t.Helper()
		tx := c.newTx()
		tx.Blobs, tx.StagedAfter = []fs.BlobInfo{c.info(1, voters...)}, c.index
		if got := c.do(tx).Tx.Err; got != want {
			t.Errorf("votes of %v: %v, want %v", voters, fs.FromCode(got), fs.FromCode(want))
		}
	}
	c.do(&command.DrainNode{Node: "n2", Drain: true})
	c.do(&command.DrainNode{Node: "n3", Drain: true})
	commit(fs.CodeOK, "n1", "n2")
	commit(fs.CodeConflict, "n2", "n3")
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	commit(fs.CodeOK, "n2", "n3")
}

func TestVotes_AreVoidedByTheUpgradeAndByEachLaterDrain(t *testing.T) {
	c := newCluster(t)
	voidedAt := func(want uint64, nodes ...fs.NodeID) {
		t.Helper()
		for _, id := range nodes {
			if got := must.Get(c.view().VoidedAt(id)); got != want {
				t.Errorf("the votes of %s were voided at %d, want %d", id, got, want)
			}
		}
	}
	c.do(&command.RaiseLevel{Level: state.LevelVoidVotes - 1})
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	voidedAt(0, "n1") // older nodes apply the same command
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	voidedAt(c.index, "n1", "n2", "n3")
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	voidedAt(c.index, "n1")
	c.do(&command.VoidVotes{Node: "stranger"})
	voidedAt(0, "stranger")
	drained := c.index - 1
	c.do(&command.DrainNode{Node: "n1"})
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	voidedAt(drained, "n1")
}

func TestSetReplicas_RefusesWhatHasChangedSinceTheCopiesWereChecked(t *testing.T) {
	type ids = []fs.NodeID
	id := fs.BlobID{Session: 1, Counter: 1}
	for name, x := range map[string]struct {
		meanwhile   command.Command
		add, remove ids
		want        fs.Code
	}{
		"the new copy is void":       {&command.VoidVotes{Node: "n4"}, ids{"n4"}, nil, fs.CodeConflict},
		"a kept copy is void":        {&command.VoidVotes{Node: "n2"}, ids{"n4"}, ids{"n1"}, fs.CodeConflict},
		"the last kept copy is void": {&command.VoidVotes{Node: "n3"}, ids{"n4"}, ids{"n1"}, fs.CodeConflict},
		"the removed copy is void":   {&command.VoidVotes{Node: "n1"}, ids{"n4"}, ids{"n1"}, fs.CodeOK},
		"a kept copy is gone":        {&command.SetReplicas{Blob: id, Remove: ids{"n2"}}, ids{"n4"}, ids{"n1"}, fs.CodeConflict},
		"a kept copy's node left":    {&command.RemoveNode{Node: "n2"}, ids{"n4"}, ids{"n1"}, fs.CodeConflict},
		"one of two missing copies":  {&command.SetReplicas{Blob: id, Remove: ids{"n1", "n2"}}, ids{"n4"}, nil, fs.CodeOK},
	} {
		t.Run(name, func(t *testing.T) {
			c := withFiles(t, 1)
			c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n4"}, Storing: true})
			checked := c.index
			c.do(x.meanwhile)
			c.refuse(x.want, &command.SetReplicas{Blob: id, Add: x.add, Remove: x.remove, CheckedAfter: checked})
		})
	}
}

func TestDrainingNode_KeepsItsCopiesButGetsNoNewOnes(t *testing.T) {
	c := withFiles(t, 1)
	id := c.extents(2)[0].Blob
	c.do(&command.DrainNode{Node: "n2", Drain: true})
	c.do(&command.SetReplicas{Blob: id, Add: []fs.NodeID{"n4"}, Remove: []fs.NodeID{"n1"}, CheckedAfter: c.index})
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: id, Add: []fs.NodeID{"n1"}, CheckedAfter: c.index})
	c.refuse(fs.CodeConflict, &command.SetReplicas{Blob: id, Add: []fs.NodeID{"n5", "n1"}, CheckedAfter: c.index})
}

func TestVote_OfARemovedNodeDoesNotHelpDrainingOnes(t *testing.T) {
	c := withFiles(t, 1)
	c.do(&command.RemoveNode{Node: "n3"})
	c.do(&command.ForgetReplicas{Blobs: 10})
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n4"}, Storing: true})
	c.do(&command.DrainNode{Node: "n1", Drain: true})
	c.do(&command.DrainNode{Node: "n2", Drain: true})
	tx := c.newTx()
	tx.Blobs, tx.StagedAfter = []fs.BlobInfo{c.info(1, "n1", "n2", "n3")}, c.index
	if got := c.do(tx).Tx.Err; got != fs.CodeConflict {
		t.Errorf("got %v", fs.FromCode(got))
	}
}
