package vfs

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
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

// pageDropper is a kernel that calls a function when it drops pages.
type pageDropper func()

func (pageDropper) DropNames()              {}
func (pageDropper) DropAttr(fs.Ino)         {}
func (k pageDropper) DropPages(fs.Ino) bool { k(); return true }

// The direct write begins after the kernel has written back a page, and before the release flushes that.
func TestDirectWrite_GivesWayToTheReleaseThatItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, ha, hb := contendedFile(t, newWorld(t, memleader.Config{}))
		ha.mustBe(t, []byte("other")) // gets a shared lease
		a.slowDown(10*time.Millisecond, 0)
		var writing sync.WaitGroup
		a.SetKernel(pageDropper(sync.OnceFunc(func() {
			must.Do(ha.n.WriteStores(ctxT(t), 0, func(bool) ([]byte, []fs.Range, error) {
				return []byte("store"), []fs.Range{{To: 5}}, nil
			}))
			writing.Go(func() { ha.mustWrite(t, pattern(1, large), 10) })
			time.Sleep(time.Millisecond)
		})))
		began := time.Now()
		hb.mustWrite(t, []byte("write"), 5)
		writing.Wait()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the mounts have waited for each other for %v", took)
		}
		hb.mustBe(t, append([]byte("storewrite"), pattern(1, large)...))
	})
}
