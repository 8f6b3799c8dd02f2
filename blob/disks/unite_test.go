package disks

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/size"
)

func TestSize_ReturnedDiskLosesAllItsSecondCopies(t *testing.T) {
	size.Flat(t, size.N(300, 3000), "blobs", func(n int) (costs size.Costs) {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int64
			var isFull atomic.Bool
			listed := make(chan struct{})
			m := newFaultyMachine(t, func(_, step string) error {
				switch {
				case step == "get.before":
					<-listed // a List is much faster than the removals
					reads.Add(1)
				case step == "stage.before" && isFull.Load():
					return fs.ErrNoSpace
				}
				return nil
			})
			for _, path := range m.paths {
				fill(t, m.disk(path), n)
			}
			isFull.Store(true)
			s := m.open()
			for page := []blob.Entry{{}}; len(page) > 0; {
				page = must.Get(s.List(t.Context(), page[len(page)-1].ID, 1000))
			}
			close(listed)
			synctest.Wait()
			if u := must.Get(s.Usage(t.Context())); u.Blobs != uint64(n) {
				t.Errorf("the disks have %d copies of %d blobs", u.Blobs, n)
			}
			costs = size.Costs{"reads for a second copy": float64(reads.Load()) / float64(n)}
			size.AtMost(t, "reads for a second copy", costs["reads for a second copy"], 1)
		})
		return costs
	})
}

func TestLiveBlobOnTwoDisks_KeepsTheSoundCopy(t *testing.T) {
	for damaged := range 2 {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, 2, 0)
			fill(t, m.disk(m.paths[0]), 1)
			blobs := fill(t, m.disk(m.paths[1]), 1)
			m.disk(m.paths[damaged]).Damage(blobs[0].ID, 0)
			s := m.open()
			mustList(t, s)
			synctest.Wait()
			if u := must.Get(s.Usage(t.Context())); u.Blobs != 1 || missing(t, s, blobs) > 0 {
				t.Errorf("disk %d was damaged: %d copies are left, or no sound one", damaged, u.Blobs)
			}
		})
	}
}
