package leader

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/reservations"
)

// A deleted file takes space until its mount has committed the deletion and unpinned it, the reaper
// has moved it to the trash, and its blobs are collected. Users should notice none of that. See
// DESIGN.md, "Space of deleted files".

// tidyWait bounds the wait for the mounts' answers to fs.Event.Tidy.
const tidyWait = time.Second

// reclaimer is the state of this work during one term.
type reclaimer struct {
	rounds   atomic.Uint64 // of fs.Event.Tidy
	reaping  chan struct{} // held by reapPiece
	estimate atomic.Pointer[estimate]
	freeing  freeing.History
	full     freeing.Full
}

// tidyNumber returns fs.Event.Tidy.
func (l *Leader) tidyNumber() uint64 {
	if n := l.reclaimer.rounds.Load(); n > 0 {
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
	l.reclaimer.rounds.Add(1)
	number := l.tidyNumber()
	err = l.sessions.awaitAll(ctx, func(e *session) bool {
		older = older || !e.confirms
		return !e.confirms || e.tidied >= number
	})
	return older, err
}

// reapFor frees quota at once: it reaps the unlinked files that are charged to the exhausted
// accounts, unless a mount has them open. If a mount is too slow or too old to report its open
// files, reapFor returns later = true, and the periodic reaper frees the quota.
func (rs reserver) reapFor(ctx context.Context, exhausted []reservations.Account) (later bool, err error) {
	rs.l.tidy(ctx) // without a slow mount, there may still be enough
	orphans, err := rs.orphansCharged(exhausted)
	if orphans = slices.DeleteFunc(orphans, rs.l.sessions.isPinned); err != nil || len(orphans) == 0 {
		return false, err
	}
	if !rs.l.tidy(ctx) { // this takes the place of Config.Reap: it brings the pins of opens that raced with the removal
		return true, nil
	}
	for piece := range slices.Chunk(orphans, reapInos) {
		if ctx.Err() == nil {
			reaper(rs).reapPiece(piece)
		}
	}
	return false, nil
}

func (t *sessionTable) isPinned(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pins[ino] > 0
}

// grantWithDeleted reserves space, and reclaims deleted files if a quota is exhausted. If their
// space is not free yet, it returns no accounts, and a reply that tells the mount to ask again.
func (rs reserver) grantWithDeleted(ctx context.Context, s fs.SessionID, add *fs.Addition, want fs.Usage,
	back fs.Return) (fs.Reservation, []reservations.Account, error) {
	isQuota := func(a reservations.Account) bool { return a.ID != clusterSpace }
	_, list, err := rs.grant(s, add, fs.Usage{}, fs.Return{}) // only finds the accounts
	if short := exhausted(list, want); err == nil && slices.ContainsFunc(short, isQuota) {
		if later, err := rs.reapFor(ctx, short); later || err != nil {
			return waitFor(want, 3*rs.l.cfg.Reap), nil, err
		}
	}
	r, list, err := rs.grant(s, add, want, back)
	if short := exhausted(list, want); err == nil && len(short) == 1 && !isQuota(short[0]) {
		switch wait, err := rs.admit(ctx, s, add, back.All); {
		case err != nil:
			return fs.Reservation{}, nil, cmp.Or(rs.takeFromAway(s, list, want, false), err)
		case wait:
			return waitFor(want, reclaimWait), nil, nil
		}
	}
	return r, list, err
}

func waitFor(want fs.Usage, limit time.Duration) fs.Reservation {
	return fs.Reservation{Wait: true, Left: want.Bytes, Millis: limit.Milliseconds()}
}
