package memleader

import (
	"context"
	"io"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// Mirror implements fs.Mirrors.
func (c *Cluster) Mirror(ctx context.Context) (fs.Mirror, error) { return c.present().Mirror(ctx) }

// SetMirror implements fs.Mirrors.
func (c *Cluster) SetMirror(ctx context.Context, m fs.Mirror) error {
	return c.operate(ctx, func(l *leader.Leader) error { return l.SetMirror(ctx, m) })
}

// WriteDelta implements fs.Mirrors.
func (c *Cluster) WriteDelta(ctx context.Context, r fs.DeltaRequest, to io.Writer) error {
	var err error
	switch r.To {
	case "":
	case fs.DeltaPresent:
		err = c.operate(ctx, func(l *leader.Leader) error { return l.FlushMounts(ctx) })
	default:
		c.mu.Lock()
		_, err = c.apply(&command.AnchorSnapshot{Name: r.To, Base: r.From}) // a missing snapshot is reported below
		c.mu.Unlock()
	}
	if err != nil {
		return err
	}
	return state.NewView(c.clone()).WriteDelta(r, to)
}

// Image copies the state, like an image of the disks. restore puts it back, and ends all sessions.
func (c *Cluster) Image() (restore func() error) {
	image := c.clone()
	return func() error {
		c.mu.Lock()
		c.kv = image.Clone()
		c.term++ // the present leader must not write to it
		c.mu.Unlock()
		if err := c.Failover(); err != nil {
			return err
		}
		return c.ExpireAll()
	}
}

// Snapshots implements that method of fs.Snapshots.
func (c *Cluster) Snapshots(ctx context.Context) ([]fs.Snapshot, fs.SnapshotSchedule, error) {
	return c.present().Snapshots(ctx)
}

// Quotas implements that method of fs.Quotas.
func (c *Cluster) Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	return c.present().Quotas(ctx, after, limit, all)
}
