package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	growth "dfs/test/size"
)

func TestSize_KeepersAfterAChangeOfOneBlob(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		growth.Flat(t, growth.N(4, 100), "blobs", func(n int) (costs growth.Costs) {
			synctest.Test(t, func(t *testing.T) { costs = costsOfAChangedPolicy(t, from, n) })
			return costs
		})
	})
}

func costsOfAChangedPolicy(t *testing.T, from metadataAt, n int) growth.Costs {
	w := newWorldWith(t, from, "a", "b", "c")
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	written(w, w.newWriter(), n, "a", "b", "c")
	w.round()
	disk, repairer := &countingStore{LocalStore: w.nodes["b"].disk}, w.nodes["a"].keeper.repairer
	w.nodes["b"].keeper.env.Store = disk
	follow := func() {
		disk.n, repairer.Examined = 0, 0
		w.catchUp()
		for range 3 {
			time.Sleep(2 * time.Second) // an Overview is used again for a second
			repairer.Round(t.Context())
			must.Succeed(t, w.nodes["b"].keeper.compressor.Pass(t.Context()))
		}
	}
	w.setPolicy(fs.Policy{Compress: fs.PolicyOff})
	follow()
	one := command.BlobPolicy{Blob: w.table()[0].ID, Policy: fs.Policy{Compress: fs.PolicyOn, Placement: "z"}}
	w.decide(&command.SetBlobPolicies{Began: uint64(w.end()), Blobs: []command.BlobPolicy{one}})
	follow()
	if !w.nodes["b"].disk.Compressed(one.Blob) {
		t.Error("the blob is not compressed")
	}
	return growth.Costs{"copies checked after one blob has got another compression": float64(disk.n),
		"blobs examined after one has got other zones": float64(repairer.Examined)}
}
