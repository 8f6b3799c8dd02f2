package cluster

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/test/must"
)

var _ fs.Meta = (*Conn)(nil)

func (n *Conn) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return Call(ctx, n, "Lookup", fs.Name{Dir: dir, Name: name}, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) {
		return l.Lookup(ctx, dir, name)
	})
}

func (n *Conn) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return Call(ctx, n, "Getattr", ino, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) {
		return l.Getattr(ctx, ino)
	})
}

func (n *Conn) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return Call(ctx, n, "Readdir", dir, func(ctx context.Context, l *leader.Leader) (fs.Listing, error) {
		return l.Readdir(ctx, dir, after, limit)
	})
}

func (n *Conn) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return Call(ctx, n, "Readlink", ino, func(ctx context.Context, l *leader.Leader) (string, error) {
		return l.Readlink(ctx, ino)
	})
}

func (n *Conn) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return Call(ctx, n, "Layout", ino, func(ctx context.Context, l *leader.Leader) (*fs.Layout, error) {
		return l.Layout(ctx, ino, off, length)
	})
}

func (n *Conn) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return Call(ctx, n, "Getxattr", ino, func(ctx context.Context, l *leader.Leader) ([]byte, error) {
		return l.Getxattr(ctx, ino, name)
	})
}

func (n *Conn) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return Call(ctx, n, "Listxattr", ino, func(ctx context.Context, l *leader.Leader) ([]string, error) {
		return l.Listxattr(ctx, ino)
	})
}

func (n *Conn) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return Call(ctx, n, "Statfs", ino, func(ctx context.Context, l *leader.Leader) (fs.Statfs, error) {
		return l.Statfs(ctx, ino)
	})
}

func (n *Conn) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	result, err := Call(ctx, n, "Abort", tx, func(ctx context.Context, l *leader.Leader) (*fs.TxResult, error) {
		return l.Abort(ctx, epoch, tx)
	})
	if err != nil {
		return nil, err
	}
	return n.receive(tx, result), nil
}

func (n *Conn) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	n.link.Opens(n)
	return Call(ctx, n, "OpenSession", who.Path, func(ctx context.Context, l *leader.Leader) (fs.Session, error) {
		return l.OpenSession(ctx, who)
	})
}

func (n *Conn) AllocInos(ctx context.Context, s fs.Session, count int) (fs.InoRange, error) {
	return Call(ctx, n, "AllocInos", count, func(ctx context.Context, l *leader.Leader) (fs.InoRange, error) {
		return l.AllocInos(ctx, s, count)
	})
}

func (n *Conn) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	return Call(ctx, n, "Pin", ino, func(ctx context.Context, l *leader.Leader) (fs.Attr, error) {
		return l.Pin(ctx, s, ino)
	})
}

func (n *Conn) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	return Call(ctx, n, "Reserve", add.Ino, func(ctx context.Context, l *leader.Leader) (fs.Reservation, error) {
		return l.Reserve(ctx, s, add, back)
	})
}

func (n *Conn) CloseSession(ctx context.Context, s fs.Session) error {
	return n.Command(ctx, "CloseSession", func(ctx context.Context, l *leader.Leader) error { return l.CloseSession(ctx, s) })
}

// Command is Call for a request without a result.
func (n *Conn) Command(ctx context.Context, name string, serve func(context.Context, *leader.Leader) error) error {
	_, err := Call(ctx, n, name, "", func(ctx context.Context, l *leader.Leader) (struct{}, error) {
		return struct{}{}, serve(ctx, l)
	})
	return err
}

func (n *Conn) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	sent := *c
	sent.Open, sent.Held = slices.Clone(c.Open), slices.Clone(c.Held)
	return Call(ctx, n, "Lock", sent, func(ctx context.Context, l *leader.Leader) (fs.LockAnswer, error) {
		return l.Lock(ctx, s, new(sent))
	})
}

// Commit encodes the transaction and its result, so that the mount and the leader share no memory.
func (n *Conn) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	sent := command.Encode(&command.Tx{Tx: *tx})
	n.link.Sends(tx)
	result, err := Call(ctx, n, "Commit", tx.ID, func(ctx context.Context, l *leader.Leader) (*fs.TxResult, error) {
		return l.Commit(ctx, &must.Get(command.Decode(sent)).(*command.Tx).Tx)
	})
	if err != nil {
		return nil, err
	}
	isVoid := result.Err == fs.CodeConflict && result.Failed >= len(tx.Ops) // the mount must stage again, and lose nothing
	result = n.receive(tx.ID, result)
	if result.Err != fs.CodeOK && !isVoid && !fs.LeasesOf(ctx).Direct {
		n.link.Refused()
		if result.Failed < len(tx.Ops) {
			n.link.RefusedOp(tx.Ops[result.Failed], result.Err)
		}
	}
	return result, nil
}
