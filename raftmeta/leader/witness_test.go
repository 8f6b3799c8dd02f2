package leader

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/test/must"
)

func TestFullWitness_RefusesWritesAtOnceAndCostsNoDeletedFile(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.l.space.Nodes = func() fs.Event { return fs.Event{Nodes: f.nodes, MinReplicas: 2} }
		f.report(space.Shown.Bytes(diskBytes)+500*mib, 0)
		server, witness := &f.nodes[1], &f.nodes[2]
		witness.Witness, witness.Draining = true, true
		witness.Load = fs.Load{DiskTotalBytes: 100 * mib, DiskFreeBytes: space.Shown.Bytes(100*mib) + 30*mib}
		f.remove(2)
		f.shows(504)

		server.State = fs.NodeDead
		f.shows(30)
		if wait, err := f.admit(0, mib); wait || err != nil {
			t.Errorf("while the witness has room, a write waits: %v, %v", wait, err)
		}
		witness.Load.DiskFreeBytes = space.Writes.Bytes(100 * mib)
		f.shows(0)
		if _, err := f.admit(0, mib); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("a write to the full witness: %v", err)
		}
		f.keeps("2")
		if total := must.Get(f.l.Statfs(t.Context(), fs.RootIno)).TotalBytes; total != diskBytes {
			t.Errorf("the filesystem has shrunk to %d bytes", total)
		}

		server.State = fs.NodeAlive
		if wait, err := f.admit(0, mib); wait || err != nil {
			t.Errorf("after the return of the server, a write waits: %v, %v", wait, err)
		}
	})
}
