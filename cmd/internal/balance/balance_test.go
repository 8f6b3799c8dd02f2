package balance

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/replica"
	"dfs/cluster/placement"
	"dfs/fs"
)

// A node answers a later request quickly while an earlier one is still running. The measured
// latency must be that of the quick request.
func TestOverlappingRequests_AreMeasuredSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := New("random", "p2c", "", 1)
		if err != nil {
			t.Fatal(err)
		}
		b.Update([]fs.NodeInfo{{ID: "a", State: fs.NodeAlive}, {ID: "b", State: fs.NodeAlive}}, 2)
		early := b.Begin("a", replica.GetRequest)
		time.Sleep(10 * time.Millisecond)
		late := b.Begin("a", replica.GetRequest)
		other := b.Begin("b", replica.GetRequest)
		time.Sleep(time.Millisecond)
		late(nil)
		time.Sleep(4 * time.Millisecond)
		other(nil) // after 5 ms
		early(nil) // after 15 ms: smoothed with the 1 ms, 3.8 ms; paired the other way round, 9.8 ms
		first := map[fs.NodeID]int{}
		for range 1000 {
			first[b.ReadOrder(b.Nodes())[0].ID]++
		}
		if first["a"] < 900 {
			t.Errorf("the faster node came first %d times in 1000", first["a"])
		}
	})
}

// A node that needs long to store large blobs can still be fast to read from.
func TestSlowWrites_DoNotCountAsSlowReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := New("p2c", "p2c", "", 1)
		if err != nil {
			t.Fatal(err)
		}
		b.Update([]fs.NodeInfo{{ID: "a", State: fs.NodeAlive}, {ID: "b", State: fs.NodeAlive}}, 2)
		request := func(node fs.NodeID, kind replica.Request, took time.Duration) {
			end := b.Begin(node, kind)
			time.Sleep(took)
			end(nil)
		}
		request("a", replica.StageRequest, 500*time.Millisecond)
		request("a", replica.GetRequest, time.Millisecond)
		request("b", replica.StageRequest, 50*time.Millisecond)
		request("b", replica.GetRequest, 10*time.Millisecond)
		read, write := map[fs.NodeID]int{}, map[fs.NodeID]int{}
		for range 1000 {
			read[b.ReadOrder(b.Nodes())[0].ID]++
			write[b.WriteOrder(b.Nodes())[0].ID]++
		}
		if read["a"] < 900 || write["b"] < 900 {
			t.Errorf("first to be read from %v, to be written to %v", read, write)
		}
	})
}

// mountOf returns the Balancer of a mount on the machine of node local, in a cluster of the nodes a to f.
// Two nodes each are in one zone.
func mountOf(t *testing.T, policy string, local fs.NodeID) *Balancer {
	b, err := New(policy, policy, "", 1)
	if err != nil {
		t.Fatal(err)
	}
	b.ForMount(3, func(n fs.NodeInfo) bool { return n.ID == local })
	var nodes []fs.NodeInfo
	for i, id := range "abcdef" {
		nodes = append(nodes, fs.NodeInfo{ID: fs.NodeID(id), Zone: string('1' + rune(i/2)), State: fs.NodeAlive,
			Load: fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 40}})
	}
	b.Update(nodes, 2)
	return b
}

func TestMount_UsesItsOwnNodeFirstAndAllZones(t *testing.T) {
	for _, policy := range placement.Names() {
		b := mountOf(t, policy, "d")
		for range 20 {
			w, r := b.WriteOrder(b.Nodes()), b.ReadOrder(b.Nodes())
			if len(w) != 6 || w[0].ID != "d" || r[0].ID != "d" || w[1].Zone == "2" || w[2].Zone == "2" || w[1].Zone == w[2].Zone {
				t.Fatalf("%s: writes to %v, reads from %v", policy, w, r)
			}
		}
	}
}

func TestMount_DoesNotPreferItsOwnNodeIfThatIsSuspectOrFillsUp(t *testing.T) {
	for _, change := range []func(*fs.NodeInfo){
		func(n *fs.NodeInfo) { n.State = fs.NodeSuspect },
		func(n *fs.NodeInfo) { n.Load.DiskFreeBytes /= 5 },
	} {
		b := mountOf(t, "round-robin", "d")
		nodes := b.Nodes()
		change(&nodes[3])
		if order := b.WriteOrder(nodes); order[0].ID != "a" {
			t.Errorf("writes to %v", order)
		}
	}
}

func TestRoundRobin_GivesEveryNodeItsTurn(t *testing.T) {
	b, replicas := mountOf(t, "round-robin", ""), map[fs.NodeID]int{}
	nodes := b.Nodes()
	for i := range nodes {
		nodes[i].Zone = ""
	}
	for range 4 {
		for _, n := range b.WriteOrder(nodes)[:3] {
			replicas[n.ID]++
		}
	}
	for _, n := range nodes {
		if replicas[n.ID] != 2 {
			t.Fatalf("replicas: %v", replicas)
		}
	}
}

func TestIsAt_KnowsTheAddressesAndTheNameOfTheMachine(t *testing.T) {
	own := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fe80::1")}
	for addr, want := range map[string]bool{
		"10.0.0.1:7400": true, "127.0.0.2:1": true, "[::1]:1": true, "[fe80::1%eth0]:1": true, "localhost:1": true,
		"box:1": true, "BOX.example.org:1": true, "10.0.0.2:7400": false, "box2:1": false, "": false,
	} {
		if got := isAt(addr, own, "box"); got != want {
			t.Errorf("%q: %v", addr, got)
		}
	}
}

func TestGateway_SpreadsAnImportEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := New("weighted", "p2c", "", 1)
		if err != nil {
			t.Fatal(err)
		}
		b.ForMount(3, func(n fs.NodeInfo) bool { return n.ID == "a" })
		b.ForGateway()
		var nodes []fs.NodeInfo
		for _, id := range "abcdef" {
			nodes = append(nodes, fs.NodeInfo{ID: fs.NodeID(id), State: fs.NodeAlive})
		}
		b.Update(nodes, 2)
		copies := map[fs.NodeID]int{}
		for range 1000 {
			for _, n := range b.WriteOrder(nodes)[:3] {
				end := b.Begin(n.ID, replica.StageRequest)
				if time.Sleep(time.Millisecond); n.ID != "a" {
					time.Sleep(20 * time.Millisecond)
				}
				end(nil)
				copies[n.ID]++
			}
		}
		if copies["a"] < 450 || copies["a"] > 550 {
			t.Errorf("the nodes have got %v", copies)
		}
	})
}
