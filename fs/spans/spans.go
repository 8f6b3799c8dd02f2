// Package spans creates OpenTelemetry spans, which show the steps of a request. The code that
// begins a trace needs a Tracer. All code below it finds the trace in the context. Without a trace,
// a span costs one look-up in the context.
//
// Caveat: spans leave the cluster. They must contain only kinds of operations, numbers and error
// codes, never names or contents of files.
package spans

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
)

// Tracer begins traces. nil: tracing is off.
type Tracer = trace.Tracer

// Name is the name of our instrumentation library in spans.
const Name = "dfs"

// Span is one step of a request. All methods may be called on nil, which means that the step is not
// traced.
type Span struct{ span trace.Span }

// Begin begins a new trace, or a span in the trace that ctx belongs to.
func Begin(ctx context.Context, t Tracer, name string, kind trace.SpanKind) (context.Context, *Span) {
	if t == nil {
		return ctx, nil
	}
	ctx, s := t.Start(ctx, name, trace.WithSpanKind(kind))
	if !s.IsRecording() {
		return ctx, nil
	}
	if id := fs.RequestID(ctx); id != "" {
		s.SetAttributes(attribute.String("dfs.request", id))
	}
	return ctx, &Span{s}
}

// Start begins a span in the trace that ctx belongs to. It returns nil if there is none.
func Start(ctx context.Context, name string, kind trace.SpanKind) (context.Context, *Span) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, nil
	}
	return Begin(ctx, parent.TracerProvider().Tracer(Name), name, kind)
}

// End ends the span. Of an error it records only the code, not the text.
func (s *Span) End(err error) {
	if s == nil {
		return
	}
	if err != nil {
		s.span.SetStatus(codes.Error, fs.FromCode(fs.CodeOf(err)).Error())
	}
	s.span.End()
}

// Number adds a number to the span.
func (s *Span) Number(key string, n int64) {
	if s != nil {
		s.span.SetAttributes(attribute.Int64("dfs."+key, n))
	}
}

// Parent returns the span of ctx. Work that outlives ctx, or runs in parallel, can become a part of
// its trace; see Under.
func Parent(ctx context.Context) trace.SpanContext { return trace.SpanContextFromContext(ctx) }

// Under returns a context that belongs to the trace of parent, or ctx if parent is not valid.
func Under(ctx context.Context, parent trace.SpanContext) context.Context {
	if !parent.IsValid() {
		return ctx
	}
	return trace.ContextWithSpanContext(ctx, parent)
}
