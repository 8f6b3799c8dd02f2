package calls

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/leader"
)

// Mounts passes the calls of mounts, and others that involve sessions, to the Leader of the present term.
type Mounts struct{ node Node }

// NewMounts returns the Mounts of a node.
func NewMounts(n Node) *Mounts { return &Mounts{n} }

// Lookup implements fs.Reader.
func (m *Mounts) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return get2(ctx, m, (*leader.Leader).Lookup, dir, name)
}

// Getattr implements fs.Reader.
func (m *Mounts) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return get1(ctx, m, (*leader.Leader).Getattr, ino)
}

// Readdir implements fs.Reader.
func (m *Mounts) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return get3(ctx, m, (*leader.Leader).Readdir, dir, after, limit)
}

// Readlink implements fs.Reader.
func (m *Mounts) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return get1(ctx, m, (*leader.Leader).Readlink, ino)
}

// Layout implements fs.Reader.
func (m *Mounts) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return get3(ctx, m, (*leader.Leader).Layout, ino, off, length)
}

// Getxattr implements fs.Reader.
func (m *Mounts) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return get2(ctx, m, (*leader.Leader).Getxattr, ino, name)
}

// Listxattr implements fs.Reader.
func (m *Mounts) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return get1(ctx, m, (*leader.Leader).Listxattr, ino)
}

// Statfs implements fs.Reader.
func (m *Mounts) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return get1(ctx, m, (*leader.Leader).Statfs, ino)
}

// Commit implements fs.Committer.
func (m *Mounts) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	return get1(ctx, m, (*leader.Leader).Commit, tx)
}

// Abort implements fs.Committer.
func (m *Mounts) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	return get2(ctx, m, (*leader.Leader).Abort, epoch, tx)
}

// OpenSession implements fs.Sessions.
func (m *Mounts) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	return get1(ctx, m, (*leader.Leader).OpenSession, who)
}

// CloseSession implements fs.Sessions.
func (m *Mounts) CloseSession(ctx context.Context, s fs.Session) error {
	return do1(ctx, m, (*leader.Leader).CloseSession, s)
}

// AllocInos implements fs.Sessions.
func (m *Mounts) AllocInos(ctx context.Context, s fs.Session, count int) (fs.InoRange, error) {
	return get2(ctx, m, (*leader.Leader).AllocInos, s, count)
}

// Pin implements fs.Sessions.
func (m *Mounts) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	return get2(ctx, m, (*leader.Leader).Pin, s, ino)
}

// Attach implements fs.Sessions.
func (m *Mounts) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	return get2(ctx, m, (*leader.Leader).Attach, s, held)
}

// Lock implements fs.Locker.
func (m *Mounts) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	return get2(ctx, m, (*leader.Leader).Lock, s, c)
}

// CheckWriter implements fs.WriterChecker.
func (m *Mounts) CheckWriter(ctx context.Context, s fs.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	return get3(ctx, m, (*leader.Leader).CheckWriter, s, writer, inos)
}

// Locks implements fs.LockLister.
func (m *Mounts) Locks(ctx context.Context, ino fs.Ino, limit int) (*fs.LockList, error) {
	return get2(ctx, m, (*leader.Leader).Locks, ino, limit)
}

// Reserve implements fs.Space.
func (m *Mounts) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	return get3(ctx, m, (*leader.Leader).Reserve, s, add, back)
}

// SetQuota implements fs.Quotas.
func (m *Mounts) SetQuota(ctx context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	return m.flushing(ctx, func(ctx context.Context, l *leader.Leader) error { return l.SetQuota(ctx, of, change) })
}

// RemoveQuota implements fs.Quotas.
func (m *Mounts) RemoveQuota(ctx context.Context, of fs.QuotaOf) error {
	return m.flushing(ctx, func(ctx context.Context, l *leader.Leader) error { return l.RemoveQuota(ctx, of) })
}

// SetPolicy implements fs.Quotas.
func (m *Mounts) SetPolicy(ctx context.Context, path string, p fs.Policy) error {
	return m.flushing(ctx, func(ctx context.Context, l *leader.Leader) error { return l.SetPolicy(ctx, path, p) })
}

// RemovePolicy implements fs.Quotas.
func (m *Mounts) RemovePolicy(ctx context.Context, path string) error {
	return m.flushing(ctx, func(ctx context.Context, l *leader.Leader) error { return l.RemovePolicy(ctx, path) })
}

// Quotas implements fs.Quotas.
func (m *Mounts) Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	return get3(ctx, m, (*leader.Leader).Quotas, after, limit, all)
}

// CreateSnapshot implements fs.Snapshots.
func (m *Mounts) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	return m.flushing(ctx, func(ctx context.Context, l *leader.Leader) error { return l.CreateSnapshot(ctx, name, now) })
}

// RemoveSnapshot implements fs.Snapshots.
func (m *Mounts) RemoveSnapshot(ctx context.Context, name string) error {
	return do1(ctx, m, (*leader.Leader).RemoveSnapshot, name)
}

// ScheduleSnapshots implements fs.Snapshots.
func (m *Mounts) ScheduleSnapshots(ctx context.Context, s fs.SnapshotSchedule) error {
	return do1(ctx, m, (*leader.Leader).ScheduleSnapshots, s)
}

// FlushMounts returns when all mounts have committed what programs have written before the call.
// Busy mounts may need longer than other calls are allowed to take, so ctx must have a deadline.
func (m *Mounts) FlushMounts(ctx context.Context) error {
	bounded, cancel := m.node.bound(ctx)
	defer cancel()
	l, _, err := m.node.Leading(bounded)
	if err != nil {
		return err
	}
	return l.FlushMounts(ctx)
}

// Snapshots implements fs.Snapshots.
func (m *Mounts) Snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	err = m.at(ctx, func(ctx context.Context, l *leader.Leader) (err error) {
		list, schedule, err = l.Snapshots(ctx)
		return err
	})
	return list, schedule, err
}

// SnapshotDiff implements fs.Snapshots.
func (m *Mounts) SnapshotDiff(ctx context.Context, from, to string, at fs.DiffPosition) (
	list []fs.SnapshotChange, next fs.DiffPosition, err error) {
	err = m.flushing(ctx, func(ctx context.Context, l *leader.Leader) (err error) {
		list, next, err = l.SnapshotDiff(ctx, from, to, at)
		return err
	})
	return list, next, err
}

// RevokeCertificate implements fs.Certificates.
func (m *Mounts) RevokeCertificate(ctx context.Context, name string) error {
	return do1(ctx, m, (*leader.Leader).RevokeCertificate, name)
}

// Mirror implements that method of fs.Mirrors.
func (m *Mounts) Mirror(ctx context.Context) (mirror fs.Mirror, err error) {
	err = m.at(ctx, func(ctx context.Context, l *leader.Leader) (err error) {
		mirror, err = l.Mirror(ctx)
		return err
	})
	return mirror, err
}

// SetMirror implements that method of fs.Mirrors.
func (m *Mounts) SetMirror(ctx context.Context, mirror fs.Mirror) error {
	return m.at(ctx, func(ctx context.Context, l *leader.Leader) error { return l.SetMirror(ctx, mirror) })
}
