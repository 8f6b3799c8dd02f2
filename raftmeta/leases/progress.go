package leases

import (
	"context"
	"time"
)

type progressKey struct{}

// WithStallTimeout is context.WithTimeoutCause for a call that uses Settle. The time starts again whenever
// a session has released a part of its leases, because all sessions together may have millions.
func WithStallTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(d, func() { cancel(cause) })
	return context.WithValue(ctx, progressKey{}, func() { timer.Reset(d) }), func() { timer.Stop(); cancel(nil) }
}

func noteProgress(ctx context.Context) {
	if restart, ok := ctx.Value(progressKey{}).(func()); ok {
		restart()
	}
}
