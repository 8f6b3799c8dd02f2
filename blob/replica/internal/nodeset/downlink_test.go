package nodeset

import (
	"errors"
	"sync"
	"testing"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

func TestLargeGets_AreHedgedUnlessTheyWaitForTheOwnLink(t *testing.T) {
	const gets, size = 8, 256 << 10
	for _, tc := range []struct {
		name           string
		delay          time.Duration // of the first node
		bytesPerSecond float64       // that the machine receives
		hedged         bool
		within         time.Duration
	}{
		{"the replies fill the link", time.Second, gets * size, false, time.Second},
		{"the node hangs, and the link is nearly idle", hangs, 10_000, true, getHedgeDelayUnknown},
		{"the node hangs, and others fill a fast link", hangs, 1e9, true, 2 * getHedgeDelayUnknown},
		{"the node hangs, and others fill a slow link", hangs, 1e6, true, 4 * time.Second},
	} {
		simulate(t, 3, func(t *testing.T, c *cluster) {
			b := blob.New(fs.BlobID{Session: 1, Counter: 1}, make([]byte, size))
			voters, err := c.set.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b)
			if err != nil {
				t.Fatal(err)
			}
			info, start, before := b.Info(voters), time.Now(), c.disks["b"].calls.Load()
			c.disks["a"].delay = tc.delay
			c.set.pool.Received = func() uint64 { return uint64(time.Since(start).Seconds() * tc.bytesPerSecond) }
			var all sync.WaitGroup
			for range gets {
				all.Go(func() {
					if _, err := c.set.Get(t.Context(), &info, 0, size); err != nil {
						t.Errorf("%s: %v", tc.name, err)
					}
				})
			}
			all.Wait()
			if hedged, took := c.disks["b"].calls.Load() > before, time.Since(start); hedged != tc.hedged || took > tc.within {
				t.Errorf("%s: hedged: %v, after %v", tc.name, hedged, took)
			}
		})
	}
}

func TestGet_OutlastsItsTimeoutOnlyWhileItsReplyMayBeArriving(t *testing.T) {
	const size = 1 << 20
	for bytesPerSecond, want := range map[float64]error{100: fs.ErrUnavailable, 100e3: nil, 1e9: fs.ErrUnavailable} {
		simulate(t, 3, func(t *testing.T, c *cluster) {
			b := blob.New(fs.BlobID{Session: 1, Counter: 1}, make([]byte, size))
			info := b.Info(must.Get(c.set.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b)))
			for _, disk := range c.disks {
				disk.delay = 25 * time.Second
			}
			start := time.Now()
			c.set.pool.Received = func() uint64 { return uint64(time.Since(start).Seconds() * bytesPerSecond) }
			if _, err := c.set.Get(t.Context(), &info, 0, size); !errors.Is(err, want) {
				t.Errorf("at %v bytes a second: %v, want %v", bytesPerSecond, err, want)
			}
		})
	}
}
