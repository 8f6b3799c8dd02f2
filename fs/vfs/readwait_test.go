package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestRead_WaitsForStorageUntilItsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{OpTimeout: 30 * time.Second})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		m.sw.set("get", fs.ErrUnavailable)
		began := time.Now()
		_, err := h.Read(t.Context(), make([]byte, 10), 0)
		if fs.CodeOf(err) != fs.CodeUnavailable || time.Since(began) != 30*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		time.AfterFunc(25*time.Second, func() { m.sw.set("get", nil) })
		must.Get(h.Read(t.Context(), make([]byte, 10), 0))
	})
}

func TestRead_OfDataThatIsGoneIsAnIOErrorAndNotStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		h := w.mount(t, Config{Hard: true}).create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		must.Succeed(t, w.store.Delete(ctxT(t), []fs.BlobID{w.onlyBlob(t)}))
		if _, err := h.Read(ctxT(t), make([]byte, 10), 0); fs.CodeOf(err) != fs.CodeCorrupt {
			t.Errorf("got %v", err)
		}
	})
}
