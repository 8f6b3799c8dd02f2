package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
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

// A new quota or policy must refuse nothing that a mount has acknowledged. So while one is being
// set, the leader decides all that takes space. See DESIGN.md, "New limits".

// barrier is up while it has holders. Events then say that space is tight, and nothing is reserved.
type barrier struct {
	holders atomic.Int32
	raised  atomic.Uint64 // how often
}

// barrierNumber returns fs.Event.Barrier. The term is a part of it, so that each one is new to the
// mounts.
func (l *Leader) barrierNumber() uint64 {
	if l.barrier.holders.Load() == 0 {
		return 0
	}
	return l.term<<40 + l.barrier.raised.Load()
}

// raiseBarrier returns when the mounts buffer nothing that takes space, apart from those that are
// away or of an older version. The caller must call lower, also after an error.
func (l *Leader) raiseBarrier(ctx context.Context) (lower func(), err error) {
	l.barrier.holders.Add(1)
	l.barrier.raised.Add(1)
	lower = func() {
		l.barrier.holders.Add(-1)
		l.announcer.announce()
	}
	number := l.barrierNumber()
	return lower, l.sessions.awaitAll(ctx, func(e *session) bool {
		return e.ReadOnly || e.life.HasReported() && (!e.confirms || e.barrier >= number)
	})
}

// awaitAll sends an event, and waits until all sessions that are present have confirmed it.
func (t *sessionTable) awaitAll(ctx context.Context, confirmed func(*session) bool) error {
	for t.l.announcer.announce(); ; {
		t.mu.Lock()
		all, closed, heard := true, t.closed, t.confirmation.Next()
		for _, e := range t.sessions {
			all = all && (e.life.IsSilent() || e.mount.Path == fs.CompactorPath || confirmed(e))
		}
		t.mu.Unlock()
		if closed {
			return t.l.log.NotLeader()
		}
		if all {
			return nil
		}
		select {
		case <-heard:
		case <-time.After(t.period): // a session may have gone
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// changeLimit is change for a caller that has raised the barrier. That stays up while the outcome
// is unknown.
func (l *Leader) changeLimit(ctx context.Context, cmd command.Command) error {
	if err := state.CheckKnown(cmd, l.level); err != nil {
		return err
	}
	ctx, cancel := l.withDeadline(ctx)
	defer cancel()
	l.barrier.holders.Add(1)
	o := l.propose(ctx, cmd, func(Outcome) { l.barrier.holders.Add(-1) })
	return cmp.Or(o.Err, fs.FromCode(o.Answer.Err))
}
