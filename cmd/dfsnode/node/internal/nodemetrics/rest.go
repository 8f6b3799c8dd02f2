package nodemetrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"dfs/cmd/internal/metrics"
	"dfs/fs"
	"dfs/fs/rest"
)

// REST counts the requests for files over HTTP.
type REST struct {
	seconds *prometheus.HistogramVec
	errors  *prometheus.CounterVec
	bytes   *prometheus.CounterVec

	ops, failed, nanos, read, written atomic.Uint64
}

func newREST() *REST {
	return &REST{
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "dfs_rest_request_seconds", Buckets: metrics.Seconds(),
			Help: "Time to answer an HTTP request for files, its body included, by kind."}, []string{"operation"}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_rest_errors_total",
			Help: "HTTP requests for files that failed, \"not_found\" included, by kind and by the code of the error."},
			[]string{"operation", "code"}),
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_rest_data_bytes_total",
			Help: "Bytes of file content in requests (direction in) and answers (out)."}, []string{"direction"}),
	}
}

// Observe records a request. It is the rest.Config.Observe of the front end.
func (m *REST) Observe(d rest.Done) {
	m.seconds.WithLabelValues(d.Operation).Observe(d.Took.Seconds())
	m.bytes.WithLabelValues("in").Add(float64(d.Written))
	m.bytes.WithLabelValues("out").Add(float64(d.Read))
	m.ops.Add(1)
	m.nanos.Add(uint64(d.Took))
	m.read.Add(d.Read)
	m.written.Add(d.Written)
	if d.Code != "" {
		m.errors.WithLabelValues(d.Operation, d.Code).Inc()
		m.failed.Add(1)
	}
}

// Activity returns the sum over all requests.
func (m *REST) Activity() fs.Activity {
	return fs.Activity{Ops: m.ops.Load(), Errors: m.failed.Load(), BusyNanos: m.nanos.Load(), ReadBytes: m.read.Load(),
		WriteBytes: m.written.Load()}
}
