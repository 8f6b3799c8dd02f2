package node

import (
	"math"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
)

// A node without metadata asks about all its staged copies at once, and a repair stages thousands.
func TestJudge_AcceptsTheLargestRequest(t *testing.T) {
	n, _ := tlsNode(t, false)
	client := catalog.NewClient(&catalog.Seen{}, func() []string { return []string{n.Addr()} }, n.peers.Dial)
	e := blob.Entry{ID: fs.BlobID{Session: fs.ParitySession, Counter: math.MaxUint64}, Staged: true,
		Tx: blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: math.MaxUint64}, Epoch: math.MaxUint64}}
	if _, err := client.Judge(t.Context(), &catalog.Copies{Node: "b", List: slices.Repeat([]blob.Entry{e}, catalog.CopiesMax)}); err != nil {
		t.Error(err)
	}
}
