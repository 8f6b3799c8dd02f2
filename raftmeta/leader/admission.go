package leader

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/space"
)

const (
	// reclaimWait is how long one write waits for the space of deleted files.
	reclaimWait = freeing.StallMax + 30*time.Second
	// smallWriteMax is the largest write that may use the headroom of the nodes, bytes.
	smallWriteMax = 256 << 10
)

// admit decides about a write for which the disks are too full to reserve space. The mount must wait,
// or gets ErrNoSpace, or else writes synchronously. A mount asks twice before it does that; last says
// that this is the second time.
func (rs reserver) admit(ctx context.Context, s fs.SessionID, add *fs.Addition, last bool) (wait bool, _ error) {
	nodes, err := rs.l.disks()
	if err != nil {
		return false, err
	}
	if lacksStorage(&fs.Event{Nodes: nodes.Nodes, MinReplicas: nodes.MinReplicas}) || nodes.Total() == 0 {
		return false, nil // the write finds out what is wrong
	}
	full, bytes := &rs.l.reclaimer.full, int64(min(add.Bytes, fs.BlobMax))
	writer := freeing.Writer{Session: s, UID: *cmp.Or(add.UID, new(uint32))}
	pool := nodes.Below(space.Compaction - space.SmallWrites)
	switch free := nodes.Free(space.Writes); {
	case free >= bytes+int64(rs.l.recent.bytes()):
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
	if wait, err = rs.awaitsSpace(); err == nil && !wait {
		rs.l.tidy(ctx) // a mount may have deleted files a moment ago
		rs.l.reclaimer.estimate.Store(nil)
		wait, err = rs.awaitsSpace()
	}
	if wait || err != nil || !nodes.IsKnown() || bytes <= fs.InlineMax {
		return wait, err
	}
	return false, fmt.Errorf("the disks of the storage nodes are full: %w", fs.ErrNoSpace)
}

// awaitsSpace reports whether writes will work again when the unused data has given way. If so, it
// notes that a writer waits.
func (rs reserver) awaitsSpace() (bool, error) {
	c, err := rs.l.capacity()
	if err != nil || rs.l.promised(&c, space.Worthwhile) <= 0 {
		return false, err
	}
	rs.l.reclaimer.full.Waits(c.owed())
	return true, nil
}

// checkAnnounced returns ErrQuota or ErrNoSpace if an upload cannot fit, even when the deleted files
// have given way.
func (rs reserver) checkAnnounced(ctx context.Context, s fs.SessionID, add *fs.Addition) error {
	if err := rs.checkQuotas(ctx, s, add); err != nil || add.Announced <= smallWriteMax {
		return err
	}
	if rs.checkDisks(add) == nil {
		return nil
	}
	rs.l.tidy(ctx) // a mount may have deleted files a moment ago
	return rs.checkDisks(add)
}

func (rs reserver) checkQuotas(ctx context.Context, s fs.SessionID, add *fs.Addition) error {
	want := fs.Usage{Bytes: add.Announced}
	quotas, err := rs.quotasOf(add)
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
	if later, err := rs.reapFor(ctx, short); later || err != nil {
		return err
	}
	quotas, err = rs.quotasOf(add)
	if short = exhausted(accountsOf(quotas), want); err != nil || len(short) == 0 {
		return err
	}
	return cmp.Or(rs.takeFromAway(s, short, want, false),
		fmt.Errorf("the file has %d bytes, and a quota leaves %d: %w", want.Bytes, short[0].Left.Bytes, fs.ErrQuota))
}

func (rs reserver) checkDisks(add *fs.Addition) error {
	return rs.l.local(func(s *readView) error {
		nodes, err := rs.l.nodeSpace(s, add.Ino)
		if err != nil || !nodes.IsKnown() || uint64(max(nodes.Free(space.Writes), 0)) >= add.Announced {
			return err
		}
		c, err := rs.l.measure(s)
		c.Cluster = nodes
		if left := uint64(max(c.available(space.Writes), 0)); err == nil && left < add.Announced {
			return fmt.Errorf("the file has %d bytes, and the disks have room for %d: %w", add.Announced, left, fs.ErrNoSpace)
		}
		return err
	})
}
