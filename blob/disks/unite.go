package disks

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
)

// uniter removes the second copies that List finds. List only has a short queue for them, and a disk that
// returns after its refill has millions. So when the queue overflows, the uniter lists all disks itself.
// Only moveLoop uses it.
type uniter struct {
	*Set
	isPassing bool
	after     fs.BlobID // the position of the pass
	isDue     bool      // the queue has overflowed since the pass began
}

// uniteQueued handles a blob that was just taken from the queue.
func (u *uniter) uniteQueued(ctx context.Context, id fs.BlobID) {
	u.isDue = u.isDue || len(u.twice)+1 >= cap(u.twice)
	u.uniteAll(ctx, []fs.BlobID{id})
}

// ready returns a channel that is closed if there is work for step, and otherwise nil.
func (u *uniter) ready() <-chan struct{} {
	if !u.isPassing && !u.isDue {
		return nil
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// step does one page of the pass. After an error the pass ends, and a later List causes the next one.
func (u *uniter) step(ctx context.Context) {
	if !u.isPassing {
		u.isDue, u.after = false, fs.BlobID{}
	}
	var ids []fs.BlobID
	page, err := u.list(ctx, u.after, movePage, func(id fs.BlobID) { ids = append(ids, id) })
	if err != nil && ctx.Err() == nil {
		u.log.Warn("the search for blobs that are on two disks is interrupted", "err", err)
	}
	if u.isPassing = len(page) == movePage; u.isPassing {
		u.after = page[movePage-1].ID
	}
	u.uniteAll(ctx, ids)
}

func (u *uniter) uniteAll(ctx context.Context, ids []fs.BlobID) {
	var unions errgroup.Group
	unions.SetLimit(moveParallel)
	for _, id := range ids {
		unions.Go(func() error {
			if err := u.unite(ctx, id); err != nil {
				return fmt.Errorf("blob %s: %w", id, err)
			}
			return nil
		})
	}
	if err := unions.Wait(); err != nil && ctx.Err() == nil {
		u.log.Warn("a blob is on two disks, and one copy cannot be removed now", "err", err)
	}
}

// dropSecond removes the copy of a blob on one disk, if another disk has one, too. If both are live and
// the one that stays is sound, nothing is written. So that also works if the disks are full.
func (s *Set) dropSecond(ctx context.Context, from, to member, id fs.BlobID) error {
	if dropped, err := s.dropIfLive(ctx, from, to, id); dropped || err != nil {
		return err
	}
	return s.moveTo(ctx, from, to, id)
}

func (s *Set) dropIfLive(ctx context.Context, from, to member, id fs.BlobID) (dropped bool, _ error) {
	defer s.locks.hold(id)()
	second, err := entryOf(ctx, from, id)
	if err != nil || second == nil || second.Staged {
		return false, err
	}
	if first, err := entryOf(ctx, to, id); err != nil || first == nil || *first != *second {
		return false, err
	}
	if s.step("move.read", func() error { _, err := readWhole(ctx, to, second); return err }) != nil {
		return false, nil // a move replaces that copy, or reports the error
	}
	return true, s.dropMoved(ctx, from, second)
}
