package fs

import (
	"context"
	"time"
)

// SendTime says when a call was sent, by the caller's clock. The leader's own clock may have stood
// still, so the leader relies on its read lease only for calls that have a SendTime; see
// raftmeta/consensus/DESIGN.md, "Read leases". The zero value means that the time is unknown.
type SendTime struct {
	Clock uint64        // a random number; only times of the same clock can be compared
	At    time.Duration // the clock never goes back, and goes on while its machine sleeps
}

type sendTimeKey struct{}

// WithSendTime attaches the SendTime of a call to its context. The server side does this.
func WithSendTime(ctx context.Context, t SendTime) context.Context {
	return context.WithValue(ctx, sendTimeKey{}, t)
}

// SendTimeOf returns the SendTime that WithSendTime attached, or the zero value.
func SendTimeOf(ctx context.Context) SendTime {
	t, _ := ctx.Value(sendTimeKey{}).(SendTime)
	return t
}

type noReadLeaseKey struct{}

// WithoutReadLease returns a context whose calls are sent without a SendTime. So the leader asks a
// majority before it replies, and the reply is current even if the caller's clock has stood still.
func WithoutReadLease(ctx context.Context) context.Context {
	return context.WithValue(ctx, noReadLeaseKey{}, true)
}

// AllowsReadLease reports whether ctx is not from WithoutReadLease. The client side uses it.
func AllowsReadLease(ctx context.Context) bool { return ctx.Value(noReadLeaseKey{}) == nil }
