package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
)

func TestReplicaIndex_IsBuiltWhileBlobsChange(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	var ids []fs.BlobID
	for i := range uint64(6) {
		info := c.info(10, "n1", "n2")
		c.store(2, 10*i, info)
		ids = append(ids, info.ID)
	}
	has := func(node fs.NodeID, want ...fs.BlobID) {
		t.Helper()
		got, err := c.view().BlobsOn(node, fs.BlobID{}, 100)
		if err != nil || !slices.EqualFunc(got, want, func(b state.BlobRecord, id fs.BlobID) bool { return b.ID == id }) {
			t.Errorf("node %s has %v, %v; want %v", node, got, err, want)
		}
	}
	c.do(&command.RaiseLevel{Level: state.LevelRepair})
	c.do(&command.IndexReplicas{Blobs: 2})
	for _, id := range []fs.BlobID{ids[0], ids[4]} { // before and behind the position
		c.do(&command.SetReplicas{Blob: id, Add: []fs.NodeID{"n"}, Remove: []fs.NodeID{"n2"}})
	}
	has("n", ids...)
	for range 3 {
		c.do(&command.IndexReplicas{Blobs: 2})
	}
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: 50, Time: 9})
	c.do(&command.DeleteBlobs{Blobs: ids[5:]})
	has("n", ids[0], ids[4])
	has("n1", ids[:5]...)
	has("n2", ids[1:4]...)

	for _, damage := range []func(*state.Memory) error{
		func(kv *state.Memory) error { return kv.Delete(record.ReplicaKey("n1", ids[0])) },
		func(kv *state.Memory) error {
			return kv.Set(record.ReplicaKey("n1", ids[5]), record.Encode(&record.Empty{}))
		},
	} {
		if kv := c.kv.Clone(); state.Check(kv) != nil || damage(kv) != nil || !strings.Contains(fmt.Sprint(state.Check(kv)), "the index has") {
			t.Errorf("the check of a damaged index: %v", state.Check(kv))
		}
	}
}

func TestReplicaIndex_IsBuiltAfterAnUpgradeThatSkipsItsLevel(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.store(2, 0, c.info(10))
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.IndexReplicas{Blobs: 10})
	if got, err := c.view().BlobsOn("n1", fs.BlobID{}, 10); err != nil || len(got) != 1 {
		t.Errorf("n1 has %+v, %v", got, err)
	}
}
