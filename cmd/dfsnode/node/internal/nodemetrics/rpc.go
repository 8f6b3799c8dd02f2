package nodemetrics

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"dfs/cluster/rpcerr"
	"dfs/cmd/internal/metrics"
	"dfs/fs"
)

// RPC counts the RPCs that this node serves, by service and method. It does not measure
// streams, which last as long as a mount.
type RPC struct {
	log     *slog.Logger
	seconds *prometheus.HistogramVec
	errors  *prometheus.CounterVec
	bytes   *prometheus.CounterVec

	ops, failed, nanos, read, written atomic.Uint64
	inFlight                          atomic.Int64
}

func newRPC(log *slog.Logger) *RPC {
	labels := []string{"service", "operation"}
	return &RPC{
		log: log,
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "dfs_rpc_seconds", Buckets: metrics.Seconds(),
			Help: "Time to answer a call, by service (meta, blobs, admin, peer) and kind."}, labels),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_rpc_errors_total",
			Help: "Calls answered with an error, \"no such file\" and \"not the leader\" included."}, labels),
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_rpc_data_bytes_total",
			Help: "Bytes of file data in calls (direction in) and their answers (out)."}, []string{"direction"}),
	}
}

// withData is a request or a response with file data.
type withData interface{ GetData() []byte }

// Unary is a gRPC interceptor that counts an RPC.
func (m *RPC) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	service, operation := split(info.FullMethod)
	began := time.Now()
	isWork := servesFiles(service) && !strings.EqualFold(operation, "lock") // waiting for a lock is no load
	if isWork {
		m.inFlight.Add(1)
		defer m.inFlight.Add(-1)
	}
	rep, err := handler(ctx, req)
	took := time.Since(began)
	m.seconds.WithLabelValues(service, operation).Observe(took.Seconds())
	if servesFiles(service) {
		m.ops.Add(1)
	}
	if isWork {
		m.nanos.Add(uint64(took))
	}
	if err != nil {
		m.errors.WithLabelValues(service, operation).Inc()
		code := fs.CodeOf(rpcerr.FromStatus(err))
		if service == "blobs" || service == "meta" && code != fs.CodeNotExist && code != fs.CodeNoXattr {
			m.failed.Add(1)
		}
		m.report(ctx, service, operation, err)
		return rep, err
	}
	if service == "blobs" {
		m.written.Add(m.data(req, "in"))
		m.read.Add(m.data(rep, "out"))
	}
	return rep, nil
}

// Written counts the file data of a call that has brought it in pieces.
func (m *RPC) Written(bytes int) {
	m.bytes.WithLabelValues("in").Add(float64(bytes))
	m.written.Add(uint64(bytes))
}

// servesFiles reports whether a service serves file operations. "dfs top" shows only these, and
// neither its own requests nor those between nodes.
func servesFiles(service string) bool { return service == "meta" || service == "blobs" }

// report logs a failed RPC with the request id that is also in the caller's log: internal errors
// and damaged data at level error, all others at level debug.
func (m *RPC) report(ctx context.Context, service, operation string, err error) {
	level := slog.LevelDebug
	switch fs.CodeOf(rpcerr.FromStatus(err)) {
	case fs.CodeInternal, fs.CodeCorrupt:
		if ctx.Err() == nil {
			level = slog.LevelError
		}
	}
	m.log.Log(ctx, level, "RPC failed", "service", service, "operation", operation, "request", fs.RequestID(ctx), "err", err)
}

// data counts the file data in a message and returns its length.
func (m *RPC) data(msg any, direction string) uint64 {
	carrier, ok := msg.(withData)
	if !ok {
		return 0
	}
	n := len(carrier.GetData())
	m.bytes.WithLabelValues(direction).Add(float64(n))
	return uint64(n)
}

// Activity returns the sum over the RPCs for files.
func (m *RPC) Activity() fs.Activity {
	return fs.Activity{Ops: m.ops.Load(), Errors: m.failed.Load(), BusyNanos: m.nanos.Load(),
		InFlight: uint64(max(0, m.inFlight.Load())), ReadBytes: m.read.Load(), WriteBytes: m.written.Load()}
}

// services maps gRPC services to the values of the label "service". All others are "other".
var services = map[string]string{"dfs.meta.v1.Meta": "meta", "dfs.meta.v1.Cluster": "admin", "dfs.blob.v1.Blobs": "blobs",
	"dfs.blob.v1.Chain": "blobs", "dfs.cluster.v1.Cluster": "peer", "grpc.health.v1.Health": "health"}

// split splits a method such as "/dfs.meta.v1.Meta/OpenSession" into the labels "meta" and
// "open_session".
func split(fullMethod string) (service, operation string) {
	name, method, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	service, ok := services[name]
	if !ok {
		service = "other"
	}
	out := &strings.Builder{}
	for i, r := range method {
		if unicode.IsUpper(r) && i > 0 {
			out.WriteByte('_')
		}
		out.WriteRune(unicode.ToLower(r))
	}
	return service, out.String()
}
