package vfs

import (
	"context"
	"math/rand/v2"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// Origin is the session under which a request began. After that session has ended the request
// changes nothing, and fails with ErrFenced. If the session had file locks, it reads nothing
// either.
type Origin = session.Origin

// OriginOf returns the origin of the request with a number in the Queue.
func (f *FS) OriginOf(request uint64) *Origin { return f.client.Origins.Of(request) }

// WithOrigin returns the context for all calls that serve one request. With another context, each
// call is a request of its own.
func WithOrigin(ctx context.Context, o *Origin) context.Context { return session.WithOrigin(ctx, o) }

// AsOneRemoval returns the context for a request that removes a tree name by name. The trash then
// knows that these names have gone together; see fs.Actor.Process.
func AsOneRemoval(ctx context.Context) context.Context {
	by := session.ActorOf(ctx)
	if by.Known {
		by.Process = rand.Uint64() | 1
	}
	return session.WithActor(ctx, by)
}

// WithActor returns the context for a request whose changes the trash and the audit log ascribe to somebody.
func WithActor(ctx context.Context, by fs.Actor) context.Context { return session.WithActor(ctx, by) }
