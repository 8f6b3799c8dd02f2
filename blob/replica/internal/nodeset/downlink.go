package nodeset

import (
	"context"
	"time"

	"dfs/blob"
)

const (
	// linkChecks is how often the link is looked at during one hedge delay.
	linkChecks = 4
	// TCP shares a link about evenly, so only so many bytes arrive before a reply: a multiple of those
	// that all Gets wait for, and a multiple of its own.
	overtakenAllMax = 3
	overtakenOwnMax = 64
	// progressBytesMin is what must arrive during one GetTimeout to count as progress.
	progressBytesMin = 64 << 10
)

// excuseBusyLink reports progress (blob.ProgressOf) for a Get of n bytes while its reply probably
// waits for this machine's own link. A hedged request would only put the same bytes on that link
// again. The reports end with ctx. The caller stops the timer, so that a fast Get wakes nobody.
//
// The link counts as busy while bytes arrive fast enough for all Gets in flight to end within a third
// of GetTimeout. That is no excuse for longer, or once so many bytes have arrived that the reply should
// have been among them.
func (s *Set) excuseBusyLink(ctx context.Context, n uint32, hedgeDelay time.Duration) *time.Timer {
	received, longest := s.pool.Received, s.pool.GetTimeout/3
	start, first := time.Now(), received()
	checked, last, awaited := start, first, uint64(0)
	var check func()
	check = func() {
		now, total := time.Now(), received()
		awaited = max(awaited, uint64(s.getting.Load()))
		if ctx.Err() != nil || now.Sub(start) > longest || total-first > overtakenOwnMax*uint64(n) {
			return
		}
		busy := float64(total-last) >= float64(awaited)*float64(now.Sub(checked))/float64(longest)
		if busy && total-first <= overtakenAllMax*awaited {
			blob.ProgressOf(ctx)(0)
		}
		checked, last = now, total
		time.AfterFunc(hedgeDelay/linkChecks, check)
	}
	return time.AfterFunc(hedgeDelay/linkChecks, check)
}

// withGetTimeout limits a Get that may ask so many nodes. gRPC does not report partial replies, so all
// bytes that arrive count as progress, and the Get then has another GetTimeout. That ends when there
// were enough bytes for each of the nodes to reply to all Gets in flight.
func (s *Set) withGetTimeout(ctx context.Context, nodes int) (context.Context, context.CancelFunc) {
	received, timeout := s.pool.Received, s.pool.GetTimeout
	if received == nil {
		return context.WithTimeout(ctx, timeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	first := received()
	last, awaited := first, uint64(0)
	var check func()
	check = func() {
		total := received()
		awaited = max(awaited, uint64(s.getting.Load()))
		if ctx.Err() != nil || total-last < progressBytesMin || total-first > uint64(nodes+1)*awaited {
			cancel()
			return
		}
		last = total
		time.AfterFunc(timeout, check)
	}
	timer := time.AfterFunc(timeout, check)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}
