package state_test

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/check"
	growth "dfs/test/size"
)

// readCounter counts the records that are read.
type readCounter struct {
	state.Reader
	records float64
}

func (r *readCounter) Get(key []byte) ([]byte, error) {
	r.records++
	return r.Reader.Get(key)
}

func (r *readCounter) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool { r.records++; return fn(key, value) })
}

func (c *cluster) recordsRead(by func(state.Reader) error) float64 {
	c.t.Helper()
	r := &readCounter{Reader: c.kv}
	if err := by(r); err != nil {
		c.t.Fatal(err)
	}
	return r.records
}

// withFiles returns a cluster with n files from inode 2 on, each with a blob of its own.
func withFiles(t *testing.T, n int) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: n})
	for i := range fs.Ino(n) {
		c.file(2+i, fmt.Sprint(i))
		c.store(2+i, 0, c.info(10))
	}
	return c
}

func TestSize_ScansOfTheMetadata(t *testing.T) {
	few := growth.N(80, 4000)
	part := few / 8
	growth.Flat(t, few, "files", func(n int) growth.Costs {
		c, costs := withFiles(t, n), growth.Costs{}
		costs["records read by fsck, for each file"] = c.recordsRead(func(r state.Reader) error {
			return check.Run(r, part, func(float64) {})
		}) / float64(n)
		costs["records read by a policy scan, for each file"] = c.recordsRead(func(r state.Reader) error {
			for scan := state.NewPolicyScan(c.index, part); ; {
				m, err := scan.Next(state.NewView(r), 4096)
				if err != nil || m != nil && m.Done {
					return err
				}
			}
		}) / float64(n)

		c.do(&command.PutNode{Node: fs.NodeInfo{ID: "n4"}, Storing: true})
		c.store(2, 10, c.info(10, "n1", "n4"))
		costs["records read to remove a node with one blob"] = c.recordsRead(func(r state.Reader) error {
			return state.NewView(r).CountRemoval(&fs.Removal{Node: "n4"}, allBut(""), neverStop)
		})

		c.do(&command.MakeSnapshot{Name: "hourly", Origin: fs.OriginHourly})
		for i := range fs.Ino(n) {
			c.ok(&fs.Setattr{Ino: 2 + i, Set: fs.SetSize})
		}
		costs["records read to choose a snapshot that frees space"] = c.recordsRead(func(r state.Reader) error {
			_, err := state.NewView(r).OldestToFreeSpace(false)
			return err
		})
		return costs
	})
}

func allBut(down fs.NodeID) func(fs.NodeID) bool {
	return func(id fs.NodeID) bool { return id != down }
}

func neverStop() error { return nil }

func TestCountRemoval_CountsBlobsThatNeedTheNodesParity(t *testing.T) {
	c, _, _ := striped(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for range 2 { // without the index, and with it
		for down, last := range map[fs.NodeID]uint64{"n1": 1, "n4": 0} {
			r := fs.Removal{Node: "n3"}
			err := c.view().CountRemoval(&r, allBut(down), neverStop)
			if err != nil || r.Blobs != 1 || r.Bytes != 10 || r.Last != last {
				t.Errorf("while %s is down: %+v, %v", down, r, err)
			}
		}
		c.do(&command.IndexReplicas{Blobs: 100})
	}
}

// One blob of the stripe is lost, and the node with the other one does not count for the moment.
func TestCountRemoval_KeepsTheParityOfAStripeThatLacksFurtherNodes(t *testing.T) {
	c, lost, _ := striped(t)
	c.do(&command.SetReplicas{Blob: lost, Remove: []fs.NodeID{"n1"}})
	r := fs.Removal{Node: "n3"}
	if err := c.view().CountRemoval(&r, allBut("n2"), neverStop); err != nil || r.Last != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestCountRemoval_FindsALastReplicaBehindTheFirstPage(t *testing.T) {
	c := newCluster(t)
	c.file(2, "f")
	const page = 1024
	for off := range uint64(page) {
		c.store(2, off, c.info(1))
	}
	last := c.info(1)
	c.store(2, page, last)
	c.do(&command.SetReplicas{Blob: last.ID, Remove: []fs.NodeID{"n1", "n2"}})
	r := fs.Removal{Node: "n3"}
	if err := c.view().CountRemoval(&r, allBut("n4"), neverStop); err != nil || r.Blobs != page+1 || r.Last != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestUnused_CountsAStripeAsGarbageWithItsLastByte(t *testing.T) {
	c, _, _ := striped(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for _, step := range []struct{ size, garbage uint64 }{{10, 0}, {1, 0}, {0, 28 / 3}} { // each blob has one copy of three
		c.ok(&fs.Setattr{Ino: 2, Set: fs.SetSize, Size: step.size})
		if u, err := c.view().Unused(nil); err != nil || u.WithoutRecoding().Garbage != step.garbage {
			t.Errorf("with %d bytes left: %+v, %v", step.size, u, err)
		}
	}
}

func TestGarbageMax_CoversLargeBlobsBehindSmallOnes(t *testing.T) {
	c := newCluster(t)
	for _, blobs := range []struct{ count, length uint32 }{{4096, 1}, {100, fs.BlobMax}} {
		tx := c.newTx()
		for range blobs.count {
			tx.Blobs = append(tx.Blobs, c.info(blobs.length))
		}
		c.do(tx)
	}
	u, err := c.view().Unused(nil)
	if got := u.GarbageMax(c.stats()); err != nil || got != 4096+100*fs.BlobMax {
		t.Errorf("at most %d bytes, %v", got, err)
	}
}
