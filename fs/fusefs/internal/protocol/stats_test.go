package protocol

import (
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestStats_CountLatenciesInBuckets(t *testing.T) {
	var c Counters
	for _, took := range []time.Duration{0, 50 * time.Microsecond, 51 * time.Microsecond, time.Second, time.Hour} {
		c.Begin(OpRead)
		c.End(OpRead, took, map[time.Duration]fuse.Status{time.Second: fuse.ENOENT, time.Hour: fuse.EIO}[took])
	}
	c.Begin(OpWrite)
	c.Begin(OpSetlkw)
	c.Read.Add(100)
	s := c.Load()
	read := s.Ops[OpRead]
	want := map[time.Duration]uint64{50 * time.Microsecond: 2, 100 * time.Microsecond: 1, time.Second: 1}
	for i, bound := range LatencyBounds() {
		if read.Buckets[i] != want[bound] {
			t.Errorf("up to %v: %d, want %d", bound, read.Buckets[i], want[bound])
		}
	}
	if read.Count != 5 || read.Errors != 2 {
		t.Errorf("%+v", read)
	}
	if a := s.Activity(); a.Ops != 5 || a.Errors != 1 || a.InFlight != 1 || a.ReadBytes != 100 ||
		a.BusyNanos != uint64(time.Hour+time.Second+101*time.Microsecond) {
		t.Errorf("%+v", a)
	}
}
