package freeing

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/space"
)

func TestStatfs_ShowsTheClassesOfAPolicyWhileTheyHaveRoom(t *testing.T) {
	const gib = 1 << 30
	cluster := func(fastFree ...uint64) space.Cluster {
		c := space.Cluster{Replicas: 3, MinReplicas: 2}
		for _, free := range fastFree {
			c.Nodes = append(c.Nodes, fs.NodeInfo{State: fs.NodeAlive, Load: fs.Load{Classes: fs.NodeClasses{
				{Class: "ssd", TotalBytes: 100 * gib, FreeBytes: free * gib},
				{Class: "hdd", TotalBytes: 900 * gib, FreeBytes: 800 * gib}}}})
		}
		return c
	}
	for name, c := range map[string]struct {
		all         space.Cluster
		policy      fs.Policy
		total, free int64 // GiB; 0: the figures of all disks apply
	}{
		"fast":             {cluster(40, 40, 40), fs.Policy{Class: "ssd"}, 100, 40},
		"slow":             {cluster(40, 40, 40), fs.Policy{Class: "hdd"}, 900, 800},
		"both":             {cluster(40, 40, 40), fs.Policy{Class: "ssd", OldAfter: 1e9, OldClass: "hdd"}, 0, 0},
		"any for old data": {cluster(40, 40, 40), fs.Policy{Class: "ssd", OldAfter: 1e9, OldClass: fs.PolicyAny}, 0, 0},
		"full":             {cluster(40, 40, 5), fs.Policy{Class: "ssd"}, 0, 0},
		"missing":          {cluster(40, 40, 40), fs.Policy{Class: "tape"}, 0, 0},
		"no policy":        {cluster(40, 40, 40), fs.Policy{}, 0, 0},
	} {
		var total, free int64
		if part, ok := OfClasses(c.all, c.policy); ok {
			total, free = part.Total()/gib, part.Free(space.Empty)/gib
		}
		if total != c.total || free != c.free {
			t.Errorf("%s: %d of %d GiB are free, want %d of %d", name, free, total, c.free, c.total)
		}
	}
}
