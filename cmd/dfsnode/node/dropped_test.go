package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/cluster"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestDroppedChanges_AMemberThatMissedTheReportKeepsUnlistedCopies(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	ctx := t.Context()
	first := startNode(t, "n1", "", func(*Node) {})
	must.Happen(t, time.Minute, "n1 runs", func() bool { return first.keeper.running.Load() != nil })
	must.Eventually(t, time.Minute, func() error {
		term, _ := first.meta.Leader()
		_, err := first.meta.ProposeIn(ctx, term, &command.PutNode{Node: fs.NodeInfo{ID: "gone", Addr: first.Addr()}})
		return err
	})
	must.Get(cluster.SayHello(ctx, first.transport.Dialer, first.Addr(),
		cluster.Hello{Node: "gone", Cluster: first.knownCluster(), Dropped: true}))

	late := startNode(t, "n2", first.Gossip(), func(*Node) {})
	must.Happen(t, time.Minute, "n2 knows of the dropped changes", func() bool {
		return late.keeper.running.Load() != nil && late.incidents.HasDropped(late.keeper.members.Load().Nodes())
	})
	keeper, stray := late.keeper.running.Load(), blob.New(fs.BlobID{Session: 1, Counter: 1}, pattern(1000, 2))
	must.Get(late.store.Stage(ctx, blob.Tx{ID: fs.TxID{Session: blob.HealSession, Seq: 1}, Epoch: 1}, stray))
	keeper.Inspect()
	must.Happen(t, time.Minute, "n2 judges the copy", func() bool { c := keeper.Counts(); return c.Unknown+c.Dropped > 0 })
	if keeper.Counts().Dropped > 0 {
		t.Fatal("n2 has dropped the copy")
	}

	must.Eventually(t, time.Minute, func() error { return first.meta.RemoveNode(ctx, "gone", true) })
	must.Happen(t, time.Minute, "n2 drops the copy after the removal", func() bool {
		keeper.Sweep()
		return keeper.Counts().Dropped > 0
	})

	must.Do(late.meta.Close()) // as if it had found dropped changes itself
	short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, err := late.blobsNow.Load().Delete(short, &blobpb.DeleteRequest{})
	if !errors.Is(rpcerr.FromStatus(err), context.DeadlineExceeded) {
		t.Errorf("a deletion at a node whose metadata has stopped: %v", err)
	}
}
