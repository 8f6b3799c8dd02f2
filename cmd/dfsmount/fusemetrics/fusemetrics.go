// Package fusemetrics exports the statistics of a mount as Prometheus metrics.
package fusemetrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"dfs/cmd/internal/metrics"
	"dfs/fs/fusefs"
)

// NewRegistry returns a registry with the metrics of a mount. stats returns the current statistics.
func NewRegistry(version string, stats func() fusefs.Stats) *prometheus.Registry {
	r := metrics.NewRegistry(version)
	r.MustRegister(collector(stats))
	return r
}

// collector is a prometheus.Collector that reads a mount's statistics at each scrape.
type collector func() fusefs.Stats

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	seconds = desc("dfs_fuse_request_seconds", "Time to answer a FUSE request, by operation.", "operation")
	failed  = desc("dfs_fuse_request_errors_total",
		"FUSE requests answered with an error, including \"no such file\", by operation.", "operation")
	inFlight  = desc("dfs_fuse_requests_in_flight", "FUSE requests in progress, by operation.", "operation")
	read      = desc("dfs_fuse_read_bytes_total", "File data that the kernel or dfs warm has read.")
	written   = desc("dfs_fuse_written_bytes_total", "File data that the kernel has written.")
	files     = desc("dfs_fuse_open_files", "Open file handles.")
	dirs      = desc("dfs_fuse_open_directories", "Open directory handles.")
	panics    = desc("dfs_fuse_panics_total", "Requests that ended in a panic, which is a bug in dfsmount.")
	aborted   = desc("dfs_fuse_interrupts_total", "Requests that a fatal signal interrupted.")
	uncovered = desc("dfs_fuse_uncovered_pages_total",
		"How often cached pages were dropped because they had been read without a lease.")
	direct = desc("dfs_fuse_direct_changes_total",
		"Changes that the leader has decided one by one, because other mounts were using the same file or directory.")
)

func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{seconds, failed, inFlight, read, written, files, dirs, panics, aborted,
		uncovered, direct} {
		ch <- d
	}
}

func (stats collector) Collect(ch chan<- prometheus.Metric) {
	s := stats()
	bounds := fusefs.LatencyBounds()
	for i := range s.Ops {
		o := &s.Ops[i]
		cumulative, sum := map[float64]uint64{}, uint64(0)
		for b, bound := range bounds {
			sum += o.Buckets[b]
			cumulative[bound.Seconds()] = sum
		}
		name := o.Op.String()
		// The counters are read one after the other, so a request may be in the buckets but not in
		// Count yet.
		ch <- prometheus.MustNewConstHistogram(seconds, max(o.Count, sum), o.Busy.Seconds(), cumulative, name)
		ch <- prometheus.MustNewConstMetric(failed, prometheus.CounterValue, float64(o.Errors), name)
		ch <- prometheus.MustNewConstMetric(inFlight, prometheus.GaugeValue, float64(o.InFlight), name)
	}
	for d, v := range map[*prometheus.Desc]uint64{
		read: s.Read, written: s.Written, panics: s.Panics, aborted: s.Interrupts, uncovered: s.Uncovered, direct: s.Direct,
	} {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v))
	}
	ch <- prometheus.MustNewConstMetric(files, prometheus.GaugeValue, float64(s.Files))
	ch <- prometheus.MustNewConstMetric(dirs, prometheus.GaugeValue, float64(s.Dirs))
}
