package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
)

var _ fs.Quotas = (*Leader)(nil)

// SetQuota implements fs.Quotas. A cluster that was formed by a version without quotas starts its
// accounting with the first one.
func (l *Leader) SetQuota(ctx context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	err := l.setQuota(ctx, of, &command.SetQuota{Change: change})
	return aboutQuota("set", of, err)
}

// RemoveQuota implements fs.Quotas.
func (l *Leader) RemoveQuota(ctx context.Context, of fs.QuotaOf) error {
	return aboutQuota("remove", of, l.setQuota(ctx, of, &command.SetQuota{Remove: true}))
}

func (l *Leader) setQuota(ctx context.Context, of fs.QuotaOf, cmd *command.SetQuota) error {
	return l.changeTree(ctx, of.Path, func(path string) command.Command {
		cmd.Of = of
		cmd.Of.Path = path
		return cmd
	})
}

// removalWait is how long changeTree waits for the quota scan to complete the removal of a tree.
const removalWait = 5 * time.Second

// changeTree proposes a command that sets or removes the quota or policy of a directory. cmd gets the
// path in the form that the state machine needs. For the quota of a user or group, the path is empty.
// If the directory's last quota or policy was removed a moment ago, the state machine refuses a new one until
// the quota scan has visited all files.
func (l *Leader) changeTree(ctx context.Context, path string, cmd func(path string) command.Command) error {
	path, err := fs.ParseSubtree(path)
	if err != nil {
		return err
	}
	dir, err := l.settlePath(ctx, path)
	if err == nil && dir != 0 {
		var lower func()
		lower, err = l.raiseBarrier(ctx)
		defer lower()
		if err == nil {
			err = l.settleBelow(ctx, dir)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrNotDir) { // the command says those
		return err
	}
	kept, err := readValue(ctx, l, func(s *readView) (bool, error) { return s.Accounting() })
	if err == nil && !kept {
		_, err = l.change(ctx, &command.EnableQuotas{})
	}
	if err != nil {
		return err
	}
	wait, end := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}, time.Now().Add(removalWait)
	for {
		err = l.changeLimit(ctx, cmd(path))
		if !errors.Is(err, fs.ErrBusy) {
			return err
		}
		if time.Now().After(end) || wait.Sleep(ctx) != nil {
			return fmt.Errorf("the quota or policy that the directory had is still being removed from its files; "+
				"try again later: %w", err)
		}
	}
}

// settleBelow makes the mounts commit their changes before a directory gets a quota or policy. If the
// directory is empty, only the mount with its lease can have changes there.
func (l *Leader) settleBelow(ctx context.Context, dir fs.Ino) error {
	if err := l.sessions.leases.SettleInodes(ctx, dir); err != nil {
		return err
	}
	unused, err := readValue(ctx, l, func(s *readView) (bool, error) { return s.HoldsNothing(dir) })
	if err != nil || unused && dir != fs.RootIno { // the root also stands for users and groups
		return err
	}
	return l.sessions.leases.Settle(ctx)
}

func aboutQuota(what string, of fs.QuotaOf, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s the quota of %s: %w", what, of, err)
}

// Quotas implements fs.Quotas.
func (l *Leader) Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	return readValue(ctx, l, func(s *readView) ([]fs.Quota, error) { return s.Quotas(after, limit, all) })
}
