package metarpc

import (
	"cmp"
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

// attempt makes one attempt at a call, at one node.
type attempt func(ctx context.Context, v leaderRef, conn grpc.ClientConnInterface) error

// errInDoubt is a part of an error if an earlier attempt at the call may have been executed.
var errInDoubt = errors.New("an earlier attempt was not answered")

// retry repeats attempts at the leader until the cluster has replied or OpTimeout is over; see
// DESIGN.md.
func (c *Client) retry(ctx context.Context, what string, try attempt) error {
	opctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	// When the leader last said that the call waits for a mount that is flushing its changes.
	var flushing time.Time
	ended := func(err error) error {
		err = c.finalError(ctx, opctx, what, err)
		switch {
		case !errors.Is(opctx.Err(), context.DeadlineExceeded) || time.Since(flushing) >= c.cfg.OpTimeout/2:
			return err
		case errors.Is(err, fs.ErrUnavailable): // its text says that no leader has answered
			return fmt.Errorf("metadata: %s: gave up after %v: %w", what, c.cfg.OpTimeout, fs.ErrStillFlushing)
		}
		return fmt.Errorf("%w: %w", fs.ErrStillFlushing, err)
	}
	defer context.AfterFunc(c.base, cancel)() // Close ends running calls
	wait := retry.Backoff{Min: retryDelayMin, Max: retryDelayMax}
	timeout := c.firstTimeout(ctx)
	inDoubt := false // an earlier attempt may have been executed
	for {
		v, err := c.finder.find(opctx)
		if err != nil {
			return ended(err)
		}
		actx, cancel := context.WithTimeout(opctx, timeout)
		stopRecheck := c.recheckLeader(actx, v, cancel)
		err = c.attempt(actx, v, try)
		stopRecheck()
		again, err := retryable(err)
		if errors.Is(err, fs.ErrStillFlushing) {
			flushing = time.Now()
		}
		timedOut := err != nil && (actx.Err() != nil || errors.Is(err, errAttemptTimeout))
		cancel()
		switch {
		case err == nil:
			return nil
		case opctx.Err() != nil:
			return ended(err)
		case timedOut:
			err = noReply(timeout)
			timeout = min(2*timeout, c.cfg.OpTimeout)
		case !again && inDoubt && errors.Is(err, fs.ErrFenced):
			return fmt.Errorf("%w (%w: %w)", err, errInDoubt, fs.ErrUnavailable)
		case !again && inDoubt:
			return fmt.Errorf("%w (%w)", err, errInDoubt)
		case !again:
			return err
		}
		inDoubt = inDoubt || fs.CodeOf(err) != fs.CodeNotLeader
		if errors.Is(err, fs.ErrStillFlushing) { // the leader is making progress
			c.finder.recordCause(probeResult{addr: v.addr, err: err})
		} else {
			c.finder.dropLeader(v, hintOf(err), err)
		}
		if err := wait.Sleep(opctx); err != nil {
			return ended(err)
		}
	}
}

// Delays between the attempts of a call, and between rounds of a search for the leader.
const (
	retryDelayMin = 10 * time.Millisecond
	retryDelayMax = 500 * time.Millisecond
)

// recheckLeader looks for a new leader while a call waits for a reply, every recheckDelay. If
// another node leads, it calls giveUp. The caller must call the returned function when the reply
// has arrived.
func (c *Client) recheckLeader(ctx context.Context, v leaderRef, giveUp func()) (call func()) {
	ctx, cancel := context.WithCancel(ctx)
	waiting := time.AfterFunc(c.cfg.recheckDelay(), func() {
		for ctx.Err() == nil {
			if c.finder.recheck(ctx, v) {
				giveUp()
				return
			}
			select {
			case <-time.After(c.cfg.recheckDelay()):
			case <-ctx.Done():
			}
		}
	})
	return func() {
		waiting.Stop()
		cancel()
	}
}

// firstTimeout returns the timeout of a call's first attempt. If the caller has little time it is
// half of that, so that time remains to find another leader.
func (c *Client) firstTimeout(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(c.cfg.AttemptTimeout, time.Until(end)/2)
	}
	return c.cfg.AttemptTimeout
}

func (c *Client) attempt(ctx context.Context, v leaderRef, try attempt) error {
	conn, err := c.cfg.Dial(v.addr)
	if err != nil {
		return fmt.Errorf("dial: %v: %w", err, fs.ErrUnavailable)
	}
	return try(ctx, v, conn)
}

// finalError returns the error of a call that got no reply: that of the caller's context,
// ErrClosed, ErrUnavailable after OpTimeout, or else the last error.
func (c *Client) finalError(ctx, opctx context.Context, what string, last error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("metadata: %s: %w (%s)", what, ctx.Err(), c.finder.report())
	case c.base.Err() != nil:
		return fmt.Errorf("metadata: %s: client: %w", what, fs.ErrClosed)
	case opctx.Err() != nil:
		return fmt.Errorf("metadata: %s: no leader has answered within %v (%s): %w", what, c.cfg.OpTimeout,
			c.finder.report(), fs.ErrUnavailable)
	}
	return last
}

// errAttemptTimeout means that an attempt's deadline passed. The server may notice that before the
// client does.
var errAttemptTimeout = errors.New("no answer in time")

// retryable reports whether a call should be repeated, perhaps at another node, and converts the
// error into an fs error.
func retryable(err error) (bool, error) {
	if err == nil {
		return false, nil
	}
	if errors.Is(err, io.EOF) {
		return true, fmt.Errorf("the connection ended: %w", fs.ErrUnavailable)
	}
	if s, ok := status.FromError(err); ok && len(s.Details()) == 0 && s.Code() != codes.ResourceExhausted {
		if s.Code() == codes.DeadlineExceeded {
			return true, fmt.Errorf("%w: %w", errAttemptTimeout, fs.ErrTimeout)
		}
		// An error without details comes from gRPC, not from the cluster: the connection broke, the
		// node is stopping, or it does not serve the metadata yet. Only a message that is too large
		// would fail at every node.
		return true, rpcerr.Unreached(s)
	}
	err = rpcerr.FromStatus(err)
	switch fs.CodeOf(err) {
	case fs.CodeNotLeader, fs.CodeUnavailable, fs.CodeTimeout, fs.CodeClosed:
		return true, nodeError{err}
	}
	return false, err
}

// nodeError is an error that a node has sent. So the node is running, but cannot serve the call now.
type nodeError struct{ error }

func (e nodeError) Unwrap() error { return e.error }

// method is a unary RPC, written as a method expression of its stub.
type method[Stub, Req, Rep any] func(Stub, context.Context, Req, ...grpc.CallOption) (Rep, error)

// unary validates a request and sends it to the leader.
func unary[Req, Rep any](ctx context.Context, c *Client, what string, req Req, check func(Req) error,
	m method[metapb.MetaClient, Req, Rep]) (rep Rep, err error) {
	if err := check(req); err != nil {
		return rep, err
	}
	err = c.retry(ctx, what, func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) (err error) {
		rep, err = m(metapb.NewMetaClient(conn), ctx, req, callOptions()...)
		return err
	})
	if err == nil {
		returnLeases(ctx, rep)
	}
	return rep, err
}

// atLeader validates a request of the Cluster service and sends it to the leader. use gets the
// reply; it may be nil.
func atLeader[Req, Rep any](ctx context.Context, c *Client, what string, req Req, check func(Req) error,
	m method[metapb.ClusterClient, Req, Rep], use func(Rep)) error {
	if err := check(req); err != nil {
		return err
	}
	return c.retry(ctx, what, func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		rep, err := m(metapb.NewClusterClient(conn), ctx, req, callOptions()...)
		if err == nil && use != nil {
			use(rep)
		}
		return err
	})
}

// longAtLeader is atLeader for a request whose work grows with the cluster; see withoutTimeout.
func longAtLeader[Req, Rep any](ctx context.Context, c *Client, what string, req Req, check func(Req) error,
	m method[metapb.ClusterClient, Req, Rep], use func(Rep)) error {
	var got answer[Rep]
	err := atLeader(ctx, c, what, req, check, withoutTimeout(ctx, c, m), func(a answer[Rep]) { got = a })
	if err = cmp.Or(err, got.refusal); err == nil && use != nil {
		use(got.reply)
	}
	return err
}

// answer is the final result of a call. As an error, a late refusal would be taken for a time-out.
type answer[Rep any] struct {
	reply   Rep
	refusal error
}

// withoutTimeout returns a method whose attempts outlast their time-outs, as long as the node answers
// other requests and ctx has not ended.
func withoutTimeout[Req, Rep any](ctx context.Context, c *Client,
	m method[metapb.ClusterClient, Req, Rep]) method[metapb.ClusterClient, Req, answer[Rep]] {
	return func(node metapb.ClusterClient, attempt context.Context, req Req, opts ...grpc.CallOption) (answer[Rep], error) {
		var watching sync.WaitGroup
		defer watching.Wait()
		running, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(c.base, stop)()
		liftTimeout := context.AfterFunc(attempt, stop)
		defer liftTimeout()
		watching.Go(func() {
			defer stop()
			pause := min(c.cfg.recheckDelay(), c.firstTimeout(attempt))
			for retry.Sleep(running, pause) == nil && c.answers(running, node) {
				liftTimeout()
			}
		})
		reply, err := m(node, running, req, opts...)
		// A refusal in time stays an error, so that the caller learns of earlier attempts that are in doubt.
		if again, refusal := retryable(err); !again && (err == nil || attempt.Err() != nil) {
			return answer[Rep]{reply, refusal}, nil
		}
		return answer[Rep]{}, err
	}
}

// answers reports whether a node answers a cheap request within OpTimeout. A refusal counts, too.
func (c *Client) answers(ctx context.Context, node metapb.ClusterClient) bool {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	_, err := node.Raft(ctx, &metapb.Empty{}, callOptions()...)
	again, _ := retryable(err)
	return !again
}

// removed returns the result of a removal. If an earlier attempt may have been executed, it does not
// matter that the last one has found nothing.
func removed(err error) error {
	if errors.Is(err, errInDoubt) && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
