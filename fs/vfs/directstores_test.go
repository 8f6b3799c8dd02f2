package vfs

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// A direct write waits for releases, and a release may wait for the kernel to write back a mapped
// page. So the page must not wait for the direct write.
func TestDirectWrite_GivesWayToStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		_, b, ha, hb := contendedFile(t, w)
		release, written := make(chan struct{}), make(chan struct{})
		b.sw.hook("commit", func() error { <-release; return nil })
		want := pattern(1, large)
		go func() { defer close(written); ha.mustWrite(t, want, 0) }()
		synctest.Wait()

		err := ha.n.WriteStores(ctxT(t), large, func(bool) ([]byte, []fs.Range, error) {
			return []byte("stored"), []fs.Range{{From: large, To: large + 6}}, nil
		})
		if close(release); err != nil {
			t.Errorf("write-back of a page during a direct write: %v", err)
		}
		<-written
		ha.mustFlush(t)
		hb.mustBe(t, append(want, "stored"...))
		w.audit(t)
	})
}
