package session

import (
	"context"

	"dfs/fs/lazycontext"
)

const requestKey lazycontext.Key = "request"

// WithRequest returns the context for a request of the front end that changes one thing, and has a
// number.
func WithRequest(ctx context.Context, number uint64) context.Context {
	return context.WithValue(ctx, requestKey, number)
}

// RequestOf returns that number, or 0.
func RequestOf(ctx context.Context) uint64 {
	number, _ := ctx.Value(requestKey).(uint64)
	return number
}
