package diskcache

import (
	"testing"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestCacheOnAFullDisk_GivesBackOnlyWhatIsNeeded(t *testing.T) {
	tier.Slow.Test(t)
	const mib, cached, later = 1 << 20, 64, 16
	loopdisk.OnEach(t, 200*mib, func(t *testing.T, dir string) {
		w := newWorld(t)
		w.dir = dir
		c := w.open(1 << 30)
		store := func(n int) error {
			b := blob.New(fs.BlobID{Session: 7, Counter: uint64(n + 1)}, make([]byte, mib))
			must.Get(w.src.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 7, Seq: 1}, Epoch: 1}, b))
			info := b.Info(nil)
			return c.store(&save{info: info, Range: *must.Get(w.src.Get(t.Context(), &info, 0, mib))})
		}
		for n := range cached {
			must.Succeed(t, store(n))
		}
		total, _, err := durable.DiskSpace(dir)
		must.Succeed(t, err)
		loopdisk.Fill(t, dir+"-foreign", int64(total/20)-mib)
		for n := range later {
			_ = store(cached + n) // some find the disk full
		}
		if c.used < cached*mib*3/4 {
			t.Errorf("the cache has kept %d of %d MiB", c.used/mib, cached)
		}
	})
}
