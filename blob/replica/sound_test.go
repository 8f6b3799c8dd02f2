package replica

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// Two of three copies have rotted at their ends, and no scrub has noticed.
func TestOnlySoundCopy_IsNotDropped(t *testing.T) {
	for name, act := range map[string]func(*world, fs.BlobID, fs.NodeID){
		"fewer replicas": func(w *world, _ fs.BlobID, _ fs.NodeID) { w.setPolicy(fs.Policy{Replicas: 2}) },
		"unlisted while its node was away": func(w *world, id fs.BlobID, sound fs.NodeID) {
			w.setPolicy(fs.Policy{Replicas: 2})
			w.decide(&command.SetReplicas{Blob: id, Remove: []fs.NodeID{sound}})
		},
	} {
		for _, sound := range six[:3] {
			w := newWorld(t, six[:3]...)
			m := w.newWriter()
			m.blobs = longBlobs
			id := written(w, m, 1, six[:3]...)[0].id
			w.settle()
			for _, n := range six[:3] {
				if n != sound {
					w.nodes[n].disk.Damage(id, longLength-1)
				}
			}
			act(w, id, sound)
			for range 12 {
				w.nodes["a"].keeper.repairer.Round(t.Context())
				w.catchUp()
				must.Succeed(t, w.nodes[sound].keeper.inspectOnce(t.Context()))
			}
			if !w.nodes[sound].isLive(id) {
				t.Fatalf("%s: the only sound copy, on %s, is gone", name, sound)
			}
			w.settle()
			w.close()
		}
	}
}
