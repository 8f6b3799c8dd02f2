package client

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/session"
)

// A pin keeps the cluster from deleting an inode that is open here, even if it has no name.

// Hold pins an inode, and returns its attributes. The caller must release it in Pins. If ifUsed is
// true, Hold returns ErrNotExist for a removed file that is not open on any mount.
func (c *Client) Hold(ctx context.Context, ino fs.Ino, ifUsed bool) (fs.Attr, error) {
	if c.cfg.Tasks.Stopped() {
		return fs.Attr{}, fs.ErrClosed
	}
	if a, ok := c.holdLeased(ino); ok {
		return a, nil
	}
	short, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	first := ifUsed && !c.Pins.IsHeld(ino)
	if err := c.Pins.Hold(short, ino); err != nil {
		return fs.Attr{}, fs.Unavailable(err)
	}
	a, err := Bounded(ctx, c, func(ctx context.Context) (fs.Attr, error) { return c.pin(ctx, ino, first) })
	if err != nil {
		c.Pins.Release(ino)
	}
	return a, err
}

// holdLeased pins an inode without asking the leader. That is safe under a lease: before this mount
// releases the lease, it tells the leader about the pin. The pin is registered first, so that a
// release that starts from now on includes it.
func (c *Client) holdLeased(ino fs.Ino) (fs.Attr, bool) {
	if a, _, ok := c.cache.Attr(ino); !ok || a.Nlink == 0 || !c.Pins.HoldUnreported(ino) {
		return fs.Attr{}, false
	}
	a, _, ok := c.cache.Attr(ino) // the lease may have been released in between
	if !ok || a.Nlink == 0 {
		c.Pins.Release(ino)
		return fs.Attr{}, false
	}
	return a, true
}

// ReportPin tells the leader now of an inode that is held in Pins, and returns its attributes.
func (c *Client) ReportPin(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return c.pin(ctx, ino, false)
}

// pin has the leader keep the inode until it is unpinned. If the session turns out to be fenced, it
// tries again: the next session pins what is in use here, and this call finds out whether that
// worked. first is LeaseCall.FirstOpen.
func (c *Client) pin(ctx context.Context, ino fs.Ino, first bool) (fs.Attr, error) {
	defer c.Pins.Requested(ino)
	return inSession(ctx, c, func(s *session.Session) (fs.Attr, error) {
		if err := c.hooks.CommitJournal(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
		attr, err := Bounded(ctx, c, func(ctx context.Context) (attr fs.Attr, err error) {
			_, _, err = request[fs.Attr]{
				call:  metacall.Pin{Ino: ino, Want: c.readLease(ino), FirstOpen: first},
				learn: func(a cache.Reply, replied fs.Attr, _ error) { attr = a.Attr(replied) },
			}.once(ctx, c, s)
			return attr, err
		})
		if err == nil {
			c.Pins.Reported(ino)
		}
		return attr, err
	})
}

// ReportPinOfRemoved is called before the leader decides an operation. If that removes a name of an
// inode that is open here, it tells the leader of the pin. No event would make this mount report it
// before.
func (c *Client) ReportPinOfRemoved(ctx context.Context, op fs.Op) error {
	e := op.Effects()
	if len(e.Names) == 0 || e.NewNames || !c.Pins.AnyUnreported() {
		return nil
	}
	removed := e.Names[len(e.Names)-1] // of a rename, the target
	a, _, err := c.Lookup(ctx, removed.Dir, removed.Name)
	if err != nil || !c.Pins.IsUnreported(a.Ino) {
		return nil // the operation itself returns the error
	}
	short, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	if err := c.Pins.Hold(short, a.Ino); err != nil { // otherwise an unpin could overtake the reply
		return fs.Unavailable(err)
	}
	defer c.Pins.Release(a.Ino)
	if _, err = c.ReportPin(ctx, a.Ino); errors.Is(err, fs.ErrNotExist) {
		return nil // the name may mean another file by now
	}
	return err
}

// IsOrphan reports whether the cluster may delete an inode, as far as this mount knows: it has no
// name, and is not open here.
func (c *Client) IsOrphan(a *fs.Attr) bool { return a.Nlink == 0 && !c.Pins.IsHeld(a.Ino) }
