package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/space"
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

// reclaimer is the state of this work during one term.
type reclaimer struct {
	rounds  atomic.Uint64 // of fs.Event.Tidy
	reaping chan struct{} // held by reapPiece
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

// admitAddition decides about a write for which the disks are too full to reserve space. The mount must wait,
// or gets ErrNoSpace, or else writes synchronously. A mount asks twice before it does that; last says
// that this is the second time.
func (l *Leader) admitAddition(ctx context.Context, s fs.SessionID, add *fs.Addition, last bool) (wait bool, _ error) {
	nodes, err := l.disks()
	if err != nil {
		return false, err
	}
	if lacksStorage(&fs.Event{Nodes: nodes.Nodes, MinReplicas: nodes.MinReplicas}) || nodes.Total() == 0 {
		return false, nil // the write finds out what is wrong
	}
	full, bytes := &l.space.Full, int64(min(add.Bytes, fs.BlobMax))
	writer := freeing.Writer{Session: s, UID: *cmp.Or(add.UID, new(uint32))}
	pool := nodes.Below(space.Compaction - space.SmallWrites)
	switch free := nodes.Free(space.Writes); {
	case free >= bytes+int64(l.recent.bytes()):
		full.Admitted()
		return false, nil
	case bytes <= smallWriteMax && nodes.Free(space.SmallWrites) >= bytes && full.Fits(writer, bytes, pool):
		if last {
			full.Take(writer, bytes)
		}
		return false, nil
	case free >= bytes: // the next reports show whether the recent blobs have taken that
		return true, nil
	}
	wait, err = l.awaitsSpace(l.space.Recent)
	if wait || err != nil || bytes <= fs.InlineMax { // such a write may fit into the metadata
		return wait, err
	}
	l.tidy(ctx) // a mount may have deleted files a moment ago
	wait, err = l.awaitsSpace(l.space.Measure)
	if wait || err != nil || !nodes.IsKnown() {
		return wait, err
	}
	return false, fmt.Errorf("the disks of the storage nodes are full: %w", fs.ErrNoSpace)
}

// awaitsSpace reports whether writes will work again when the unused data has given way. If so, it
// notes that a writer waits.
func (l *Leader) awaitsSpace(estimate func(state.View) (freeing.Capacity, error)) (bool, error) {
	c, err := localValue(l, estimate)
	if err != nil || c.Available(space.Worthwhile) <= 0 {
		return false, err
	}
	l.space.Full.Waits(c.Owed())
	return true, nil
}

// checkAnnounced returns ErrQuota or ErrNoSpace if an upload cannot fit, even when the deleted files
// have given way.
func (l *Leader) checkAnnounced(ctx context.Context, s fs.SessionID, add *fs.Addition) error {
	if err := l.checkQuotas(ctx, s, add); err != nil || add.Announced <= smallWriteMax {
		return err
	}
	if l.checkDisks(add) == nil {
		return nil
	}
	l.tidy(ctx) // a mount may have deleted files a moment ago
	return l.checkDisks(add)
}

func (l *Leader) checkQuotas(ctx context.Context, s fs.SessionID, add *fs.Addition) error {
	want := fs.Usage{Bytes: add.Announced}
	quotas, err := l.quotasOf(add)
	if err != nil {
		return err
	}
	for _, q := range quotas {
		if q.Limits.Exceeds(fs.Usage{}, want) { // nothing that the leader could take from others would help
			return fmt.Errorf("the file has %d bytes, and a quota allows %d: %w", want.Bytes, q.Limits.Bytes, fs.ErrQuota)
		}
	}
	short := exhausted(accountsOf(quotas), want)
	if len(short) == 0 {
		return nil
	}
	if later, err := l.reapFor(ctx, short); len(later) > 0 || err != nil {
		return err
	}
	quotas, err = l.quotasOf(add)
	if short = exhausted(accountsOf(quotas), want); err != nil || len(short) == 0 {
		return err
	}
	return cmp.Or(l.takeFromAway(s, short, want, false),
		fmt.Errorf("the file has %d bytes, and a quota leaves %d: %w", want.Bytes, short[0].Left.Bytes, fs.ErrQuota))
}

func (l *Leader) checkDisks(add *fs.Addition) error {
	return l.local(func(s *readView) error {
		nodes, err := l.space.Disks(s.View, add.Ino)
		if err != nil || !nodes.IsKnown() || uint64(max(nodes.Free(space.Writes), 0)) >= add.Announced {
			return err
		}
		c, err := l.space.Measure(s.View)
		c.Cluster = nodes
		if left := uint64(max(c.Available(space.Writes), 0)); err == nil && left < add.Announced {
			return fmt.Errorf("the file has %d bytes, and the disks have room for %d: %w", add.Announced, left, fs.ErrNoSpace)
		}
		return err
	})
}

// disks returns the space of the nodes for data with the policy of the root directory.
func (l *Leader) disks() (space.Cluster, error) {
	return localValue(l, func(v state.View) (space.Cluster, error) { return l.space.Disks(v, fs.RootIno) })
}

func (l *Leader) sampleSpace(s *readView) error { return l.space.Observe(s.View) }

func (l *Leader) isRepairStuck() bool { return l.cfg.RepairStuck != nil && l.cfg.RepairStuck() }

// CompactionNeed reports whether writers need the dead bytes in blobs, and whether the nodes have room
// for another blob of compacted data now.
func (l *Leader) CompactionNeed() (needed, hasRoom bool) {
	nodes, err := l.disks()
	lack := max(nodes.Total()/20-nodes.FreeSoon(space.Empty), -nodes.FreeSoon(space.Tight))
	if err != nil || lack <= 0 {
		return false, false
	}
	c, err1 := localValue(l, l.space.Recent)
	snapshots, err2 := localValue(l, func(v state.View) ([]fs.Snapshot, error) { return v.Snapshots(false) })
	if len(snapshots) > 0 { // they keep the old blobs, and may all have to go: so this is the last resort
		lack = -nodes.FreeSoon(space.Tight)
	}
	nodes.MinReplicas = nodes.Replicas
	return cmp.Or(err1, err2) == nil && c.Dead > 0 && lack > int64(c.Coming()+c.Deleted+c.History),
		nodes.Free(space.Compaction) >= int64(l.recent.bytes()+fs.BlobMax)
}

// NoteSearch tells the leader that a search for dead bytes has made progress, or has ended. Writers on full
// disks wait for it.
func (l *Leader) NoteSearch(ended bool) { l.space.Full.NoteSearch(ended) }
