package memleader

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// Mount is one mount's connection to the cluster. Before each call its faults are asked at the
// call's name ("commit", "lookup", "pin", "attach", "beat", …), and once more after a commit or a
// lock call was carried out ("commit.answer", "lock.answer"), where an error means that the reply
// is lost.
type Mount struct {
	c      *Cluster
	faults fs.Faults
}

var _ fs.Meta = (*Mount)(nil)

// Mount returns a connection to the cluster with its own faults, which may be nil.
func (c *Cluster) Mount(faults fs.Faults) *Mount { return &Mount{c, faults} }

// call runs a call at the leader, and again at the next one if the term ends meanwhile.
func call[T any](ctx context.Context, m *Mount, name string, fn func(*leader.Leader) (T, error)) (T, error) {
	var none T
	err := ctx.Err()
	if err == nil {
		err = m.faults.At(name)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return none, fmt.Errorf("%s: %w", name, err)
	}
	for {
		l := m.c.present()
		result, err := fn(l)
		if errors.Is(err, errTermOver) && m.c.present() != l {
			continue
		}
		return result, err
	}
}

// Lookup implements fs.Meta.
func (m *Mount) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return call(ctx, m, "lookup", func(l *leader.Leader) (fs.Attr, error) { return l.Lookup(ctx, dir, name) })
}

// CheckWriter implements fs.WriterChecker.
func (m *Mount) CheckWriter(ctx context.Context, s fs.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	return call(ctx, m, "checkwriter", func(l *leader.Leader) (fs.Writing, error) { return l.CheckWriter(ctx, s, writer, inos) })
}

// Getattr implements fs.Meta.
func (m *Mount) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return call(ctx, m, "getattr", func(l *leader.Leader) (fs.Attr, error) { return l.Getattr(ctx, ino) })
}

// Readdir implements fs.Meta.
func (m *Mount) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return call(ctx, m, "readdir", func(l *leader.Leader) (fs.Listing, error) { return l.Readdir(ctx, dir, after, limit) })
}

// Readlink implements fs.Meta.
func (m *Mount) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return call(ctx, m, "readlink", func(l *leader.Leader) (string, error) { return l.Readlink(ctx, ino) })
}

// Layout implements fs.Meta.
func (m *Mount) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return call(ctx, m, "layout", func(l *leader.Leader) (*fs.Layout, error) { return l.Layout(ctx, ino, off, length) })
}

// Getxattr implements fs.Meta.
func (m *Mount) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return call(ctx, m, "getxattr", func(l *leader.Leader) ([]byte, error) { return l.Getxattr(ctx, ino, name) })
}

// Listxattr implements fs.Meta.
func (m *Mount) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return call(ctx, m, "listxattr", func(l *leader.Leader) ([]string, error) { return l.Listxattr(ctx, ino) })
}

// Statfs implements fs.Meta, with Config.Space as the size of the cluster.
func (m *Mount) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return call(ctx, m, "statfs", func(*leader.Leader) (f fs.Statfs, err error) {
		m.c.View(func(v state.View) {
			var stats state.Stats
			if stats, err = v.Stats(); err == nil {
				space := m.c.cfg.Space
				space.Inodes = stats.Inodes
				f, err = v.Statfs(ino, space)
			}
		})
		return f, err
	})
}

// Commit implements fs.Meta.
func (m *Mount) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	r, err := call(ctx, m, "commit", func(l *leader.Leader) (*fs.TxResult, error) { return l.Commit(ctx, tx) })
	if err != nil {
		return nil, err
	}
	m.c.reapUnlessDelayed()
	if err := m.faults.At("commit.answer"); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	return command.DecodeResult(command.EncodeResult(r)) // a copy, as after an RPC
}

// Abort implements fs.Meta.
func (m *Mount) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	r, err := call(ctx, m, "abort", func(l *leader.Leader) (*fs.TxResult, error) { return l.Abort(ctx, epoch, tx) })
	if err != nil {
		return nil, err
	}
	return command.DecodeResult(command.EncodeResult(r))
}

// OpenSession implements fs.Meta. The mount is told Config.TimeoutMillis, even if the leader gives the
// session a timeout that never ends.
func (m *Mount) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	s, err := call(ctx, m, "opensession", func(l *leader.Leader) (fs.Session, error) { return l.OpenSession(ctx, who) })
	s.TimeoutMillis = m.c.cfg.TimeoutMillis
	return s, err
}

// CloseSession implements fs.Meta.
func (m *Mount) CloseSession(ctx context.Context, s fs.Session) error {
	_, err := call(ctx, m, "closesession", func(l *leader.Leader) (struct{}, error) { return struct{}{}, l.CloseSession(ctx, s) })
	m.c.reapUnlessDelayed()
	return err
}

// AllocInos implements fs.Meta.
func (m *Mount) AllocInos(ctx context.Context, s fs.Session, n int) (fs.InoRange, error) {
	return call(ctx, m, "allocinos", func(l *leader.Leader) (fs.InoRange, error) { return l.AllocInos(ctx, s, n) })
}

// Pin implements fs.Meta.
func (m *Mount) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	return call(ctx, m, "pin", func(l *leader.Leader) (fs.Attr, error) { return l.Pin(ctx, s, ino) })
}

// Lock implements fs.Meta.
func (m *Mount) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	a, err := call(ctx, m, "lock", func(l *leader.Leader) (fs.LockAnswer, error) { return l.Lock(ctx, s, c) })
	if err == nil {
		err = m.faults.At("lock.answer")
	}
	if err != nil {
		return fs.LockAnswer{}, fmt.Errorf("lock: %w", err)
	}
	return a, nil
}

// Reserve implements fs.Meta.
func (m *Mount) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	return call(ctx, m, "room", func(l *leader.Leader) (fs.Reservation, error) { return l.Reserve(ctx, s, add, back) })
}

// Attach implements fs.Meta.
func (m *Mount) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	return call(ctx, m, "attach", func(l *leader.Leader) (fs.Stream, error) {
		st, err := l.Attach(ctx, s, held)
		if err != nil {
			return nil, err
		}
		return &stream{st, m}, nil
	})
}

// stream is a session's stream on which keepalives can fail.
type stream struct {
	fs.Stream
	m *Mount
}

// Send implements fs.Stream.
func (s *stream) Send(b fs.Keepalive) error {
	if err := s.m.faults.At("beat"); err != nil {
		return errors.Join(err, s.Close())
	}
	err := s.Stream.Send(b)
	if err == nil && len(b.Unpins) > 0 {
		s.m.c.reapUnlessDelayed()
	}
	return err
}
