package raftmeta

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/leader"
)

// Only the leader answers the calls in this file. If a leader term has just begun, they wait until it is
// ready. On other nodes the error is a *fs.NotLeaderError.

var (
	_ fs.Meta       = (*Node)(nil)
	_ fs.LockLister = (*Node)(nil)
	_ fs.Quotas     = (*Node)(nil)
	_ fs.Snapshots  = (*Node)(nil)
)

// atLeader runs a call with a time-out in the current leader term of this node.
func atLeader[T any](ctx context.Context, n *Node, call func(context.Context, *leader.Leader) (T, error)) (T, error) {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	r, err := n.leading(ctx)
	if err != nil {
		var none T
		return none, err
	}
	return call(ctx, r.leader)
}

// doAtLeader is atLeader for calls without a result.
func doAtLeader(ctx context.Context, n *Node, call func(context.Context, *leader.Leader) error) error {
	_, err := atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (struct{}, error) { return struct{}{}, call(ctx, l) })
	return err
}

// Lookup implements fs.Reader.
func (n *Node) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) { return l.Lookup(ctx, dir, name) })
}

// Getattr implements fs.Reader.
func (n *Node) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) { return l.Getattr(ctx, ino) })
}

// Readdir implements fs.Reader.
func (n *Node) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Listing, error) {
		return l.Readdir(ctx, dir, after, limit)
	})
}

// Readlink implements fs.Reader.
func (n *Node) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (string, error) { return l.Readlink(ctx, ino) })
}

// Layout implements fs.Reader.
func (n *Node) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (*fs.Layout, error) {
		return l.Layout(ctx, ino, off, length)
	})
}

// Getxattr implements fs.Reader.
func (n *Node) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) ([]byte, error) { return l.Getxattr(ctx, ino, name) })
}

// Listxattr implements fs.Reader.
func (n *Node) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) ([]string, error) { return l.Listxattr(ctx, ino) })
}

// Statfs implements fs.Reader.
func (n *Node) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Statfs, error) { return l.Statfs(ctx, ino) })
}

// Commit implements fs.Committer.
func (n *Node) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (*fs.TxResult, error) { return l.Commit(ctx, tx) })
}

// Abort implements fs.Committer.
func (n *Node) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (*fs.TxResult, error) { return l.Abort(ctx, epoch, tx) })
}

// OpenSession implements fs.Sessions.
func (n *Node) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Session, error) { return l.OpenSession(ctx, who) })
}

// CloseSession implements fs.Sessions.
func (n *Node) CloseSession(ctx context.Context, s fs.Session) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.CloseSession(ctx, s) })
}

// AllocInos implements fs.Sessions.
func (n *Node) AllocInos(ctx context.Context, s fs.Session, count int) (fs.InoRange, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.InoRange, error) { return l.AllocInos(ctx, s, count) })
}

// Pin implements fs.Sessions.
func (n *Node) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) { return l.Pin(ctx, s, ino) })
}

// Attach implements fs.Sessions.
func (n *Node) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Stream, error) { return l.Attach(ctx, s, held) })
}

// Lock implements fs.Locker.
func (n *Node) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.LockAnswer, error) { return l.Lock(ctx, s, c) })
}

// Locks implements fs.LockLister.
func (n *Node) Locks(ctx context.Context, ino fs.Ino, limit int) (*fs.LockList, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (*fs.LockList, error) { return l.Locks(ctx, ino, limit) })
}

// Reserve implements fs.Space.
func (n *Node) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (fs.Reservation, error) {
		return l.Reserve(ctx, s, add, back)
	})
}

// SetQuota implements fs.Quotas.
func (n *Node) SetQuota(ctx context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.SetQuota(ctx, of, change) })
}

// RemoveQuota implements fs.Quotas.
func (n *Node) RemoveQuota(ctx context.Context, of fs.QuotaOf) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.RemoveQuota(ctx, of) })
}

// SetPolicy implements fs.Quotas.
func (n *Node) SetPolicy(ctx context.Context, path string, p fs.Policy) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.SetPolicy(ctx, path, p) })
}

// RemovePolicy implements fs.Quotas.
func (n *Node) RemovePolicy(ctx context.Context, path string) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.RemovePolicy(ctx, path) })
}

// Quotas implements fs.Quotas.
func (n *Node) Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	return atLeader(ctx, n, func(ctx context.Context, l *leader.Leader) ([]fs.Quota, error) {
		return l.Quotas(ctx, after, limit, all)
	})
}

// FlushMounts returns when all mounts have committed what programs have written before the call.
// Busy mounts may need longer than other calls are allowed to take, so ctx must have a deadline.
func (n *Node) FlushMounts(ctx context.Context) error {
	bounded, cancel := n.bound(ctx)
	defer cancel()
	r, err := n.leading(bounded)
	if err != nil {
		return err
	}
	return r.leader.FlushMounts(ctx)
}

// CreateSnapshot implements fs.Snapshots.
func (n *Node) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.CreateSnapshot(ctx, name, now) })
}

// RemoveSnapshot implements fs.Snapshots.
func (n *Node) RemoveSnapshot(ctx context.Context, name string) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.RemoveSnapshot(ctx, name) })
}

// Snapshots implements fs.Snapshots.
func (n *Node) Snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	err = doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (err error) {
		list, schedule, err = l.Snapshots(ctx)
		return err
	})
	return list, schedule, err
}

// ScheduleSnapshots implements fs.Snapshots.
func (n *Node) ScheduleSnapshots(ctx context.Context, s fs.SnapshotSchedule) error {
	return doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) error { return l.ScheduleSnapshots(ctx, s) })
}

// SnapshotDiff implements fs.Snapshots.
func (n *Node) SnapshotDiff(ctx context.Context, from, to string, at fs.DiffPosition) (list []fs.SnapshotChange, next fs.DiffPosition, err error) {
	err = doAtLeader(ctx, n, func(ctx context.Context, l *leader.Leader) (err error) {
		list, next, err = l.SnapshotDiff(ctx, from, to, at)
		return err
	})
	return list, next, err
}
