package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

type snapshotList struct {
	Snapshots []fs.Snapshot
	Schedule  fs.SnapshotSchedule
}

func (c *Console) createSnapshot(ctx context.Context, r *named) (outcome, error) {
	now := time.Now()
	name := cmp.Or(r.Name, manage.SnapshotName(now))
	err := c.cfg.Cluster.CreateSnapshot(ctx, name, fs.TimeOf(now))
	switch {
	case errors.Is(err, fs.ErrExist):
		err = manage.Refuse(fs.ErrExist, "there is a snapshot %s already; choose another name", name)
	case errors.Is(err, fs.ErrInvalid):
		err = fmt.Errorf("%w; choose a name that a folder could have", err)
	}
	done, err := c.snapshotsChanged(ctx, err)
	done.Name = name
	return done, err
}

func (c *Console) removeSnapshot(ctx context.Context, r *named) (outcome, error) {
	return c.snapshotsChanged(ctx, c.cfg.Cluster.RemoveSnapshot(ctx, r.Name))
}

func (c *Console) holdSnapshot(ctx context.Context, r *named) (outcome, error) {
	return c.snapshotsChanged(ctx, c.cfg.Cluster.SetSnapshotHold(ctx, r.Name, true))
}

func (c *Console) releaseSnapshot(ctx context.Context, r *named) (outcome, error) {
	return c.snapshotsChanged(ctx, c.cfg.Cluster.SetSnapshotHold(ctx, r.Name, false))
}

// scheduleChange has both numbers, because a missing one would remove snapshots.
type scheduleChange struct{ Hourly, Daily *int }

func (c *Console) scheduleSnapshots(ctx context.Context, r *scheduleChange) (outcome, error) {
	if r.Hourly == nil || r.Daily == nil {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "say how many hourly and how many daily snapshots to keep")
	}
	return c.snapshotsChanged(ctx, c.cfg.Cluster.ScheduleSnapshots(ctx, fs.SnapshotSchedule{Hourly: *r.Hourly, Daily: *r.Daily}))
}

// snapshotsChanged completes a change whose result is err. It caches the leader's list, because this node's
// own state may not have the change yet.
func (c *Console) snapshotsChanged(ctx context.Context, err error) (outcome, error) {
	if err != nil {
		return outcome{}, err
	}
	list, schedule, err := c.cfg.Cluster.Snapshots(ctx)
	if err != nil {
		return outcome{Warnings: []string{fmt.Sprintf("the list may not show the change yet: %v", err)}}, nil
	}
	c.snapshots.put(snapshotList{list, schedule})
	return outcome{}, nil
}
