package leader

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// admitAddition decides about a write for which the disks are too full to reserve space. The mount must wait,
// or gets ErrNoSpace, or else writes synchronously. A mount asks twice before it does that; last says
// that this is the second time.
func (l *Leader) admitAddition(ctx context.Context, s fs.SessionID, add *fs.Addition, last bool) (wait bool, _ error) {
	l.noteTightWrite()
	nodes, err := l.disks()
	if err != nil {
		return false, err
	}
	if lacksStorage(&fs.Event{Nodes: nodes.Nodes, MinReplicas: nodes.MinReplicas}) || nodes.Total() == 0 {
		return false, nil // the write finds out what is wrong
	}
	full, bytes := &l.space.Full, int64(min(add.Bytes, fs.BlobMax))
	obstacle := nodes.Obstacle(bytes)
	if bytes > fs.InlineMax && nodes.WitnessRoom(space.Writes) < bytes+int64(l.recent.bytes()) {
		if obstacle != space.WitnessFull { // as below
			return true, nil
		}
		if wait, err := l.witnessGetsRoom(nodes); wait || err != nil {
			return wait, err
		}
		return false, fmt.Errorf("a server is away, and the disk of the witness is full: %w", fs.ErrNoSpace)
	}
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
	wait, err = l.awaitsSpace(l.space.Recent, bytes)
	if wait || err != nil || bytes <= fs.InlineMax { // such a write may fit into the metadata
		return wait, err
	}
	l.tidy(ctx) // a mount may have deleted files a moment ago
	wait, err = l.awaitsSpace(l.space.Measure, bytes)
	if wait || err != nil || obstacle != space.DisksFull {
		return wait, err
	}
	return false, fmt.Errorf("the disks of the storage nodes are full: %w", fs.ErrNoSpace)
}

// awaitsSpace reports whether a write of so many bytes will work when the unused data has given way. If
// so, it notes that a writer waits.
func (l *Leader) awaitsSpace(estimate func(state.View) (freeing.Capacity, error), bytes int64) (bool, error) {
	c, err := localValue(l, estimate)
	if err != nil || !c.IsWorthWaiting(bytes) {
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
