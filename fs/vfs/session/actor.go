package session

import (
	"context"

	"dfs/fs"
	"dfs/fs/lazycontext"
)

const actorKey lazycontext.Key = "actor"

// WithActor returns the context for a request of a user or an account.
func WithActor(ctx context.Context, by fs.Actor) context.Context {
	return context.WithValue(ctx, actorKey, by)
}

// ActorOf returns the actor of a request, which may be unknown.
func ActorOf(ctx context.Context) fs.Actor {
	by, _ := ctx.Value(actorKey).(fs.Actor)
	return by
}
