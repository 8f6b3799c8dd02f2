// Package calls implements the calls that only the leader serves. A Leader and a Manager last for one
// term, so each call first finds those of the present term. raftmeta.Node embeds Mounts and Admin.
package calls

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Node is what the calls need of their node.
type Node struct {
	Timeout time.Duration // of each call
	// Leading returns the parts of the present leader term. If the term has just begun, it waits
	// until the term is ready. On other nodes the error is a *fs.NotLeaderError.
	Leading func(context.Context) (*leader.Leader, *membership.Manager, error)
	// Change proposes a command within Timeout. A refusal by the state machine is an error.
	Change func(context.Context, command.Command) (state.Reply, error)
	// Read is a linearizable read within Timeout.
	Read func(context.Context, func(*storage.ReadView) error) error
}

func (n *Node) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return leader.WithTimeout(ctx, n.Timeout)
}

// ask is Read with a result.
func ask[T any](ctx context.Context, n *Node, fn func(state.View) (T, error)) (result T, err error) {
	err = n.Read(ctx, func(v *storage.ReadView) (err error) {
		result, err = fn(v.View)
		return err
	})
	return result, err
}

// at runs a call with a time-out at the Leader of the present term.
func (m *Mounts) at(ctx context.Context, call func(context.Context, *leader.Leader) error) error {
	ctx, cancel := m.node.bound(ctx)
	defer cancel()
	return m.run(ctx, call)
}

// flushing is at for a call that flushes all mounts, which takes longer the more leases they have.
func (m *Mounts) flushing(ctx context.Context, call func(context.Context, *leader.Leader) error) error {
	ctx, cancel := leases.WithStallTimeout(ctx, m.node.Timeout, fmt.Errorf("the call has made no progress for %v, "+
		"because a majority of the voters or another mount did not answer: %w", m.node.Timeout, fs.ErrUnavailable))
	defer cancel()
	return m.run(ctx, call)
}

func (m *Mounts) run(ctx context.Context, call func(context.Context, *leader.Leader) error) error {
	l, _, err := m.node.Leading(ctx)
	if err != nil {
		return err
	}
	return call(ctx, l)
}

// The functions below call a method of the Leader with one to three arguments; get returns its result.

func get1[A, R any](ctx context.Context, m *Mounts, call func(*leader.Leader, context.Context, A) (R, error),
	a A) (r R, err error) {
	err = m.at(ctx, func(ctx context.Context, l *leader.Leader) error { r, err = call(l, ctx, a); return err })
	return r, err
}

func get2[A, B, R any](ctx context.Context, m *Mounts, call func(*leader.Leader, context.Context, A, B) (R, error),
	a A, b B) (r R, err error) {
	err = m.at(ctx, func(ctx context.Context, l *leader.Leader) error { r, err = call(l, ctx, a, b); return err })
	return r, err
}

func get3[A, B, C, R any](ctx context.Context, m *Mounts, call func(*leader.Leader, context.Context, A, B, C) (R, error),
	a A, b B, c C) (r R, err error) {
	err = m.at(ctx, func(ctx context.Context, l *leader.Leader) error { r, err = call(l, ctx, a, b, c); return err })
	return r, err
}

func do1[A any](ctx context.Context, m *Mounts, call func(*leader.Leader, context.Context, A) error, a A) error {
	return m.at(ctx, func(ctx context.Context, l *leader.Leader) error { return call(l, ctx, a) })
}
