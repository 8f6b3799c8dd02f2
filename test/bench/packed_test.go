package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// packedTree makes 5,000 files of 2,000 bytes in 100 directories.
const packedTree = `for d in $(seq 100); do mkdir $d; head -c 100000 /dev/urandom | split -b 2000 - $d/; done; sync .`

// BenchmarkPacked reads a tree of small files through new mounts of two clusters, in turns. Only one of
// the clusters has moved the files into blobs. It reports the median of the ratios of the times.
func BenchmarkPacked(b *testing.B) {
	packed := harness.StartCluster(b, 3, "--compact-every", "2s")
	inline := harness.StartCluster(b, 3, "--compact-every", "0s")
	mounts := []*harness.Mount{packed.Mount(), inline.Mount()}
	for _, m := range mounts {
		m.Sh(time.Minute, packedTree)
	}
	must.Eventually(b, time.Minute, func() error {
		return atMost("inline bytes", 5000*2000-must.Get(packed.Status()).Blobs.LiveBytes, 0)
	})
	for b.Loop() {
		for order, filter := range map[string]string{"listed": "cat", "random": "shuf"} {
			var ratios []float64
			for range 9 {
				var took [2]time.Duration
				for n, m := range mounts {
					m.Unmount()
					m.Start(nil)
					began := time.Now()
					m.Sh(time.Minute, fmt.Sprintf("find . -type f | %s | xargs cat >/dev/null", filter))
					took[n] = time.Since(began)
				}
				ratios = append(ratios, took[0].Seconds()/took[1].Seconds())
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], order+"-ratio")
		}
	}
	b.ReportMetric(0, "ns/op") // removes this metric from the output
}
