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

// The stored blobs are from before the index. Half of them are coded, and the others are young.
func TestSize_ANewLeaderFindsTheBlobsThatAreDueForACode(t *testing.T) {
	growth.Flat(t, growth.N(4, 100), "blobs", func(n int) growth.Costs {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		var ids []fs.BlobID
		for _, p := range written(w, w.newWriter(), 2*n, "a", "b", "c") {
			ids = append(ids, p.id)
		}
		w.setPolicy(fs.Policy{Replicas: 2, Code: "2+1", OldAfter: time.Hour})
		age := func(leader fs.NodeID, from, to int) {
			w.decide(&command.AgeBlobs{Blobs: ids[from:to]})
			w.lead(leader)
			w.catchUp()
			encoder := w.nodes[leader].keeper.encoder
			if encoder.Round(t.Context()); len(w.stripes()) != to/2 {
				t.Errorf("%d old blobs are in %d stripes", to, len(w.stripes()))
			}
		}
		age("a", 0, n)
		env := w.nodes["b"].keeper.env
		env.LeadEvery = time.Minute // so that there is only one pass
		before := w.end()
		age("b", n, n+2)
		return growth.Costs{"log entries to code two blobs": float64(w.end() - before),
			"blob records read to code two": float64(w.nodes["b"].keeper.encoder.BlobPass.Records)}
	})
}
