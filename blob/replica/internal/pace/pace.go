// Package pace makes a node's background traffic give way to its users.
//
// Nobody knows how fast a link or a disk is, but a transfer takes longer when one of them is busy. So
// a background transfer rests after each piece, for a multiple of the time that the piece took. The
// multiple grows with the users' share of the work at either end. Without users there is no rest.
//
// Caveat: traffic of other programs on the machine does not count as that of users.
package pace

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// PieceBytes is the most that a transfer reads between two rests.
	PieceBytes = 256 << 10
	// callBytes is the least that a call counts for, so that small calls of users matter, too.
	callBytes = 64 << 10
	// restFactor is the longest rest, as a multiple of the time of a piece. So users cannot stop a repair.
	restFactor = 24
	restMax    = 2 * time.Second
	// memory is the time constant with which past work is forgotten.
	memory = time.Second
)

// Pacer paces the background transfers of one node. It is safe for concurrent use.
type Pacer struct {
	defaultLimit uint64
	in, out      *rate.Limiter
	pausedUntil  atomic.Int64 // an fs.Time

	mu                sync.Mutex
	users, background meter
	measured          time.Time
}

// meter has a moving average of a rate. Adding takes no lock, because users wait for it.
type meter struct {
	added atomic.Int64
	rate  float64
}

func (m *meter) add(bytes int) { m.added.Add(int64(max(bytes, callBytes))) }

func (m *meter) advance(elapsed time.Duration) {
	recent := float64(m.added.Swap(0)) / elapsed.Seconds()
	m.rate = recent + (m.rate-recent)*math.Exp(-float64(elapsed)/float64(memory))
}

// New returns a Pacer. limit applies while the settings have none, in bytes per second; 0: no limit.
func New(limit uint64) *Pacer {
	p := &Pacer{defaultLimit: limit, measured: time.Now(),
		in: rate.NewLimiter(rate.Inf, PieceBytes), out: rate.NewLimiter(rate.Inf, PieceBytes)}
	p.Set(fs.RepairSettings{})
	return p
}

// Set applies the operator's settings.
func (p *Pacer) Set(s fs.RepairSettings) {
	limit := rate.Inf
	if bytes := cmp.Or(s.BytesPerSecond, p.defaultLimit); bytes > 0 {
		limit = rate.Limit(bytes)
	}
	p.in.SetLimit(limit)
	p.out.SetLimit(limit)
	p.pausedUntil.Store(int64(s.PausedUntil))
	p.userShare() // or work of long ago would count at the start of the next transfer
}

// IsPaused reports whether the operator wants no new work to begin.
func (p *Pacer) IsPaused() bool { return fs.TimeOf(time.Now()) < fs.Time(p.pausedUntil.Load()) }

// AwaitResume returns when no pause is in force, or ctx has ended.
func (p *Pacer) AwaitResume(ctx context.Context) error {
	for p.IsPaused() && retry.Sleep(ctx, time.Second) == nil {
	}
	return ctx.Err()
}

// CountUser records a call of a user.
func (p *Pacer) CountUser(bytes int) { p.users.add(bytes) }

// Sent records that this node sends bytes in the background, and returns how the transfer must rest.
func (p *Pacer) Sent(bytes int) blob.Backoff { return p.count(p.out, bytes) }

// Received is Sent for the other direction.
func (p *Pacer) Received(bytes int) blob.Backoff { return p.count(p.in, bytes) }

func (p *Pacer) count(limit *rate.Limiter, bytes int) blob.Backoff {
	p.background.add(bytes)
	b := blob.Backoff{UserShare: p.userShare()}
	for ; bytes > 0; bytes -= PieceBytes {
		b.Delay = limit.ReserveN(time.Now(), min(bytes, PieceBytes)).Delay()
	}
	return b
}

func (p *Pacer) userShare() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if elapsed := time.Since(p.measured); elapsed > 0 {
		p.measured = p.measured.Add(elapsed)
		p.users.advance(elapsed)
		p.background.advance(elapsed)
	}
	return p.users.rate / max(p.users.rate+p.background.rate, 1)
}

// NextPiece returns how many bytes a transfer should read next. A call of a user may have to wait for a
// whole piece, so pieces are small while users are at work.
func NextPiece(source, target blob.Backoff) uint32 {
	if max(source.UserShare, target.UserShare) > 0.1 {
		return blob.ChunkSize
	}
	return PieceBytes
}

// Rest waits after a piece that took some time, as long as the stricter end of the transfer wants.
func Rest(ctx context.Context, took time.Duration, ends ...blob.Backoff) error {
	var rest time.Duration
	for _, b := range ends {
		rest = max(rest, b.Delay, min(time.Duration(restFactor*b.UserShare*float64(took)), restMax))
	}
	if rest < time.Millisecond { // a timer would take longer
		return ctx.Err()
	}
	return retry.Sleep(ctx, rest)
}
