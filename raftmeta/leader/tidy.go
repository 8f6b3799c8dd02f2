package leader

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/state"
)

// A deleted file takes space until its mount has committed the deletion and unpinned it, the reaper
// has moved it to the trash, and its blobs are collected. Users should notice none of that. See
// DESIGN.md, "Space of deleted files".

const (
	// tidyWait bounds the wait for the mounts' answers to fs.Event.Tidy.
	tidyWait = time.Second
	// reclaimWait is how long one write waits for the space of deleted files, apart from searches.
	reclaimWait = freeing.StallMax + 30*time.Second
	// smallWriteMax is the largest write that may use the headroom of the nodes, bytes.
	smallWriteMax = 256 << 10
)

// tidying is the state of this work during one term.
type tidying struct {
	rounds  atomic.Uint64 // of fs.Event.Tidy
	reaping chan struct{} // held by reapPiece
}

// tidyNumber returns fs.Event.Tidy.
func (l *Leader) tidyNumber() uint64 {
	if n := l.tidying.rounds.Load(); n > 0 {
		return l.term<<40 + n
	}
	return 0
}

// tidy asks the mounts to commit their deletions and report their pins. It reports whether all have
// done so.
func (l *Leader) tidy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, tidyWait)
	defer cancel()
	older, err := l.awaitTidy(ctx)
	return err == nil && !older
}

// awaitTidy is tidy without its limit of time. older says that a mount is too old to answer.
func (l *Leader) awaitTidy(ctx context.Context) (older bool, err error) {
	l.tidying.rounds.Add(1)
	number := l.tidyNumber()
	err = l.sessions.awaitAll(ctx, func(e *session) bool {
		older = older || !e.confirms
		return !e.confirms || e.tidied >= number
	})
	return older, err
}

// reapFor frees quota at once: it reaps the unlinked files that are charged to the exhausted
// accounts, unless a mount has them open. If a mount is too slow or too old to report its open
// files, reapFor frees nothing and returns the unlinked files. The caller may free them after waiting
// for Config.Reap, which gives that mount time to report them as open.
func (l *Leader) reapFor(ctx context.Context, exhausted []reservations.Account) (later []fs.Ino, err error) {
	l.tidy(ctx) // without a slow mount, there may still be enough
	orphans, err := l.orphansCharged(exhausted)
	if orphans = slices.DeleteFunc(orphans, l.sessions.pins.isPinned); err != nil || len(orphans) == 0 {
		return nil, err
	}
	// A directory waits for the orphans in it, which may be charged to other accounts.
	orphans, err = localValue(l, func(v state.View) ([]fs.Ino, error) { return v.WithOrphansBelow(orphans, reapRound) })
	if err != nil {
		return nil, err
	}
	if !l.tidy(ctx) { // this takes the place of Config.Reap: it brings the pins of opens that raced with the removal
		return orphans, nil
	}
	return nil, l.reapBottomUp(ctx, orphans)
}

// freeQuotas frees the quota that deleted files still use, so that a mount can retry a transaction
// that failed with ErrQuota. That error does not say which quota is full, so freeQuotas passes
// clusterSpace, the account that includes all files.
func (l *Leader) freeQuotas(ctx context.Context) {
	later, err := l.reapFor(ctx, []reservations.Account{{ID: clusterSpace}})
	if len(later) > 0 && retry.Sleep(ctx, l.cfg.Reap) == nil {
		err = l.reapBottomUp(ctx, later)
	}
	if err != nil {
		l.logger.Debug("cannot free the quota of deleted files", "err", err)
	}
}

// grantWithDeleted reserves space, and reclaims deleted files if a quota is exhausted. If their
// space is not free yet, it returns no accounts, and a reply that tells the mount to ask again.
func (l *Leader) grantWithDeleted(ctx context.Context, s fs.SessionID, add *fs.Addition, want fs.Usage,
	back fs.Return) (fs.Reservation, []reservations.Account, error) {
	_, list, err := l.grantReservation(s, add, fs.Usage{}, fs.Return{}) // only finds the accounts
	if short := exhausted(list, want); err == nil && slices.ContainsFunc(short, isQuota) {
		if later, err := l.reapFor(ctx, short); len(later) > 0 || err != nil {
			return waitFor(want, 3*l.cfg.Reap), nil, err
		}
	}
	r, list, err := l.grantReservation(s, add, want, back)
	if short := exhausted(list, want); err == nil && len(short) == 1 && !isQuota(short[0]) {
		switch wait, err := l.admitAddition(ctx, s, add, back.All); {
		case err != nil:
			return fs.Reservation{}, nil, cmp.Or(l.takeFromAway(s, list, want, false), err)
		case wait:
			return waitFor(want, reclaimWait+l.space.Full.Extension()), nil, nil
		}
	}
	return r, list, err
}

func waitFor(want fs.Usage, limit time.Duration) fs.Reservation {
	return fs.Reservation{Wait: true, Left: want.Bytes, Millis: limit.Milliseconds()}
}
