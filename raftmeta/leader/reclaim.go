package leader

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/reservations"
)

// A deleted file takes space until its mount has committed the deletion and unpinned it, the reaper has moved it to
// the trash, and its blobs are collected. Users should notice none of that. See DESIGN.md, "Space of deleted files".

const (
	// tidyWait bounds the wait for the mounts' answers to fs.Event.Tidy.
	tidyWait = time.Second
	// reclaimWait is how long a write waits for the space of deleted files: for their garbage grace time, and
	// until the nodes have freed it.
	reclaimWait = 3 * time.Minute
	// estimateAge is for how long the leader uses one estimate of the reclaimable space.
	estimateAge = 250 * time.Millisecond
)

// reclaimer is the state of this work during one term.
type reclaimer struct {
	rounds   atomic.Uint64 // of fs.Event.Tidy
	reaping  chan struct{} // held by reapPiece
	estimate atomic.Pointer[estimate]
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

// tidy has the mounts commit their deletions and report their pins. It reports whether all have done so.
func (l *Leader) tidy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, tidyWait)
	defer cancel()
	l.reclaimer.rounds.Add(1)
	number := l.tidyNumber()
	return l.sessions.awaitAll(ctx, func(e *session) bool { return !e.confirms || e.tidied >= number }) == nil
}

// reapFor deletes the removed files that take space in some exhausted accounts, and that no mount has open.
func (rs reserver) reapFor(ctx context.Context, exhausted []reservations.Account) error {
	rs.l.tidy(ctx) // without a slow mount, there may still be enough
	orphans, err := rs.orphansCharged(exhausted)
	// The second round takes the place of Config.Reap: it brings the pins of opens that raced with the removal.
	if err != nil || len(orphans) == 0 || !rs.l.tidy(ctx) {
		return err
	}
	for piece := range slices.Chunk(orphans, reapInos) {
		if ctx.Err() == nil {
			reaper(rs).reapPiece(piece)
		}
	}
	return nil
}

// reclaimable estimates the bytes that the cluster frees by itself when they are needed, not multiplied by replicas.
func (l *Leader) reclaimable(s *readView) (uint64, error) {
	if e := l.reclaimer.estimate.Load(); e != nil && time.Since(e.at) < estimateAge {
		return e.bytes, nil
	}
	bytes, err := s.Reclaimable(l.sessions.isPinned)
	if err == nil {
		l.reclaimer.estimate.Store(&estimate{bytes, time.Now()})
	}
	return bytes, err
}

func (t *sessionTable) isPinned(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pins[ino] > 0
}

// awaitReclaim changes a reply for which only the cluster's space was too small. If deleted files take enough
// of it, the mount waits and asks again.
func (rs reserver) awaitReclaim(r *fs.Reservation) error {
	return rs.l.local(func(s *readView) error {
		bytes, err := rs.l.reclaimable(s)
		if bytes > spaceMargin {
			r.Wait, r.Full, r.Left, r.Millis = true, false, bytes, reclaimWait.Milliseconds()
		}
		return err
	})
}
