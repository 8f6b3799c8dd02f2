package state_test

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestWitness_DrainsUntilItJoinsAsAServer(t *testing.T) {
	c := newCluster(t)
	witness := &command.PutNode{Node: fs.NodeInfo{ID: "n1", Witness: true}}
	want := func(is bool) {
		t.Helper()
		if n := must.Get(state.NewView(c.kv).Nodes())[0]; n.Witness != is || n.Draining != is {
			t.Errorf("the node is %+v, want witness and draining: %v", n, is)
		}
	}
	commit := func(code fs.Code, stagedAfter uint64) {
		t.Helper()
		tx := c.newTx()
		tx.Blobs, tx.StagedAfter = []fs.BlobInfo{c.info(1, "n1", "n2")}, stagedAfter
		if got := c.do(tx).Tx.Err; got != code {
			t.Errorf("votes after entry %d: %v, want %v", stagedAfter, fs.FromCode(got), fs.FromCode(code))
		}
	}
	c.do(&command.RaiseLevel{Level: state.LevelWitnesses - 1})
	c.refuse(fs.CodeNotSupported, witness)
	if err := state.CheckKnown(witness, state.NewView(c.kv).Level); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("older nodes would get the command: %v", err)
	}
	c.do(&command.RaiseLevel{Level: state.LevelWitnesses})
	asServer := c.index
	c.do(witness)
	want(true)
	commit(fs.CodeConflict, asServer)
	asWitness := c.index
	c.do(witness)
	commit(fs.CodeOK, asWitness)

	c.do(&command.DrainNode{Node: "n1", Drain: true})
	c.refuse(fs.CodeInvalid, &command.DrainNode{Node: "n1"})
	want(true)
	c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n1"}})
	want(false)
}
