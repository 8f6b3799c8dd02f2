package blob

import "context"

type ownCopyKey struct{}

// WithOwnCopy returns a context for a Get that asks a node for the copy on its own disk. Otherwise
// a node that does not have the blob may compute the bytes from other blobs, and the reply does
// not show whether the node has a copy.
func WithOwnCopy(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownCopyKey{}, true)
}

// WantsOwnCopy reports whether ctx is from WithOwnCopy.
func WantsOwnCopy(ctx context.Context) bool { return ctx.Value(ownCopyKey{}) != nil }

type progressKey struct{}

// WithProgress returns a context for a Stage that reports its progress. A store that sends the blob
// over the network calls sent whenever it has handed more bytes to the connection. So a caller can
// tell a slow link from a node that hangs. The store calls sent from any goroutine; sent must not
// block. If ctx has such a function already, both are called.
func WithProgress(ctx context.Context, sent func(bytes int)) context.Context {
	if outer, ok := ctx.Value(progressKey{}).(func(int)); ok {
		inner := sent
		sent = func(bytes int) { inner(bytes); outer(bytes) }
	}
	return context.WithValue(ctx, progressKey{}, sent)
}

// ProgressOf returns the function that WithProgress has added to ctx. It is never nil.
func ProgressOf(ctx context.Context) (sent func(bytes int)) {
	if sent, ok := ctx.Value(progressKey{}).(func(int)); ok {
		return sent
	}
	return func(int) {}
}
