package raftmeta

import (
	"context"
	"fmt"
	"math"
	"time"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// bound adds the time-out that every call has to ctx.
func (n *Node) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return leader.WithTimeout(ctx, n.cfg.Timings.Operation)
}

// read runs fn on a read view that contains every change that any node acknowledged before the call.
//
// It takes the view first, and then proves that this node leads. If this node was the leader at
// any time after the call was sent, then it, or an earlier leader, had committed all changes
// acknowledged before. So none of them is above the commit index at the arrival.
func (n *Node) read(ctx context.Context, fn func(*storage.ReadView) error) error {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	r, err := n.leading(ctx)
	if err != nil {
		return err
	}
	return r.readIn(ctx, fn)
}

// readIn is read in one leader term. ctx must have a deadline.
func (r *leaderTerm) readIn(ctx context.Context, fn func(*storage.ReadView) error) error {
	arrival := time.Now()
	if err := r.n.progress.Wait(ctx, r.n.raft.Load().CommitIndex()); err != nil {
		return err
	}
	result := r.n.local(fn)
	if err := r.ProveLeader(ctx, arrival); err != nil {
		return err
	}
	return result
}

// local runs fn on the state that this node has applied.
func (n *Node) local(fn func(*storage.ReadView) error) error { return machine.Read(n.store.State, fn) }

// ProveLeader returns nil if this node was the leader in this term at some time after since, or
// after the fs.SendTime in ctx.
func (r *leaderTerm) ProveLeader(ctx context.Context, since time.Time) error {
	if r.hasReadLease(ctx) {
		return nil
	}
	return r.proveFollowed(ctx, since)
}

func (r *leaderTerm) hasReadLease(ctx context.Context) bool {
	return r.n.adapter.HasReadLease(r.term, fs.SendTimeOf(ctx))
}

// proveFollowed is ProveLeader without the read lease: it has heartbeats sent, and waits until a
// majority has replied to some that were sent after since.
func (r *leaderTerm) proveFollowed(ctx context.Context, since time.Time) error {
	for {
		last, changed := r.n.adapter.FollowedAt(r.term)
		// A sole voter gets no replies that would wake it, and the clock may not have advanced yet.
		followed := last.After(since) || last.Equal(since) && len(r.n.adapter.Voters()) == 1
		if followed && r.ctx.Err() == nil {
			return nil
		}
		r.requestHeartbeats()
		select {
		case <-changed:
		case <-r.ctx.Done():
			return r.n.notLeader()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// requestHeartbeats makes verifyLoop send heartbeats soon.
func (r *leaderTerm) requestHeartbeats() {
	select {
	case r.ask <- struct{}{}:
	default: // they are requested already
	}
}

// verifyLoop makes Raft send heartbeats at once when a caller needs them. All callers that wait at
// this time share them. consensus counts the replies. The result of VerifyLeader is not used, but
// it makes a leader step down that has been replaced.
func (r *leaderTerm) verifyLoop() {
	for {
		select {
		case <-r.ask:
			if err := consensus.Await(r.ctx, r.n.raft.Load().VerifyLeader()); err != nil {
				r.n.logger.Debug("leadership is not verified", "err", err)
			}
		case <-r.ctx.Done():
			return
		}
	}
}

// Local runs fn on the state that this node has applied, which may be older than the leader's. The
// View is valid until fn returns, in one goroutine.
func (n *Node) Local(fn func(v state.View, index uint64) error) error {
	return n.local(func(s *storage.ReadView) error { return fn(s.View, s.Index) })
}

// View is Local with the term of the last applied entry; 0 if there is none. It returns
// fs.ErrUnavailable while this node has stepped aside for a full disk, so that callers ask other nodes.
func (n *Node) View(fn func(v state.View, index, term uint64) error) error {
	if n.adapter.IsAside() {
		return fmt.Errorf("the disk of this node is full, so its metadata is out of date: %w", fs.ErrUnavailable)
	}
	return n.local(func(s *storage.ReadView) error { return fn(s.View, s.Index, s.Term) })
}

// AppliedNotify returns the index of the last applied log entry, and a channel that is closed when
// it rises.
func (n *Node) AppliedNotify() (uint64, <-chan struct{}) { return n.progress.Now() }

// Fenced reports whether the epoch of a session has ended in the local state. If the state cannot
// be read, it returns false; the leader then refuses the transaction anyway.
func (n *Node) Fenced(epoch fs.Epoch, id fs.SessionID) bool {
	fenced := false
	err := n.local(func(s *storage.ReadView) error {
		// No session reaches this number, so the transaction is undecided as long as the epoch lasts.
		outcome, err := s.Outcome(fs.TxID{Session: id, Seq: math.MaxUint64}, epoch)
		fenced = err == nil && outcome != state.Undecided
		return err
	})
	return err == nil && fenced
}
