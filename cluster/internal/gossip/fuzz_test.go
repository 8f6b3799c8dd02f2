package gossip

import (
	"fmt"
	"testing"

	"github.com/hashicorp/memberlist"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
)

// Whatever other nodes report, nodes of another cluster are refused, and the list of refused nodes
// stays bounded.
func FuzzClusterFilter(f *testing.F) {
	own := report{addr: "h:1", cluster: "c"}
	other := report{addr: "h:2", cluster: "other"}
	f.Add("n", own.encode())
	f.Add("n", other.encode())
	f.Add("", []byte("\x02"))
	f.Fuzz(func(t *testing.T, name string, meta []byte) {
		ring := &Ring{table: newTable(), filter: &clusterFilter{self: "me", cluster: "c", log: endpoint.Logger(nil),
			rejected: map[fs.NodeID]Rejection{}}}
		d := (*delegate)(ring)
		for i := range rejectedMax + 8 {
			n := &memberlist.Node{Name: fmt.Sprint(name, i), Meta: meta}
			rep, decodeErr := decodeReport(meta)
			foreign := decodeErr != nil || rep.cluster != "" && rep.cluster != "c"
			if err := d.NotifyAlive(n); (err != nil) != foreign && fs.NodeID(n.Name) != "me" {
				t.Fatalf("%q of %+v: %v", n.Name, rep, err)
			}
		}
		if n := len(ring.filter.list()); n > rejectedMax {
			t.Errorf("%d refused nodes are listed, at most %d should be", n, rejectedMax)
		}
	})
}
