// The simulation compiles its own standard library, and takes much longer if that includes net/http.
//go:build !seeded

package spans

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Header is the HTTP header that carries a trace to another machine (W3C Trace Context).
const Header = "traceparent"

// Carry returns the value of Header for a request to another machine; empty if ctx has no trace.
func Carry(ctx context.Context) string {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ""
	}
	c := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, c)
	return c[Header]
}

// Take returns a context that belongs to the trace in the Header of a request. It ignores an
// invalid header.
func Take(ctx context.Context, header string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{Header: header})
}
