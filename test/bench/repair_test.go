package bench

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

var (
	repairBlobs = flag.Int("repair.blobs", 100_000, "blobs in the cluster of BenchmarkSmallBlobRepair")
	repairLost  = flag.Int("repair.lost", 50_000, "of these, blobs with a copy on the node that dies")
)

// BenchmarkSmallBlobRepair kills one of four nodes. The blobs have 100 bytes and two copies.
func BenchmarkSmallBlobRepair(b *testing.B) {
	c := harness.StartCluster(b, 4, "--replicas", "2", "--replace-after", "3s", "--compact-every", "0")
	victim := c.Follower()
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == victim })
	harness.OpenMetaSession(b, c.Addrs()).StoreSmallBlobs(*repairBlobs, func(i int) []*harness.Node {
		if first := rand.IntN(3); i%(*repairBlobs / *repairLost) > 0 {
			return []*harness.Node{others[first], others[(first+1)%3]}
		}
		return []*harness.Node{others[rand.IntN(3)], victim}
	})
	leader := c.Leader()
	await := func(reached func(*fs.Relocation) bool) (s *fs.Status) {
		must.Eventually(b, time.Hour, func() (err error) {
			if s, err = c.Status(leader); err == nil && !reached(&s.Relocation) {
				err = fmt.Errorf("%+v", s.Relocation)
			}
			return err
		})
		return s
	}
	for b.Loop() {
		victim.Kill()
		first := await(func(r *fs.Relocation) bool { return r.Running })
		last := await(func(r *fs.Relocation) bool { return r.AtRiskBytes == [4]uint64{} && !r.Running })
		copied := float64(last.Upkeep.Repaired - first.Upkeep.Repaired)
		b.ReportMetric(copied, "blobs")
		b.ReportMetric(copied/last.Time.Std().Sub(first.Time.Std()).Seconds(), "blobs/s")
		b.ReportMetric(copied/float64(last.Commit-first.Commit), "blobs/entry")
	}
}
