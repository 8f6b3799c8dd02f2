package replica

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/replica/internal/repair"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// setPolicy gives all blobs a policy.
func (w *world) setPolicy(p fs.Policy) {
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	c := &command.SetBlobPolicies{Began: uint64(w.end())}
	for _, r := range w.table() {
		if r.ID.Session != fs.ParitySession {
			c.Blobs = append(c.Blobs, command.BlobPolicy{Blob: r.ID, Policy: p})
		}
	}
	w.decide(c)
	w.catchUp()
}

// A changed number of replicas needs no examination of the whole blob table.
func TestRepair_GivesBlobsTheReplicasOfTheirPolicy(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	for i, id := range six {
		w.nodes[id].zone = []string{"1", "2", "3"}[i%3]
		w.decide(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: string(id), Zone: w.nodes[id].zone}})
	}
	w.catchUp()
	written(w, w.newWriter(), 5, "a", "b", "c")
	w.settle()
	for i, p := range []fs.Policy{{Replicas: 5}, {Replicas: 1}, {Replicas: 2, Placement: "3"}, {}} {
		k := w.nodes["a"].keeper // a new one after settle
		for k.repairer.Round(t.Context()) != repair.Idle {
		}
		w.setPolicy(p)
		k.repairer.Examined = 0
		for range 6 {
			k.repairer.Round(t.Context())
		}
		// Each blob is read from a list for each of its steps, which are two at most.
		if again := k.repairer.Examined > 2*len(w.table()); again && i < 2 {
			t.Errorf("%+v: the leader has examined the blob table", p)
		}
		want := p.Replicas
		if want == 0 {
			want = 3
		}
		for _, r := range w.table() {
			zones := map[string]bool{}
			for _, id := range r.Replicas {
				zones[w.nodes[id].zone] = true
			}
			if p.IsZero() && len(zones) != 3 {
				t.Errorf("without a policy, blob %s is on %v, and not in three zones", r.ID, r.Replicas)
			}
			elsewhere := slices.ContainsFunc(r.Replicas, func(id fs.NodeID) bool {
				return p.Placement != "" && w.nodes[id].zone != p.Placement
			})
			if len(r.Replicas) != want || elsewhere {
				t.Errorf("%+v: blob %s is on %v", p, r.ID, r.Replicas)
			}
		}
		w.settle()
	}
}

func TestEncode_FollowsThePolicyOfTheBlob(t *testing.T) {
	for name, c := range map[string]struct {
		cluster stripe.Code
		policy  fs.Policy
		want    int // stripes
	}{
		"no code in the cluster, and one in the policy": {stripe.Code{}, fs.Policy{Code: "4+2"}, 2},
		"another code":                            {stripe.Code{Data: 4, Parity: 2}, fs.Policy{Code: "2+2"}, 4},
		"no code in the policy":                   {stripe.Code{Data: 4, Parity: 2}, fs.Policy{Code: "off"}, 0},
		"a policy for something else":             {stripe.Code{Data: 4, Parity: 2}, fs.Policy{Placement: fs.PolicyAny}, 2},
		"a single replica":                        {stripe.Code{Data: 4, Parity: 2}, fs.Policy{Replicas: 1}, 0},
		"more replicas than the code can replace": {stripe.Code{Data: 4, Parity: 2}, fs.Policy{Replicas: 4}, 0},
		"a code that survives too little":         {stripe.Code{}, fs.Policy{Code: "4+1"}, 0},
		"too few nodes in the zone":               {stripe.Code{}, fs.Policy{Code: "4+2", Placement: "no"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w, _, _ := newCoding(t)
			defer w.close()
			w.code = c.cluster
			if c.policy.Placement == fs.PolicyAny {
				c.policy.Placement = ""
			}
			w.setPolicy(c.policy)
			w.settle()
			if n := len(w.stripes()); n != c.want {
				t.Errorf("%d stripes were made, want %d", n, c.want)
			}
		})
	}
}

func TestEncode_ReplicatesBlobsAgainIfTheirPolicySaysSo(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	w.settle()
	if n := len(w.stripes()); n != 2 {
		t.Fatalf("%d stripes were made, want 2", n)
	}
	w.setPolicy(fs.Policy{Code: fs.PolicyOff, Replicas: 2})
	w.settle()
	if n := len(w.stripes()); n != 0 {
		t.Errorf("%d stripes are left", n)
	}
	for _, r := range w.table() {
		if len(r.Replicas) != 2 {
			t.Errorf("blob %s is on %v, want two nodes", r.ID, r.Replicas)
		}
	}
}

func TestEncode_DissolvesAWeakStripeThatHasLeftItsPolicy(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	w.code = stripe.Code{}
	w.setPolicy(fs.Policy{Replicas: 2, Code: "4+1"})
	w.settle()
	if n := len(w.stripes()); n != 2 {
		t.Fatalf("%d stripes were made, want 2", n)
	}
	w.setPolicy(fs.Policy{})
	w.settle()
	if n := len(w.stripes()); n != 0 {
		t.Errorf("%d stripes are left that survive the loss of one node only", n)
	}
}

func TestEncode_CopiesASingleReplicaToAnotherNode(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	written(w, w.newWriter(), 4, "a", "b", "c")
	w.settle()
	for _, r := range w.table() {
		w.decide(&command.SetReplicas{Blob: r.ID, Remove: []fs.NodeID{"b", "c"}})
	}
	w.setPolicy(fs.Policy{Replicas: 1, Code: "4+2"})
	w.settle()
	if n := len(w.stripes()); n != 1 {
		t.Errorf("%d stripes were made, want 1", n)
	}
}

func TestRepair_DoesNotKeepOnlyADamagedReplica(t *testing.T) {
	for _, damaged := range six[:3] {
		w := newWorld(t, six[:3]...)
		m := w.newWriter()
		m.blobs = longBlobs
		id := written(w, m, 1, six[:3]...)[0].id
		w.settle()
		w.nodes[damaged].disk.Damage(id, longLength-1)
		w.setPolicy(fs.Policy{Replicas: 1})
		for range 12 { // before a scrub finds the damage
			w.nodes["a"].keeper.repairer.Round(t.Context())
			w.catchUp()
		}
		if left := w.replicas(id); slices.Equal(left, []fs.NodeID{damaged}) {
			t.Errorf("only the damaged replica on %s is left", damaged)
		} else {
			w.settle()
		}
		w.close()
	}
}

// The first blob is alone in its zone, so it must not be coded.
func TestEncode_KeepsAStripeInTheZoneOfItsBlobs(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	for i, id := range six {
		w.nodes[id].zone = []string{"x", "y"}[i/3]
	}
	m := w.newWriter()
	for i, on := range [][]fs.NodeID{six[:3], six[3:], six[3:]} {
		m.prepare(uint64(i), on).decide()
	}
	w.settle()
	w.setPolicy(fs.Policy{Replicas: 2, Code: "2+1", Placement: "y"})
	first := command.BlobPolicy{Blob: w.table()[0].ID, Policy: fs.Policy{Replicas: 2, Code: "2+1", Placement: "x"}}
	w.decide(&command.SetBlobPolicies{Began: uint64(w.end()), Blobs: []command.BlobPolicy{first}})
	w.catchUp()
	w.nodes["a"].keeper.encoder.Round(t.Context())
	if n := len(w.stripes()); n != 1 {
		t.Fatalf("there are %d stripes, want 1", n)
	}
	for _, id := range w.stripes()[0].Blobs {
		if on := w.replicas(id); id == first.Blob || w.nodes[on[0]].zone != "y" {
			t.Errorf("the stripe has blob %s on %v", id, on)
		}
	}
}

// All replicas are in zone 1 until their policy ends. Then each blob needs two moves.
func TestRepair_SpreadsEachBlobThatItsPolicyReleasesFromAZone(t *testing.T) {
	for name, release := range map[string]func(w *world, place func(string, []state.BlobRecord)){
		"during the move of another": func(w *world, place func(string, []state.BlobRecord)) {
			place("", w.table()[:1])
			var isReleased atomic.Bool
			w.at = func(string) error {
				if !isReleased.Swap(true) {
					place("", w.table()[1:])
					time.Sleep(2 * time.Second)
				}
				return nil
			}
		},
		"after more changes than the log keeps": func(w *world, place func(string, []state.BlobRecord)) {
			for range 50 {
				place("1", w.table())
				place("", w.table())
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, six[:5]...)
			defer w.close()
			for i, id := range w.ids {
				w.nodes[id].zone = []string{"1", "1", "1", "2", "3"}[i]
				w.decide(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: string(id), Zone: w.nodes[id].zone}})
			}
			written(w, w.newWriter(), 50, six[:3]...)
			w.setPolicy(fs.Policy{Placement: "1"})
			repairFor(t, w, 5*time.Second)
			release(w, func(zones string, blobs []state.BlobRecord) {
				c := &command.SetBlobPolicies{Began: uint64(w.end())}
				for _, r := range blobs {
					c.Blobs = append(c.Blobs, command.BlobPolicy{Blob: r.ID, Policy: fs.Policy{Placement: zones}})
				}
				w.decide(c)
				w.nodes["a"].apply(w.end())
			})
			repairFor(t, w, 10*time.Second)
			for _, r := range w.table() {
				if !slices.Contains(r.Replicas, "d") || !slices.Contains(r.Replicas, "e") {
					t.Fatalf("released %s, blob %s is on %v", name, r.ID, r.Replicas)
				}
			}
		})
	}
}

func TestDissolve_BeginsIfThePolicyOfAnyBlobWantsAnotherCode(t *testing.T) {
	for i, code := range []string{fs.PolicyOff, "2+2", "", fs.PolicyOff} {
		w, ids := newStripe(t)
		w.setPolicy(fs.Policy{})
		policies := []command.BlobPolicy{{Blob: ids[i], Policy: fs.Policy{Code: code}}}
		w.decide(&command.SetBlobPolicies{Began: uint64(w.end()), Blobs: policies})
		w.catchUp()
		w.nodes["a"].keeper.encoder.Round(t.Context())
		if got := w.stripes(); len(got) != 1 || got[0].Dissolving != (code != "") {
			t.Errorf("blob %d wants the code %q: %+v", i, code, got)
		}
	}
}

func TestDissolve_EndsIfThePolicyWantsMoreReplicasThanThereAreNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:4]...)
		defer w.close()
		striped(w, written(w, w.newWriter(), 2, six[:3]...), w.ids...)
		w.setPolicy(fs.Policy{Replicas: 5})
		for range 3 {
			w.nodes["a"].keeper.encoder.Round(t.Context())
			repairFor(t, w, 5*time.Second)
		}
		if got := w.stripes(); len(got) != 0 {
			t.Errorf("the stripe stays: %+v", got)
		}
	})
}

func TestEncode_PutsOnlyBlobsWithTheSameCodeAndZonesIntoAStripe(t *testing.T) {
	first := fs.Policy{Code: "2+2"}
	for _, second := range []fs.Policy{first, {Code: "2+3"}, {Code: "2+2", Placement: "elsewhere"}} {
		w := newWorld(t, six[:5]...)
		id := written(w, w.newWriter(), 2, six[:3]...)[1].id
		w.setPolicy(first)
		w.decide(&command.SetBlobPolicies{Began: uint64(w.end()), Blobs: []command.BlobPolicy{{Blob: id, Policy: second}}})
		w.catchUp()
		if w.nodes["a"].keeper.encoder.Round(t.Context()); (len(w.stripes()) == 1) != (second == first) {
			t.Errorf("%+v: %d stripes were made", second, len(w.stripes()))
		}
		w.close()
	}
}
