package session

import (
	"context"
	"fmt"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/lazycontext"
)

// Origin is the session under which a request began. A request that begins between two sessions
// has the origin of the second one, which is not open yet. A nil Origin never ends: it is that of
// the mount's own work in the background.
type Origin struct {
	end atomic.Uint32 // an ending
}

type ending = uint32

const (
	notEnded ending = iota
	ended
	endedWithLocks
)

var (
	errEnded     = fmt.Errorf("the request began under a session that has ended: %w", fs.ErrFenced)
	errLocksLost = fmt.Errorf("the request began before this mount lost its file locks: %w", fs.ErrFenced)
)

// MayChange returns ErrFenced if the session has ended. Other mounts may have changed everything
// since the program made its request.
func (o *Origin) MayChange() error {
	if o != nil && o.end.Load() != notEnded {
		return errEnded
	}
	return nil
}

// MayRead returns ErrFenced if the session has ended while it had file locks. Then even a request
// that changes nothing must fail: it may be the first one of a system call that does, as a lookup
// is of rename(2).
func (o *Origin) MayRead() error {
	if o != nil && o.end.Load() == endedWithLocks {
		return errLocksLost
	}
	return nil
}

const originKey lazycontext.Key = "origin"

// WithOrigin returns a context for a request with an origin.
func WithOrigin(ctx context.Context, o *Origin) context.Context {
	return context.WithValue(ctx, originKey, o)
}

// OriginOf returns the origin of the request that a context belongs to, or nil.
func OriginOf(ctx context.Context) *Origin {
	o, _ := ctx.Value(originKey).(*Origin)
	return o
}

// Origins gives requests their origins. Its methods may be called from any goroutine, but only one
// may call End at a time.
type Origins struct {
	now atomic.Pointer[origins]
}

type origins struct {
	current  *Origin
	previous *Origin // nil during the first session
	last     uint64  // number of the front end's last request that began under previous
}

// NewOrigins returns the Origins of a mount's first session.
func NewOrigins() *Origins {
	s := new(Origins)
	s.now.Store(&origins{current: new(Origin)})
	return s
}

// Current returns the origin of a request that begins now.
func (s *Origins) Current() *Origin { return s.now.Load().current }

// Of returns the origin of a request that may have waited in the front end's queue. The front end
// numbers its requests in the order in which they begin.
func (s *Origins) Of(request uint64) *Origin {
	now := s.now.Load()
	if now.previous != nil && request <= now.last {
		return now.previous
	}
	return now.current
}

// End is called when a session has ended. last is the number of the front end's newest request.
func (s *Origins) End(hadLocks bool, last uint64) {
	o := s.Current()
	if hadLocks {
		o.end.Store(endedWithLocks)
		if previous := s.now.Load().previous; previous != nil { // the locks may have moved here from that session
			previous.end.Store(endedWithLocks)
		}
	} else {
		o.end.Store(ended)
	}
	s.now.Store(&origins{current: new(Origin), previous: o, last: last})
}

// LastEnd returns the arguments of the last call of End; last is 0 if there was none.
func (s *Origins) LastEnd() (hadLocks bool, last uint64) {
	now := s.now.Load()
	return now.previous.MayRead() != nil, now.last
}
