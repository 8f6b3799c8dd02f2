package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
)

// setZones gives each node the zone that one letter names.
func (w *world) setZones(zones string) {
	for i, id := range w.ids {
		w.nodes[id].zone = zones[i : i+1]
	}
}

// roundsFor runs all tasks of the nodes that are up, with a pause after each round.
func (w *world) roundsFor(t *testing.T, rounds int, pause time.Duration) {
	for range rounds {
		for _, n := range w.nodes {
			if !n.down.Load() {
				_ = n.keeper.settler.Sweep(t.Context()) // it cannot confirm copies on nodes that are down
				_ = n.keeper.inspector.InspectStore(t.Context())
			}
		}
		k := w.nodes[w.leader].keeper
		k.collector.Round(t.Context())
		k.repairer.Round(t.Context())
		k.encoder.Round(t.Context())
		w.catchUp()
		time.Sleep(pause)
	}
}

// mostInOneZone returns how many blobs of one stripe a zone has at most.
func (w *world) mostInOneZone() (most int) {
	for _, s := range w.stripes() {
		zones := map[string]int{}
		for _, id := range s.Blobs {
			zone := w.nodes[w.replicas(id)[0]].zone
			zones[zone]++
			most = max(most, zones[zone])
		}
	}
	return most
}

func TestEncode_MakesNoStripeThatIsLostWithAZoneUnlessTheReplicasAre(t *testing.T) {
	for _, c := range []struct {
		zones   string
		policy  fs.Policy
		down    fs.NodeID
		stripes int
	}{
		{zones: "xxxyyzz", stripes: 1},
		{zones: "xxxxxxx", stripes: 1},
		{zones: "xxxxyyz"},
		{zones: "xxxyyzz", down: "g"},
		{zones: "xxxxxxy", down: "g"},
		{zones: "xxxxxxy", policy: fs.Policy{Placement: "x"}, stripes: 1},
		{zones: "xxxxyyz", policy: fs.Policy{Replicas: 1, Code: "4+2"}, stripes: 1},
	} {
		w := newWorld(t, "a", "b", "c", "d", "e", "f", "g")
		w.setZones(c.zones)
		written(w, w.newWriter(), 4, "a", "b", "c")
		w.setPolicy(c.policy)
		if w.code = (stripe.Code{Data: 4, Parity: 2}); c.down != "" {
			w.nodes[c.down].down.Store(true)
		}
		if w.nodes["a"].keeper.encoder.Round(t.Context()); len(w.stripes()) != c.stripes {
			t.Errorf("%+v: %d stripes were made", c, len(w.stripes()))
		}
		w.close()
	}
}

func TestWeakStripe_IsSpreadIfPossibleAndElseDissolved(t *testing.T) {
	for zones, stays := range map[string]bool{"xxxyyzz": true, "xxxyyzy": false} {
		synctest.Test(t, func(t *testing.T) {
			w, ids := newStripe(t, "g")
			w.code = stripe.Code{Data: 4, Parity: 2}
			w.roundsFor(t, 2, time.Second)
			w.setZones(zones) // without a log entry
			w.roundsFor(t, 10, time.Second)
			switch list := w.stripes(); {
			case stays && (len(list) != 1 || list[0].ID() != ids[4] || w.mostInOneZone() != 2):
				t.Errorf("%s: the stripes are %+v, with %d blobs in one zone", zones, list, w.mostInOneZone())
			case !stays && len(list) > 0:
				t.Errorf("%s: the stripe stays", zones)
			}
			w.settle()
		})
	}
}

// The repair can put the blob of f only into zone x, which has two already.
func TestWeakStripe_WaitsForANodeThatIsDownButNotForEver(t *testing.T) {
	for outage, stays := range map[int]bool{50: true, 70: false} {
		synctest.Test(t, func(t *testing.T) {
			w, ids := newStripe(t, "g")
			w.setZones("xxyyzzx")
			w.nodes["a"].keeper.env.ReplaceAfter = 10 * time.Second
			w.nodes["f"].down.Store(true)
			w.roundsFor(t, outage/2, 2*time.Second)
			if list := w.stripes(); stays != (len(list) == 1 && !list[0].Dissolving && w.mostInOneZone() == 3) {
				t.Fatalf("after %d s the stripes are %+v", outage, list)
			}
			w.nodes["f"].down.Store(false)
			w.roundsFor(t, 10, 2*time.Second)
			if list := w.stripes(); stays && (len(list) != 1 || list[0].ID() != ids[4] || w.mostInOneZone() != 2) {
				t.Errorf("after the return the stripes are %+v, with %d blobs in one zone", list, w.mostInOneZone())
			}
		})
	}
}

func TestWeakStripe_IsNotDissolvedIntoTheSpaceOfTheTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := newStripe(t)
		w.setZones("xxxyyz")
		for _, step := range []struct {
			freeGiB uint64
			stripes int
		}{{50, 1}, {100, 1}, {101, 0}} {
			for _, n := range w.nodes {
				n.load = fs.Load{DiskTotalBytes: 1000 << 30, DiskFreeBytes: step.freeGiB << 30}
			}
			w.proposed = func(cmd command.Command) {
				if _, ok := cmd.(*command.DissolveStripe); ok && step.stripes > 0 {
					t.Errorf("the stripe is dissolved with %d GiB free", step.freeGiB)
				}
			}
			if w.roundsFor(t, 5, time.Second); len(w.stripes()) != step.stripes {
				t.Errorf("with %d GiB free, there are %d stripes", step.freeGiB, len(w.stripes()))
			}
		}
	})
}
