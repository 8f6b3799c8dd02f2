package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob"
	"dfs/fs"
)

const (
	moveParallel = 4
	movePage     = 256
	// drainPause is the time between two attempts to drain a disk, if it still has blobs.
	drainPause = 15 * time.Second
)

// moveTx is the label under which a live blob is staged on another disk: the smallest one of a heal.
// If the move is interrupted, settle finds out from the metadata whether this node should have the
// blob.
func moveTx() blob.Tx { return blob.Tx{ID: fs.TxID{Session: blob.HealSession, Seq: 1}, Epoch: 1} }

// moveLoop drains disks, and removes second copies of blobs.
func (s *Set) moveLoop(ctx context.Context) {
	tick := time.NewTicker(drainPause)
	defer tick.Stop()
	for u := (uniter{Set: s}); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case id := <-s.twice:
			u.uniteQueued(ctx, id)
		case <-u.ready():
			u.step(ctx)
		case <-s.wake:
			s.drainDisks(ctx)
		case <-tick.C:
			s.drainDisks(ctx)
		}
	}
}

func (s *Set) drainDisks(ctx context.Context) {
	s.mu.RLock()
	checked := s.cluster != ""
	s.mu.RUnlock()
	if !checked {
		return // a disk may have the blobs of another cluster
	}
	open, _ := s.working()
	for _, m := range open {
		if !m.draining {
			continue
		}
		left := s.drainDisk(ctx, m)
		if left.err != nil && ctx.Err() == nil {
			s.log.Warn("not all blobs can be moved from a disk now", "disk", m.path, "err", left.err)
		}
		s.mu.Lock()
		m.disk.left = left
		s.mu.Unlock()
	}
}

// leftover says why an attempt to drain a disk has left blobs on it.
type leftover struct {
	damaged uint64 // blobs; see Config.IsDamaged
	err     error  // for one of the other blobs
}

func (l leftover) reason() string {
	switch {
	case l.err != nil:
		return l.err.Error()
	case l.damaged > 0:
		return `some blobs are damaged, and could not be replaced; "dfs fsck" names the files`
	}
	return ""
}

// drainDisk moves the blobs of a disk to others. It ends early if there is no space for them, or the
// disk is not to be drained any more.
func (s *Set) drainDisk(ctx context.Context, from member) (left leftover) {
	var after fs.BlobID
	for s.isDraining(from) && from.ids.hasAfter(after) && !errors.Is(left.err, fs.ErrNoSpace) && ctx.Err() == nil {
		page, err := from.store.List(ctx, after, movePage)
		if err != nil {
			return leftover{err: err}
		}
		var moves errgroup.Group
		moves.SetLimit(moveParallel)
		for _, e := range page {
			after = e.ID
			if s.cfg.IsDamaged != nil && s.cfg.IsDamaged(e.ID) {
				left.damaged++
			} else {
				moves.Go(func() error { return s.move(ctx, from, e.ID) })
			}
		}
		left.err = cmp.Or(moves.Wait(), left.err)
		if len(page) < movePage {
			from.ids.ended(after)
			break
		}
	}
	return left
}

func (s *Set) isDraining(m member) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return m.disk.store == m.store && m.disk.draining
}

// unite removes all copies of a blob but the one on the first disk in its order.
func (s *Set) unite(ctx context.Context, id fs.BlobID) error {
	open, _ := s.working()
	order(open, id)
	var first *member
	for i := range open {
		e, err := entryOf(ctx, open[i], id)
		switch {
		case err != nil:
			return err
		case e == nil:
		case first == nil:
			first = &open[i]
		case first.draining:
			if err := s.dropSecond(ctx, *first, open[i], id); err != nil {
				return err
			}
			first = &open[i]
		default:
			if err := s.dropSecond(ctx, open[i], *first, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// move moves a blob to another disk.
func (s *Set) move(ctx context.Context, from member, id fs.BlobID) error {
	open, _ := s.working()
	order(open, id)
	preferClass(open, from.class)
	err := fmt.Errorf("no other disk of this node takes new blobs: %w", fs.ErrNoSpace)
	for _, to := range open {
		if to.disk == from.disk || to.admit(ctx) != nil {
			continue
		}
		if err = s.moveTo(ctx, from, to, id); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// moveTo moves a blob from one disk to another. DESIGN.md says why no step can lose it.
func (s *Set) moveTo(ctx context.Context, from, to member, id fs.BlobID) error {
	return s.transfer(ctx, from, to, id, s.cfg.Moved)
}

// transfer is moveTo, and calls moved instead of Config.Moved.
func (s *Set) transfer(ctx context.Context, from, to member, id fs.BlobID, moved func()) error {
	defer s.locks.hold(id)()
	e, err := entryOf(ctx, from, id)
	if err != nil || e == nil {
		return err // nil: the blob was deleted
	}
	var b *blob.Blob
	if err := s.step("move.read", func() (err error) { b, err = readEither(ctx, from, to, e); return err }); err != nil {
		if errors.Is(err, fs.ErrCorrupt) {
			s.cfg.Bad(id)
		}
		return err
	}
	tx := e.Tx
	if !e.Staged {
		tx = moveTx()
	}
	to.ids.stage(id)
	if err := s.step("move.stage", func() error { _, err := to.store.Stage(ctx, tx, b); return err }); err != nil {
		return fmt.Errorf("move blob %s to disk %s: %w", id, to.path, err)
	}
	if !e.Staged {
		if err := s.step("move.commit", func() error { return commitMoved(ctx, to, id) }); err != nil {
			return fmt.Errorf("move blob %s to disk %s: %w", id, to.path, err)
		}
		moved()
	}
	return s.dropMoved(ctx, from, e)
}

// dropMoved drops a copy that another disk has taken over. The caller holds the lock of the blob.
func (s *Set) dropMoved(ctx context.Context, from member, e *blob.Entry) error {
	s.lists.Lock() // waits for the lists that may have read the other disk before the blob was there
	s.moved.Add(1)
	s.lists.Unlock()
	return s.step("move.drop", func() error { return from.store.Drop(ctx, []blob.Staged{{ID: e.ID, Tx: e.Tx.ID}}) })
}

// commitMoved makes a copy live, unless a repair has staged it. The leader may count on such a copy
// before the metadata lists it, and a live copy could be dropped.
func commitMoved(ctx context.Context, to member, id fs.BlobID) error {
	e, err := entryOf(ctx, to, id)
	switch {
	case err != nil:
		return err
	case e == nil:
		return fmt.Errorf("the disk has lost the blob: %w", fs.ErrUnavailable)
	case !e.Staged || e.Tx.ID.Session == blob.RepairSession:
		return nil
	}
	return to.store.Commit(ctx, []fs.BlobID{id})
}

// step runs one step of a move, with a failpoint before and after it.
func (s *Set) step(name string, f func() error) error {
	if err := s.cfg.Faults.At(name + ".before"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return s.cfg.Faults.At(name + ".after")
}

// entryOf returns the entry of a blob on a disk, or nil if the disk does not have the blob.
func entryOf(ctx context.Context, m member, id fs.BlobID) (*blob.Entry, error) {
	if !m.mayHave(id) {
		return nil, nil
	}
	list, err := m.store.List(ctx, blob.JustBelow(id), 1)
	if err != nil || len(list) == 0 || list[0].ID != id {
		return nil, err
	}
	return &list[0], nil
}

// readEither reads a blob from the disk that it leaves. If that copy is damaged, a sound one on the other
// disk will do: a heal writes only that one, so the damaged copy would otherwise stay for ever.
func readEither(ctx context.Context, from, to member, e *blob.Entry) (*blob.Blob, error) {
	b, err := readWhole(ctx, from, e)
	if errors.Is(err, fs.ErrCorrupt) {
		if second, failed := readWhole(ctx, to, e); failed == nil {
			return second, nil
		}
	}
	return b, err
}

// readWhole reads and verifies a blob.
func readWhole(ctx context.Context, from member, e *blob.Entry) (*blob.Blob, error) {
	info := fs.BlobInfo{ID: e.ID, Length: e.Length, Sum: e.Sum}
	r, err := from.store.Get(ctx, &info, 0, e.Length)
	if err != nil {
		return nil, fmt.Errorf("move a blob from disk %s: %w", from.path, err)
	}
	data, err := r.Verify(&info, 0, e.Length)
	if err != nil {
		return nil, fmt.Errorf("move a blob from disk %s: %w", from.path, err)
	}
	return &blob.Blob{ID: e.ID, Data: data, Sums: r.Sums}, nil
}
