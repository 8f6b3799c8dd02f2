package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/refusal"
	"dfs/raftmeta/state"
)

var _ fs.Snapshots = (*Leader)(nil)

// FlushMounts returns when all mounts have committed what programs have written before the call,
// except for mounts that are away.
func (l *Leader) FlushMounts(ctx context.Context) error {
	called := time.Now()
	if err := l.sessions.leases.Settle(ctx); err != nil {
		return err
	}
	if absent := l.sessions.silent(); len(absent) > 0 {
		l.logger.Info("a snapshot or backup lacks the unsynced changes of sessions that are away", "sessions", absent)
	}
	return l.log.ProveLeader(ctx, called) // a newer leader may have granted other leases
}

// writersPauseMax bounds how long one slow mount can keep the writers of all others waiting for a snapshot.
const writersPauseMax = time.Second

// pauseWriters follows FlushMounts for a snapshot. Until resume is called, mounts buffer no changes, so the
// committed state is one moment of all programs. The first flush leaves little to do during the pause.
//
// The caller must propose the snapshot with the returned context, which ignores the cancellation of
// ctx. Raft cannot withdraw a proposal, so writers must stay paused until the snapshot is committed.
func (l *Leader) pauseWriters(ctx context.Context) (paused context.Context, resume func(), err error) {
	limited, cancel := context.WithTimeout(ctx, writersPauseMax)
	defer cancel()
	unpause, err := l.sessions.leases.Pause(limited)
	if err != nil && (limited.Err() == nil || ctx.Err() != nil) {
		unpause()
		return nil, nil, err
	}
	if err != nil {
		l.logger.Warn("a mount is slow to flush, so a snapshot may have only a part of what was written there " +
			"after the command began")
	}
	paused, end := l.withDeadline(context.WithoutCancel(ctx))
	return paused, func() { end(); unpause() }, nil
}

// CreateSnapshot implements fs.Snapshots.
func (l *Leader) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	if err := l.FlushMounts(ctx); err != nil {
		return fmt.Errorf("create snapshot %q: %w", name, err)
	}
	paused, resume, err := l.pauseWriters(ctx)
	if err == nil {
		err = l.makeSnapshot(paused, &command.MakeSnapshot{Name: name, Time: now, Origin: fs.OriginManual,
			By: fs.CallerOf(ctx).Owner.Name})
		resume()
	}
	if errors.Is(err, fs.ErrExist) {
		list, _, readErr := l.Snapshots(fs.WithoutSnapshotSizes(ctx))
		if readErr != nil {
			return readErr
		}
		if slices.ContainsFunc(list, func(s fs.Snapshot) bool { return s.Name == name && s.Time == now }) {
			err = nil // an earlier attempt has made it
		}
	}
	if err != nil {
		return fmt.Errorf("create snapshot %q: %w", name, err)
	}
	return nil
}

// makeSnapshot proposes a snapshot. While an older node is a member, the origin is left out.
func (l *Leader) makeSnapshot(ctx context.Context, m *command.MakeSnapshot) error {
	_, err := l.change(ctx, m)
	if errors.Is(err, fs.ErrNotSupported) {
		_, err = l.change(ctx, &command.CreateSnapshot{Name: m.Name, Time: m.Time})
	}
	return err
}

// RemoveSnapshot implements fs.Snapshots.
func (l *Leader) RemoveSnapshot(ctx context.Context, name string) error {
	if err := l.removeSnapshot(ctx, name, &command.RemoveSnapshot{Name: name}); err != nil {
		return fmt.Errorf("remove snapshot %q: %w", name, err)
	}
	return nil
}

// removeSnapshot proposes a command that removes a snapshot, when no kernel has its name cached.
func (l *Leader) removeSnapshot(ctx context.Context, name string, cmd command.Command) error {
	if err := state.CheckKnown(cmd, l.level); err != nil {
		return err
	}
	resume, err := l.snapshotNames.withdraw(ctx, name)
	if err != nil {
		return err
	}
	ctx, cancel := l.withDeadline(ctx)
	defer cancel()
	o := l.propose(ctx, cmd, func(Outcome) { resume() }) // it may still be applied after a time-out
	if o.Err != nil {
		return o.Err
	}
	return refusal.Of(cmd, o.Answer.Err)
}

// Snapshots implements fs.Snapshots.
func (l *Leader) Snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	err = l.read(ctx, func(s *readView) (err error) {
		if list, err = s.Snapshots(fs.WantsSnapshotSizes(ctx)); err == nil {
			schedule, err = s.SnapshotSchedule()
		}
		return err
	})
	return list, schedule, err
}

// SnapshotDiff implements fs.Snapshots.
func (l *Leader) SnapshotDiff(ctx context.Context, from, to string,
	at fs.DiffPosition) (list []fs.SnapshotChange, next fs.DiffPosition, err error) {
	if to == "" && at == (fs.DiffPosition{}) {
		if err := l.FlushMounts(ctx); err != nil {
			return nil, next, err
		}
	}
	err = l.read(ctx, func(s *readView) (err error) {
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
