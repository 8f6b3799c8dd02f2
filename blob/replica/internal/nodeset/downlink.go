package nodeset

import (
	"context"
	"time"

	"dfs/blob"
)

const (
	// linkChecks is how often the link is looked at during one hedge delay.
	linkChecks = 4
	// overtakenMax bounds the bytes that arrive before a reply, as a multiple of those that all Gets
	// wait for. TCP does not share a link evenly.
	overtakenMax = 3
)

// excuseBusyLink reports progress (blob.ProgressOf) for a large Get while its reply probably waits
// for this machine's own link. A hedged request would only put the same bytes on that link again.
//
// That is assumed while bytes arrive fast enough for all Gets in flight to end within a third of
// GetTimeout. It is not assumed for longer, or when so many bytes have arrived that the reply should
// have been among them. The reports end with ctx.
func (s *Set) excuseBusyLink(ctx context.Context, hedgeDelay time.Duration) {
	received, longest := s.pool.Received, s.pool.GetTimeout/3
	start, first := time.Now(), received()
	checked, last, awaited := start, first, uint64(0)
	var check func()
	check = func() {
		now, total := time.Now(), received()
		awaited = max(awaited, uint64(s.getting.Load()))
		if ctx.Err() != nil || now.Sub(start) > longest || total-first > overtakenMax*awaited {
			return
		}
		if float64(total-last) >= float64(awaited)*float64(now.Sub(checked))/float64(longest) {
			blob.ProgressOf(ctx)(0)
		}
		checked, last = now, total
		time.AfterFunc(hedgeDelay/linkChecks, check)
	}
	time.AfterFunc(hedgeDelay/linkChecks, check)
}
