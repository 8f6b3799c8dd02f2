package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

var _ fs.Snapshots = (*Leader)(nil)

// FlushMounts returns when all mounts have committed what programs have written before the call.
func (l *Leader) FlushMounts(ctx context.Context) error { return l.sessions.leases.Settle(ctx) }

// CreateSnapshot implements fs.Snapshots.
func (l *Leader) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	err := l.FlushMounts(ctx)
	if err == nil {
		_, err = l.change(ctx, &command.CreateSnapshot{Name: name, Time: now})
	}
	if errors.Is(err, fs.ErrExist) {
		list, _, readErr := l.Snapshots(ctx)
		if readErr != nil {
			return readErr
		}
		if slices.ContainsFunc(list, func(s fs.Snapshot) bool { return s.Name == name && s.Time == now }) {
			return nil // an earlier attempt has made it
		}
	}
	if err != nil {
		return fmt.Errorf("create snapshot %q: %w", name, err)
	}
	return nil
}

// RemoveSnapshot implements fs.Snapshots.
func (l *Leader) RemoveSnapshot(ctx context.Context, name string) error {
	if _, err := l.change(ctx, &command.RemoveSnapshot{Name: name}); err != nil {
		return fmt.Errorf("remove snapshot %q: %w", name, err)
	}
	return nil
}

// Snapshots implements fs.Snapshots.
func (l *Leader) Snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	err = l.read(ctx, func(s *snapshot) (err error) {
		if list, err = s.Snapshots(true); err == nil {
			schedule, err = s.SnapshotSchedule()
		}
		return err
	})
	return list, schedule, err
}

// SnapshotDiff implements fs.Snapshots.
func (l *Leader) SnapshotDiff(ctx context.Context, from, to string, at fs.DiffPosition) (list []fs.SnapshotChange, next fs.DiffPosition, err error) {
	if to == "" && at == (fs.DiffPosition{}) {
		if err := l.FlushMounts(ctx); err != nil {
			return nil, next, err
		}
	}
	err = l.read(ctx, func(s *snapshot) (err error) {
		list, next, err = s.SnapshotDiff(from, to, at)
		return err
	})
	return list, next, err
}

// ScheduleSnapshots implements fs.Snapshots.
func (l *Leader) ScheduleSnapshots(ctx context.Context, s fs.SnapshotSchedule) error {
	if _, err := l.change(ctx, &command.ScheduleSnapshots{SnapshotSchedule: s}); err != nil {
		return fmt.Errorf("change the schedule of snapshots: %w", err)
	}
	return nil
}

// scheduleEvery is how often the leader looks whether a snapshot is due.
const scheduleEvery = time.Minute

// followSchedule makes automatic snapshots and removes old ones.
func (l *Leader) followSchedule() {
	retry.Every(l.ctx, scheduleEvery, func() {
		var due dueSnapshots
		err := l.local(func(s *snapshot) error {
			level, err := s.Level()
			if err != nil || level < state.LevelSnapshots {
				return err
			}
			config, _, err := s.Config()
			if err != nil {
				return err
			}
			list, err := s.Snapshots(false)
			if err != nil {
				return err
			}
			schedule, err := s.SnapshotSchedule()
			if err != nil {
				return err
			}
			forgetting, err := s.ForgettingHistory()
			due = snapshotsDue(list, schedule, config.Created.Std(), time.Now(), l.nearlyFull() && !forgetting)
			return err
		})
		for _, name := range due.remove {
			if err == nil {
				err = l.RemoveSnapshot(l.ctx, name)
			}
		}
		for _, name := range due.create {
			if err == nil {
				_, err = l.change(l.ctx, &command.CreateSnapshot{Name: name, Time: fs.TimeOf(time.Now())})
			}
		}
		if err != nil && l.ctx.Err() == nil {
			l.logger.Warn("cannot make or remove an automatic snapshot; trying again", "err", err)
		}
	})
}

// nearlyFull reports whether a node has little space left for file data or metadata.
func (l *Leader) nearlyFull() bool {
	if l.logSpace.full.Load() != nil {
		return true
	}
	for _, node := range l.log.Nodes().Nodes {
		if node.State == fs.NodeAlive && (node.Load.ReadOnly || node.Load.DiskFreeBytes < node.Load.DiskTotalBytes/20) {
			return true
		}
	}
	return false
}

// dueSnapshots has the names of automatic snapshots to be made and to be removed.
type dueSnapshots struct{ create, remove []string }

// snapshotsDue compares the snapshots with the schedule. The first automatic ones are made an hour and a
// day after the cluster was formed. If full is true, the oldest automatic snapshot is removed, to free
// space.
func snapshotsDue(list []fs.Snapshot, schedule fs.SnapshotSchedule, formed, now time.Time, full bool) (due dueSnapshots) {
	for _, kind := range []struct {
		prefix string
		every  time.Duration
		keep   int
	}{{fs.HourlySnapshot, time.Hour, schedule.Hourly}, {fs.DailySnapshot, 24 * time.Hour, schedule.Daily}} {
		last := formed
		var own []string
		for _, s := range list {
			if strings.HasPrefix(s.Name, kind.prefix) {
				own, last = append(own, s.Name), s.Time.Std()
			}
		}
		// The clock may have been ahead when the last one was made.
		if past := now.Sub(last); kind.keep > 0 && (past >= kind.every || past < -kind.every) && !full {
			name := kind.prefix + now.Format("2006-01-02_15.04")
			due.create, own = append(due.create, name), append(own, name)
		}
		due.remove = append(due.remove, own[:max(0, len(own)-kind.keep)]...)
	}
	if full && len(due.remove) == 0 {
		for _, s := range list {
			if strings.HasPrefix(s.Name, fs.HourlySnapshot) || strings.HasPrefix(s.Name, fs.DailySnapshot) {
				due.remove = append(due.remove, s.Name)
				break
			}
		}
	}
	return due
}
