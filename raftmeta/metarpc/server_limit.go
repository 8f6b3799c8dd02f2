package metarpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// limiter limits how many requests are served at once, and how many may wait for that. A request
// that takes long probably waits for a lease, and other requests are needed to release that lease.
// So after blockedAfter it makes room for another request and counts as blocked instead.
type limiter struct {
	running chan struct{}
	waiting chan struct{}
	blocked chan struct{} // requests that are being served but no longer count as running
}

func newLimiter() *limiter {
	return &limiter{running: make(chan struct{}, requestsMax), waiting: make(chan struct{}, waitingMax),
		blocked: make(chan struct{}, blockedMax)}
}

func (l *limiter) acquire(ctx context.Context) error {
	select {
	case l.running <- struct{}{}:
		return nil
	default:
	}
	select {
	case l.waiting <- struct{}{}:
	default:
		return fmt.Errorf("%d requests are waiting already, which is the limit: %w", cap(l.waiting), fs.ErrUnavailable)
	}
	defer func() { <-l.waiting }()
	select {
	case l.running <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// track watches a request that has acquired a slot. If the request takes long, it moves from
// running to blocked, unless too many are blocked already. The returned function ends the request.
func (l *limiter) track() (leave func()) {
	var mu sync.Mutex
	place := l.running
	timer := time.AfterFunc(blockedAfter, func() {
		mu.Lock()
		defer mu.Unlock()
		if place == nil {
			return // the request has ended
		}
		select {
		case l.blocked <- struct{}{}:
			<-l.running
			place = l.blocked
		default:
		}
	})
	return func() {
		timer.Stop()
		mu.Lock()
		defer mu.Unlock()
		<-place
		place = nil
	}
}

// serve handles one request: it validates it, waits for a slot, calls the implementation and
// converts the result.
func serve[Req, Out, Rep any](ctx context.Context, l *limiter, req Req, check func(Req) error,
	call func(context.Context) (Out, error), convert func(Out) *Rep) (*Rep, error) {
	if err := check(req); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	ctx, leases, err := withLeaseCall(ctx, req)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	if err := l.acquire(ctx); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	defer l.track()()
	out, err := call(ctx)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	rep := convert(out)
	addLeases(rep, leases)
	return rep, nil
}

// identity is the conversion for results that need none.
func identity[T any](t *T) *T { return t }

func noCheck[T any](T) error { return nil }
