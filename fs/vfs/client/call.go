package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/metacall"
	"dfs/fs/retry"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/session"
)

// WaitsMax bounds how long a call waits for flushes that make progress, in multiples of OpTimeout.
const WaitsMax = 10

// Forever is the OpTimeout of a hard mount. WaitsMax times as much still fits in a Duration.
const Forever = 20 * 365 * 24 * time.Hour

// IsOutage reports whether err only says that the cluster has not replied.
func IsOutage(err error) bool {
	code := fs.CodeOf(err)
	return code == fs.CodeUnavailable || code == fs.CodeTimeout || code == fs.CodeNotLeader
}

// Backoff returns how long the mount waits between attempts of a call to the cluster.
func Backoff() retry.Backoff {
	return retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}
}

// Bounded makes a call to the cluster that takes at most OpTimeout. If the leader says that the
// call waits for a mount that is still flushing, it is repeated, for at most WaitsMax times
// OpTimeout. After that the error is ErrUnavailable. If OpTimeout is Forever, the call is also
// repeated whenever the metadata client gives up, unless another cluster has replaced this one.
func Bounded[T any](ctx context.Context, c *Client, call func(context.Context) (T, error)) (T, error) {
	if c.cfg.Tasks.Stopped() {
		var none T
		return none, fs.ErrClosed
	}
	wait := Backoff()
	for end := time.Now().Add(WaitsMax * c.cfg.OpTimeout); ; {
		step, cancel := lazycontext.WithTimeout(ctx, min(c.cfg.OpTimeout, time.Until(end)))
		v, err := call(step)
		cancel()
		if errors.Is(err, fs.ErrStillFlushing) && ctx.Err() == nil && time.Now().Before(end) {
			continue
		}
		if c.cfg.OpTimeout == Forever && IsOutage(err) && !errors.Is(err, fs.ErrForeignNode) {
			if c.cfg.Tasks.Stopped() {
				return v, fs.ErrClosed
			}
			if wait.Sleep(ctx) == nil {
				continue
			}
			err = fmt.Errorf("%v: %w", err, ctx.Err())
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fs.Unavailable(err)
		}
		return v, err
	}
}

// Read makes a call to the leader that only reads, and caches nothing of the reply. The journal
// is committed first, as far as it changes the inodes in about.
func Read[T any](ctx context.Context, c *Client, read func(context.Context, fs.Meta) (T, error), about ...fs.Ino) (T, error) {
	return Ask(ctx, c, metacall.Read[T]{Call: read}, about...)
}

// Ask is Read for a request, which may ask for leases. The records in the reply go into the cache.
func Ask[T any](ctx context.Context, c *Client, call metacall.Request[T], about ...fs.Ino) (T, error) {
	if err := c.hooks.CommitJournal(ctx, about...); err != nil {
		var none T
		return none, err
	}
	return request[T]{call: call}.do(ctx, c)
}

// request is a call to the leader whose reply may bring leases and records.
type request[T any] struct {
	call metacall.Request[T]
	// learn adds the rest of the reply to the cache. It may be nil.
	learn func(cache.Reply, T, error)
}

// do sends the request until it has a reply; see Bounded and inSession.
func (r request[T]) do(ctx context.Context, c *Client) (T, error) {
	return retryInSession(ctx, c, func(ctx context.Context, s *session.Session) (T, error) {
		v, _, err := r.once(ctx, c, s)
		return v, err
	})
}

// once sends the request once. term is that of the leader, 0 if the leader does not support leases.
func (r request[T]) once(ctx context.Context, c *Client, s *session.Session) (v T, term uint64, err error) {
	call := c.cache.BeginCall()
	v, grant, err := r.call.Send(ctx, c.meta, &s.Session)
	undecodable := c.cache.EndCallWith(call, grant, func(a cache.Reply) {
		if r.learn != nil {
			r.learn(a, v, err)
		}
	})
	if undecodable != nil { // the mount will ask for these again
		c.log.Warn("the leader has sent records that cannot be read", "err", undecodable)
	}
	return v, grant.Term, err
}

// retryInSession combines Bounded and inSession.
func retryInSession[T any](ctx context.Context, c *Client, call func(context.Context, *session.Session) (T, error)) (T, error) {
	return Bounded(ctx, c, func(ctx context.Context) (T, error) {
		return inSession(ctx, c, func(s *session.Session) (T, error) { return call(ctx, s) })
	})
}

// inSession makes a call that changes no file under the current session. If that has ended, it
// repeats the call under the next one, if SessionFor allows that.
func inSession[T any](ctx context.Context, c *Client, call func(*session.Session) (T, error)) (T, error) {
	for {
		s, err := c.SessionFor(ctx)
		if err != nil {
			var none T
			return none, err
		}
		v, err := call(s)
		if fs.CodeOf(err) != fs.CodeFenced {
			return v, err
		}
		c.Fenced(s)
	}
}
