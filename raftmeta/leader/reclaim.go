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

const (
	// tidyWait bounds the wait for the mounts' answers to fs.Event.Tidy.
	tidyWait = time.Second
	// reclaimWait is how long a write waits for the space of deleted files: for their garbage grace
	// time, and until the nodes have freed it.
	reclaimWait = 3 * time.Minute
	// estimateAge is for how long the leader uses one estimate of the reclaimable space.
	estimateAge = 250 * time.Millisecond
)

// reclaimer is the state of this work during one term.
type reclaimer struct {
	rounds   atomic.Uint64 // of fs.Event.Tidy
	reaping  chan struct{} // held by reapPiece
	estimate atomic.Pointer[estimate]
	freeing  freeing.History
}

type estimate struct {
	bytes uint64
	at    time.Time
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

// reclaimable estimates the bytes that the cluster frees by itself when they are needed, not
// multiplied by replicas.
func (l *Leader) reclaimable(s *readView, ageMax time.Duration) (uint64, error) {
	if e := l.reclaimer.estimate.Load(); e != nil && time.Since(e.at) < ageMax {
		return e.bytes, nil
	}
	bytes, err1 := s.Reclaimable(l.sessions.isPinned)
	_, now, err2 := l.physicalSpace(s)
	if err := cmp.Or(err1, err2); err != nil {
		return 0, err
	}
	bytes += l.reclaimer.freeing.Pending(now)
	l.reclaimer.estimate.Store(&estimate{bytes, now.At})
	return bytes, nil
}

// sampleSpace records the used and free space, so that later estimates can see what was deleted
// since.
func (l *Leader) sampleSpace(s *readView) error {
	_, now, err := l.physicalSpace(s)
	if err == nil {
		l.reclaimer.freeing.Add(now)
	}
	return err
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
	if short := exhausted(list, want); err == nil && len(short) == 1 && !isQuota(short[0]) && rs.mustAwaitSpace(ctx) {
		return waitFor(want, reclaimWait), nil, nil
	}
	return r, list, err
}

func waitFor(want fs.Usage, limit time.Duration) fs.Reservation {
	return fs.Reservation{Wait: true, Left: want.Bytes, Millis: limit.Milliseconds()}
}

// mustAwaitSpace reports whether a write should wait for the space of deleted files. While half of the
// margin is left, it can be committed without a reservation.
func (rs reserver) mustAwaitSpace(ctx context.Context) bool {
	if event := rs.l.log.Nodes(); lacksStorage(&event) || rs.spaceAbove(event, spaceMargin/2) > 0 {
		return false
	}
	if rs.isSpaceComing(estimateAge) {
		return true
	}
	rs.l.tidy(ctx) // a mount may have deleted files a moment ago
	return rs.isSpaceComing(0)
}

// isSpaceComing reports whether writes will work again when the space of deleted files is free.
func (rs reserver) isSpaceComing(ageMax time.Duration) bool {
	var bytes uint64
	err := rs.l.local(func(s *readView) (err error) {
		bytes, err = rs.l.reclaimable(s, ageMax)
		return err
	})
	return err == nil && bytes > spaceMargin
}
