package space

import (
	"testing"

	"dfs/fs"
)

func TestDrain_ObjectsOnlyIfItCannotSucceed(t *testing.T) {
	const gib = 1 << 30
	server := func(id fs.NodeID, freeGiB uint64) fs.NodeInfo {
		return fs.NodeInfo{ID: id, State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 100 * gib, DiskFreeBytes: freeGiB * gib}}
	}
	down, witness := fs.NodeInfo{ID: "d", State: fs.NodeDead}, server("d", 99)
	witness.Witness, witness.Draining = true, true
	for name, c := range map[string]struct {
		a, d    fs.NodeInfo // a is drained; b and c have 20 GiB free, and 10 GiB are on a, b and c
		servers int
		bytes   uint64
	}{
		"there is room":                  {server("a", 50), server("d", 10), 0, 0},
		"the only target is too small":   {server("a", 50), server("d", 4), 0, 6 * gib},
		"the data is compressed":         {server("a", 96), server("d", 4), 0, 0},
		"the only target is down":        {server("a", 50), down, 0, 0},
		"only a witness lacks the blobs": {server("a", 50), witness, 1, 0},
	} {
		d := NewDrain([]fs.NodeInfo{c.a, server("b", 20), server("c", 20), c.d}, "a")
		for range 10 {
			d.Add([]fs.NodeID{"c", "a", "b"}, 3, gib)
		}
		if servers, bytes := d.Lack(); servers != c.servers || bytes != c.bytes {
			t.Errorf("%s: it lacks %d servers and %d bytes, want %d and %d", name, servers, bytes, c.servers, c.bytes)
		}
	}

	d := NewDrain([]fs.NodeInfo{server("a", 50), server("b", 2), server("c", 2), server("d", 2)}, "a")
	for _, other := range []fs.NodeID{"b", "c", "d"} {
		d.Add([]fs.NodeID{"a", other}, 2, 3*gib)
	}
	if _, bytes := d.Lack(); bytes != 3*gib {
		t.Errorf("each blob fits, but not all: it lacks %d bytes, want 3 GiB", bytes)
	}
}
