package backups

import (
	"os"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestBackupAndMirror_ShowInTopAndKeepTheirRate(t *testing.T) {
	harness.Parallel(t)
	from, to := harness.StartCluster(t, 1), harness.StartCluster(t, 1)
	from.Mount().Sh(time.Minute, "for f in $(seq 40); do head -c 256K /dev/urandom >$f; sync $f; done")
	run := func(c *harness.Cluster, shownIn []*harness.Cluster, args ...string) {
		began, ended := time.Now(), make(chan error, 1)
		go func() { ended <- c.Dfs(c.Addrs(), append(args, "--rate", "700KiB")...).Failure() }()
		for _, c := range shownIn {
			must.Eventually(t, time.Minute, func() error {
				return rig.Dfs(c, c.Addrs(), 0, []string{"  dfs  "}, "top", "--once", "--interval", "500ms")
			})
		}
		if args[0] == "backup" {
			rig.Operate(t, c, 0, "limit", "set", must.Get(os.Hostname())+":dfs backup", "--bytes", "1GiB")
		}
		must.Succeed(t, <-ended)
		if took := time.Since(began); took < 14*time.Second {
			t.Errorf("dfs %s has copied 10 MiB in %v", args[0], took)
		}
	}
	run(from, []*harness.Cluster{from}, "backup", t.TempDir())
	run(to, []*harness.Cluster{from, to}, "mirror", "follow", "dfs://"+from.Addrs(), "--once")
}
