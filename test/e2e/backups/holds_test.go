package backups

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestHeldSnapshots_StopNeitherBackupsNorMirrors(t *testing.T) {
	harness.Parallel(t)
	c, mirror, place := harness.StartCluster(t, 1), harness.StartCluster(t, 1), t.TempDir()
	m := c.Mount()
	run := func(in *harness.Cluster, args ...string) string {
		t.Helper()
		r := in.Dfs(in.Addrs(), args...)
		must.Succeed(t, r.Failure())
		return r.Out
	}
	names := func() (names []string) {
		var list []fs.Snapshot
		must.Succeed(t, json.Unmarshal([]byte(run(c, "snapshot", "ls", "--json")), &list))
		for _, s := range list {
			names = append(names, s.Name)
		}
		return names
	}
	round := func() {
		m.Sh(time.Minute, "echo more >>file; sync file")
		run(c, "backup", place, "--snapshot")
		run(mirror, "mirror", "follow", "dfs://"+c.Addrs(), "--once", "--keep", "1")
	}
	round()
	held := names()
	run(c, append([]string{"snapshot", "hold"}, held...)...)
	for range 2 {
		round()
	}
	run(c, "snapshot", "create", "other")
	if r := c.Dfs(c.Addrs(), "snapshot", "rm", held[0], "other"); r.Failure() == nil || !strings.Contains(r.Err, "it is held") {
		t.Errorf("the removal of a held snapshot: %s", r.Err)
	}
	if now := names(); len(held) != 2 || !slices.Equal(now[:2], held) || slices.Contains(now, "other") {
		t.Fatalf("the snapshots are %q, and %q are held", now, held)
	}
	run(c, append([]string{"snapshot", "release"}, held...)...)
	round()
	if now := names(); slices.Contains(now, held[0]) || slices.Contains(now, held[1]) {
		t.Errorf("the snapshots are %q, although %q were released", now, held)
	}
}
