package vfs

import (
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// A writer that waits for memory does not keep other mounts from the file.
func TestWriteThatWaitsForMemory_LetsAnotherMountSeeTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		const dirtyMax = 100_000
		m, other := w.mount(t, Config{DirtyMax: dirtyMax, InlineMax: -1}), w.mount(t, Config{})
		wanted, full := m.create("wanted"), m.create("full")
		g := m.block("stage")
		full.mustWrite(t, pattern(1, dirtyMax-1000), 0)
		written := make(chan error, 1)
		go func() {
			_, err := wanted.Write(ctxT(t), pattern(2, 5000), 0)
			written <- err
		}()
		<-g.reached // the writer has had everything flushed, and waits
		if a, err := other.Lookup(ctxT(t), fs.RootIno, "wanted"); err != nil || a.Size != 0 {
			t.Errorf("the other mount sees %d bytes, %v", a.Size, err)
		}
		select {
		case err := <-written:
			t.Fatalf("the writer did not wait: %v", err)
		default:
		}
		close(g.open)
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		wanted.mustFlush(t)
		w.mount(t, Config{}).open("wanted", rw).mustBe(t, pattern(2, 5000))
	})
}
