// Package flushes keeps a flush of all mounts running between the attempts of a request. If each attempt
// began anew, it would find the new leases of a busy mount, and might never end in time.
package flushes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"dfs/fs"
)

const (
	// keptMax bounds the flushes in a Table. Further ones end with their attempts.
	keptMax = 64
	// keptFor is how long a flush is kept for the next attempt.
	keptFor = 10 * time.Second
)

// Request identifies a clone by its transaction, or a new mirror by its fs.Mirror.Writer. Different
// requests share no flush, because it covers only what was written before it began.
type Request struct {
	Tx           fs.TxID
	MirrorWriter string
}

// Table has the flushes of one leader term. Its methods may be called from any goroutine.
type Table struct {
	term        context.Context
	flushMounts func(context.Context, Request) error
	running     sync.WaitGroup

	mu   sync.Mutex
	kept map[Request]*flush
}

type flush struct {
	cancel   context.CancelFunc
	done     chan struct{}
	err      error       // valid after done
	attempts int         // that have not ended
	expiry   *time.Timer // set when the last attempt has timed out
}

// New returns a Table whose flushes end with term. The context of flushMounts lasts until the request
// is over, also after flushMounts has returned.
func New(term context.Context, flushMounts func(context.Context, Request) error) *Table {
	return &Table{term: term, flushMounts: flushMounts, kept: map[Request]*flush{}}
}

// Await waits for the flush of a request, and begins it if necessary. If ctx ends first, the error is
// fs.ErrStillFlushing. The caller must call end when its attempt is over, also after an error.
func (t *Table) Await(ctx context.Context, r Request) (end func(), err error) {
	f := t.join(r)
	if f == nil {
		ctx, end = context.WithCancel(ctx)
		return end, t.flushMounts(ctx, r)
	}
	end = func() { t.leave(r, f, ctx.Err() != nil) }
	select {
	case <-f.done:
		return end, f.err
	case <-ctx.Done():
		return end, fs.ErrStillFlushing
	}
}

// Wait returns when all flushes have stopped. The term must have ended.
func (t *Table) Wait() {
	t.mu.Lock()
	clear(t.kept) // join begins no flush after this
	t.mu.Unlock()
	t.running.Wait()
}

// join returns nil if no further flush can be kept.
func (t *Table) join(r Request) *flush {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.kept[r]; f != nil {
		if f.attempts++; f.expiry != nil {
			f.expiry.Stop()
		}
		return f
	}
	if len(t.kept) == keptMax || t.term.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(t.term)
	f := &flush{cancel: cancel, done: make(chan struct{}), attempts: 1}
	t.kept[r] = f
	t.running.Go(func() {
		defer close(f.done)
		if f.err = t.flushMounts(ctx, r); ctx.Err() != nil {
			f.err = fmt.Errorf("the leader's term has ended: %w", fs.ErrUnavailable)
		}
	})
	return f
}

func (t *Table) leave(r Request, f *flush, timedOut bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.attempts--; !timedOut || f.attempts > 0 {
		t.dropIfUnused(r, f)
		return
	}
	f.expiry = time.AfterFunc(keptFor, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.dropIfUnused(r, f)
	})
}

func (t *Table) dropIfUnused(r Request, f *flush) {
	if f.attempts == 0 && t.kept[r] == f {
		f.cancel()
		delete(t.kept, r)
	}
}
