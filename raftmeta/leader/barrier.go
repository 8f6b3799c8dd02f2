package leader

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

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
