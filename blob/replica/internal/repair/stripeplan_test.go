package repair

import (
	"fmt"
	"slices"
	"testing"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/state"
)

func TestSpread_UsesAsManyZonesAsPossible(t *testing.T) {
	var nodes []fs.NodeInfo
	for i, zone := range []string{"x", "x", "x", "x", "y", "y", "y", "z"} {
		nodes = append(nodes, fs.NodeInfo{ID: fs.NodeID(fmt.Sprint(i)), Zone: zone})
	}
	zones := map[string]int{}
	for _, n := range spread(nodes, 6) {
		zones[n.Zone]++
	}
	if zones["x"] != 3 || zones["y"] != 2 || zones["z"] != 1 {
		t.Errorf("six nodes are in the zones %v", zones)
	}
}

// Each blob has its replicas on the same three of six nodes.
func TestPlanOf_CopiesBlobsOnlyIfNecessary(t *testing.T) {
	var nodes []fs.NodeInfo
	for _, id := range []fs.NodeID{"a", "b", "c", "d", "e", "f"} {
		nodes = append(nodes, fs.NodeInfo{ID: id})
	}
	var list []state.BlobRecord
	for i := range uint64(4) {
		b := state.BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: i + 1},
			Replicas: []fs.NodeID{"a", "b", "c"}}}
		list = append(list, b)
	}
	code := stripe.Code{Data: 4, Parity: 2}
	if p := planOf(code, list, nodes, false); p != nil {
		t.Errorf("four blobs on three nodes became the stripe %+v", p)
	}
	p := planOf(code, list, nodes, true)
	copied := 0
	for _, d := range p.data {
		if !slices.Contains(d.Replicas, d.node.ID) {
			copied++
		}
	}
	if copied != 1 || len(p.data) != 4 || len(p.parity) != 2 {
		t.Errorf("%d blobs are copied for the stripe %+v, want 1", copied, p)
	}
	list[3].Replicas = []fs.NodeID{"c", "f"}
	if p := planOf(code, list, nodes, false); p == nil {
		t.Error("four blobs on four nodes are no stripe")
	}
}
