package vfs

import (
	"context"

	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// A front end whose process can be replaced serves a request again if that process has died before
// the reply. These methods keep the request from taking effect twice.

// Effect is what a request has done under an earlier process.
type Effect = redo.Effect

// WithRequest returns the context for a request that changes one thing. Numbers rise from request
// to request. The front end first calls EffectOf, and after its reply Answered.
func WithRequest(ctx context.Context, number uint64) context.Context {
	return session.WithRequest(ctx, number)
}

// EffectOf returns nil if a request has changed nothing so far. Otherwise the front end only
// replies. After an error, the request may have taken effect.
func (f *FS) EffectOf(ctx context.Context) (*Effect, error) { return f.writer.EffectOf(ctx) }

// Answered is called when the reply to a request is sent.
func (f *FS) Answered(number uint64) { f.redo.Answered(redo.Request(number)) }

// KeepEffects is called before Resume, with the requests of earlier processes that have no reply.
func (f *FS) KeepEffects(unanswered map[uint64]bool) {
	for _, request := range f.redo.Requests() {
		if !unanswered[uint64(request)] {
			f.redo.Answered(request)
		}
	}
}
