package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// setClass gives nodes one class of disks.
func (w *world) setClass(class string, freePercent uint64, ids ...fs.NodeID) {
	for _, id := range ids {
		w.nodes[id].load.Classes = fs.NodeClasses{{Class: class, TotalBytes: 100 << 30, FreeBytes: freePercent << 30}}
		w.decide(&command.SetClasses{Node: id, Classes: []string{class}})
	}
	w.catchUp()
}

// newOnSSD returns six nodes with the class ssd. The first three have two blobs.
func newOnSSD(t *testing.T) *world {
	w := newWorld(t, six...)
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	w.setClass(fs.ClassSSD, 50, six...)
	written(w, w.newWriter(), 2, six[:3]...)
	return w
}

func (w *world) usedNodes() (ids []fs.NodeID) {
	for _, r := range w.table() {
		ids = append(ids, r.Replicas...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func TestEncode_PrefersNodesWithTheClassButZonesComeFirst(t *testing.T) {
	for zones, want := range map[string][]fs.NodeID{"xxxxxx": {"d", "e", "f"}, "xyyyzy": {"a", "e"}} {
		w := newOnSSD(t)
		for i, id := range six {
			w.nodes[id].zone = zones[i : i+1]
		}
		w.setClass(fs.ClassHDD, 5, "c")
		w.setClass(fs.ClassHDD, 50, six[3:]...)
		w.setPolicy(fs.Policy{Replicas: 2, Code: "2+1", Class: fs.ClassHDD})
		w.nodes["a"].keeper.encoder.Round(t.Context())
		got := w.usedNodes()
		if slices.Contains(got, "b") || slices.Contains(got, "c") ||
			slices.ContainsFunc(want, func(id fs.NodeID) bool { return !slices.Contains(got, id) }) {
			t.Errorf("with the zones %s, the stripe is on %v", zones, got)
		}
		w.close()
	}
}

func TestRepair_MovesBlobsToNodesWithTheirClass(t *testing.T) {
	for _, code := range []string{fs.PolicyOff, "2+1"} {
		policy := func(w *world) { w.setPolicy(fs.Policy{Replicas: 2, Code: code, Class: fs.ClassHDD}) }
		full := func(w *world) { w.setClass(fs.ClassHDD, 5, six[3:]...) }
		roomy := func(w *world) { w.setClass(fs.ClassHDD, 50, six[3:]...) }
		start := func(w *world) {
			w.setClass("other", 50, six[3:]...)
			w.setPolicy(fs.Policy{Replicas: 2, Code: code, Class: fs.ClassSSD})
		}
		for name, steps := range map[string][]func(*world){
			"the policy changes":       {start, roomy, policy},
			"the class is added":       {start, policy, roomy},
			"the class has room again": {start, policy, full, roomy},
		} {
			t.Run(code+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newOnSSD(t)
					defer w.close()
					for _, step := range steps {
						if on := w.usedNodes(); slices.Max(on) > "c" {
							t.Fatalf("the blobs have moved to %v too early", on)
						}
						step(w)
						for range 8 {
							w.round()
							time.Sleep(time.Minute)
						}
					}
					if on := w.usedNodes(); slices.Min(on) < "d" || (len(w.stripes()) == 0) != (code == fs.PolicyOff) {
						t.Errorf("the blobs are on %v, in %d stripes", on, len(w.stripes()))
					}
				})
			})
		}
	}
}
