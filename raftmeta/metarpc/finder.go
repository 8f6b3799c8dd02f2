package metarpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
)

// leaderRef is a leader at some point in time. gen differs if the same address was lost and found
// again.
type leaderRef struct {
	addr string
	gen  uint64
}

// finder knows the leader or looks for it. At most one search runs at a time, no matter how many
// calls wait. See DESIGN.md.
type finder struct {
	base    context.Context
	peers   *peers
	probe   func(ctx context.Context, addr string) error // returns nil if addr is the leader
	timeout time.Duration                                // limit of one probe
	log     *slog.Logger
	running sync.WaitGroup

	mu     sync.Mutex
	leader leaderRef        // addr is empty if no leader is known; gen is that of the last one
	moved  broadcast.Change // announced when a leader is found at another address
	last   string           // address of the last leader
	hint   string           // where a node said that the leader is; may be empty
	lostAt time.Time        // when a call has last given up the leader
	search *search
	causes map[string]error // the last error of each peer
	closed bool

	replaced     sync.Once // logs that another cluster has all addresses
	certificates certificateWatch
}

// search is one search for the leader. found or err is set before done is closed.
type search struct {
	done    chan struct{}
	found   leaderRef
	err     error
	waiters int // protected by finder.mu; the last waiter to leave cancels the search
	cancel  context.CancelFunc
}

func newFinder(base context.Context, p *peers, probe func(context.Context, string) error, timeout time.Duration,
	log *slog.Logger) *finder {
	return &finder{base: base, peers: p, probe: probe, timeout: timeout, log: log, causes: map[string]error{}}
}

// find returns the leader and waits for it if necessary. The error is that of ctx, ErrClosed,
// ErrForeignNode if nodes of another cluster reply at all addresses, or that of Client.Refused.
func (f *finder) find(ctx context.Context) (leaderRef, error) {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return leaderRef{}, fmt.Errorf("metadata client: %w", fs.ErrClosed)
	}
	if f.leader.addr != "" {
		defer f.mu.Unlock()
		return f.leader, nil
	}
	s := f.joinSearch()
	f.mu.Unlock()
	return f.await(ctx, s)
}

// recheck searches for the leader although one is known, because v does not reply and may be
// partitioned. It returns true if another node leads. It returns as soon as a leader has replied,
// or when ctx ends.
func (f *finder) recheck(ctx context.Context, v leaderRef) (another bool) {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return false
	}
	if f.leader.addr != "" && f.leader.addr != v.addr {
		f.mu.Unlock()
		return true
	}
	s := f.joinSearch()
	f.mu.Unlock()
	found, err := f.await(ctx, s)
	return err == nil && found.addr != v.addr
}

// movedFrom returns a channel that is closed once the leader has another address than v.
func (f *finder) movedFrom(v leaderRef) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last != v.addr {
		gone := make(chan struct{})
		close(gone)
		return gone
	}
	return f.moved.Next()
}

// joinSearch returns the running search or starts one. The caller holds mu and must call await
// next.
func (f *finder) joinSearch() *search {
	s := f.search
	if s == nil {
		s = f.startSearch()
	}
	s.waiters++
	return s
}

func (f *finder) await(ctx context.Context, s *search) (leaderRef, error) {
	select {
	case <-s.done:
		return s.found, s.err
	case <-f.base.Done():
		return leaderRef{}, fmt.Errorf("metadata client: %w", fs.ErrClosed)
	case <-ctx.Done():
		f.leaveSearch(s)
		return leaderRef{}, ctx.Err()
	}
}

// startSearch starts a search. The caller holds mu.
func (f *finder) startSearch() *search {
	ctx, cancel := context.WithCancel(f.base)
	s := &search{done: make(chan struct{}), cancel: cancel}
	f.search = s
	f.running.Add(1)
	go func() {
		defer f.running.Done()
		defer cancel()
		f.runSearch(ctx, s)
	}()
	return s
}

func (f *finder) leaveSearch(s *search) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.waiters--; s.waiters == 0 {
		s.cancel()
		if f.search == s {
			f.search = nil
		}
	}
}

// After a leader has died, the next one is elected within about a second. The new leader grants no
// leases until every mount has reconnected. So clients poll quickly when they begin to search for
// the leader.
const (
	fastPeriod   = 2 * time.Second
	fastDelayMax = 100 * time.Millisecond
)

// probePause returns how long to wait before asking a node for the leader again. The pause grows
// after a fixed time, not after a number of attempts, so clients back off just as soon when
// overloaded nodes reply slowly.
func probePause(searchBegan time.Time) time.Duration {
	if time.Since(searchBegan) < fastPeriod {
		return fastDelayMax
	}
	return retryDelayMax
}

// runSearch probes all peers in rounds until it finds the leader or nobody waits any more.
func (f *finder) runSearch(ctx context.Context, s *search) {
	wait := retry.Backoff{Min: retryDelayMin}
	timeout := min(probeTimeoutMin, f.timeout)
	began := time.Now()
	for {
		addr, rest := f.round(ctx, began, timeout)
		if addr != "" {
			f.found(s, addr)
			return
		}
		if ctx.Err() == nil && (f.failIfReplaced(s) || f.failIfRefused(s)) {
			return
		}
		wait.Max = probePause(began)
		if wait.Sleep(ctx) != nil || retry.Sleep(ctx, rest) != nil {
			return
		}
		timeout = min(2*timeout, f.timeout)
	}
}

func (f *finder) found(s *search, addr string) {
	f.mu.Lock()
	news := f.leader.addr != addr
	if news {
		f.leader = leaderRef{addr: addr, gen: f.leader.gen + 1}
	}
	if f.search == s {
		f.search = nil
	}
	s.found = f.leader
	f.hint = ""
	maps.DeleteFunc(f.causes, func(_ string, cause error) bool { return knowsNoLeader(cause) })
	if f.last != addr {
		f.last = addr
		f.moved.Announce()
	}
	f.noteAccepted()
	f.mu.Unlock()
	if news {
		level := slog.LevelInfo
		if s.found.gen == 1 { // no news: nodes open a client for a single call, some of them every ten seconds
			level = slog.LevelDebug
		}
		f.log.Log(f.base, level, "metadata leader found", "addr", addr, "gen", s.found.gen)
	}
	close(s.done)
}

// failIfReplaced ends a search if nodes of another cluster have replied at all known addresses. To
// wait would not help then. The next call searches again.
func (f *finder) failIfReplaced(s *search) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	addrs := f.peers.list()
	if slices.ContainsFunc(addrs, func(addr string) bool { return !errors.Is(f.causes[addr], fs.ErrForeignNode) }) {
		return false
	}
	err := fmt.Errorf("another cluster has replaced this one at its addresses; to use the new one, mount it again, "+
		"or restart this program: %w", f.causes[addrs[0]])
	f.replaced.Do(func() { f.log.Error("the cluster is gone", "err", err) })
	f.failLocked(s, err)
	return true
}

// failLocked ends a search with an error.
func (f *finder) failLocked(s *search, err error) {
	s.err = err
	if f.search == s {
		f.search = nil
	}
	close(s.done)
}

// dropLeader forgets the leader if it is still v. hint is the address of the new leader, if known.
func (f *finder) dropLeader(v leaderRef, hint string, cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leader == v {
		f.leader.addr = ""
		f.hint, f.lostAt = hint, time.Now()
		f.log.Info("metadata leader lost", "addr", v.addr, "hint", hint, "err", cause)
	}
	f.recordCauseLocked(v.addr, cause)
}

// spawn runs fn in a goroutine that close waits for. fn must end when base does. It does nothing if
// the finder is closed.
func (f *finder) spawn(fn func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.running.Go(fn)
	}
}

func (f *finder) close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.running.Wait()
}

// peersMax limits the addresses that are learned from the leader.
const peersMax = 256
