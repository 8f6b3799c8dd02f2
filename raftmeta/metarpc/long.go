package metarpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metapb"
)

// replies is the stream of a call that serveLong serves.
type replies[Rep any] = grpc.ServerStreamingClient[Rep]

// callLong makes a call that serveLong serves, at the first node that replies. take gets each
// message. If the call fails, another node is asked, unless take has returned true for begun.
func callLong[Rep any](ctx context.Context, c *Client, addrs []string,
	open func(context.Context, metapb.ClusterClient) (replies[Rep], error),
	take func(*Rep) (begun bool, err error)) error {
	openAt := func(ctx context.Context, conn grpc.ClientConnInterface) (replies[Rep], error) {
		return open(ctx, metapb.NewClusterClient(conn))
	}
	return firstReply(addrs, func(addr string) (bool, error) {
		again, err := callLongAt(ctx, c, addr, openAt, take)
		return again && err != nil && ctx.Err() == nil, err
	})
}

func callLongAt[Rep any](ctx context.Context, c *Client, addr string,
	open func(context.Context, grpc.ClientConnInterface) (replies[Rep], error),
	take func(*Rep) (begun bool, err error)) (again bool, err error) {
	conn, err := c.cfg.Dial(addr)
	if err != nil {
		return true, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.base, func() { cancel(fs.ErrClosed) })()
	silence := time.AfterFunc(watchSilence, func() { cancel(noReply(watchSilence)) })
	defer silence.Stop()
	begun := false
	stream, err := open(ctx, conn)
	for err == nil {
		var r *Rep
		if r, err = stream.Recv(); err != nil {
			break
		}
		silence.Stop() // take may be slow
		b, failed := take(r)
		if begun = begun || b; failed != nil {
			return false, failed
		}
		silence.Reset(watchSilence)
	}
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return !begun, cause
	}
	if s := status.Convert(err); s.Code() == codes.Unimplemented && len(s.Details()) == 0 {
		return true, errUnknownCall
	}
	again, err = retryable(err)
	return again && !begun, err
}

// serveLong serves a check or dump of the metadata, which may take hours.
func serveLong[Rep any](s *clusterServer, out grpc.ServerStreamingServer[Rep],
	call func(ctx context.Context, send func(*Rep) error) error) error {
	if s.to.Auditor == nil {
		return rpcerr.ToStatus(notServed("checks and dumps of the metadata"))
	}
	select {
	case s.audits <- struct{}{}:
		defer func() { <-s.audits }()
	default:
		return rpcerr.ToStatus(fmt.Errorf("this node already makes %d checks or dumps of the metadata: %w", auditsMax,
			fs.ErrUnavailable))
	}
	return keepAlive(out, call)
}

// keepAlive runs a long call. Until it ends, the client gets at least one message every second, so
// that it notices a node that hangs.
func keepAlive[Rep any](out grpc.ServerStreamingServer[Rep], call func(ctx context.Context, send func(*Rep) error) error) error {
	ctx, cancel := context.WithCancel(out.Context())
	var sending sync.Mutex
	send := func(r *Rep) error {
		sending.Lock()
		defer sending.Unlock()
		return out.Send(r)
	}
	var alive sync.WaitGroup
	alive.Go(func() {
		for retry.Sleep(ctx, aliveInterval) == nil && send(new(Rep)) == nil {
		}
	})
	err := call(ctx, send)
	cancel()
	alive.Wait()
	if err != nil {
		return rpcerr.ToStatus(err)
	}
	return nil
}
