package nodeset

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// slotSilenceMax is how long an upload that makes no progress keeps the next one waiting.
const slotSilenceMax = 200 * time.Millisecond

// slot is the right to begin an upload to a chain. It passes on when two thirds of the blob are sent, so two
// uploads overlap. One alone would leave the link idle while it waits for flow control, and while the next
// chain is set up. More would all end late and together, and would occupy more nodes meanwhile.
type slot struct {
	pass    func() // frees the slot; it may be repeated
	left    atomic.Int64
	silence *time.Timer
}

// awaitSlot waits for the slot, for a blob of so many bytes. The caller must call end.
func (p *Pool) awaitSlot(ctx context.Context, bytes int) (*slot, error) {
	select {
	case p.uploading <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	t := &slot{pass: sync.OnceFunc(func() { <-p.uploading })}
	t.left.Store(int64(bytes * 2 / 3))
	t.silence = time.AfterFunc(slotSilenceMax, t.pass)
	return t, nil
}

// sent counts bytes of the upload.
func (t *slot) sent(bytes int) {
	if t.left.Add(-int64(bytes)) <= 0 {
		t.end()
	} else {
		t.silence.Reset(slotSilenceMax)
	}
}

func (t *slot) end() {
	t.silence.Stop()
	t.pass()
}
