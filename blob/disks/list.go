package disks

import (
	"context"
	"fmt"

	"dfs/blob"
	"dfs/fs"
)

// listPageMin is the smallest page that List reads from a disk.
const listPageMin = 16

// List implements blob.Store. It merges the lists of all disks. If several disks have a blob, it has
// all but one copy removed.
func (s *Set) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	return s.list(ctx, after, limit, func(id fs.BlobID) {
		select {
		case s.twice <- id:
		default: // the uniter notices that the queue is full
		}
	})
}

// list calls twice for each blob that several disks have.
func (s *Set) list(ctx context.Context, after fs.BlobID, limit int, twice func(fs.BlobID)) ([]blob.Entry, error) {
	if err := blob.CheckLimit(limit); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.lists.RLock()
	defer s.lists.RUnlock()
	open, complete := s.working()
	if !complete {
		return nil, fmt.Errorf("list: a disk is being opened, so its blobs are not known: %w", fs.ErrUnavailable)
	}
	cursors := make([]*cursor, len(open))
	for i, m := range open {
		cursors[i] = &cursor{member: m, after: after, size: min(limit, max(limit/len(open), listPageMin))}
	}
	var list []blob.Entry
	for len(list) < limit {
		e, ok, err := next(ctx, cursors, twice)
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}
		list = append(list, e)
	}
	return list, nil
}

// cursor is the position of a List on one disk.
type cursor struct {
	member
	after fs.BlobID
	size  int
	page  []blob.Entry
	ended bool
}

// next returns the entry with the lowest id, and removes it from the cursors.
func next(ctx context.Context, cursors []*cursor, twice func(fs.BlobID)) (e blob.Entry, ok bool, err error) {
	for _, c := range cursors {
		if err := c.fill(ctx); err != nil {
			return e, false, err
		}
		if len(c.page) > 0 && (!ok || c.page[0].ID.Less(e.ID)) {
			e, ok = c.page[0], true
		}
	}
	copies := 0
	for _, c := range cursors {
		if len(c.page) > 0 && c.page[0].ID == e.ID {
			e = union(e, c.page[0])
			c.page = c.page[1:]
			copies++
		}
	}
	if copies > 1 {
		twice(e.ID)
	}
	return e, ok, nil
}

// fill reads the next page if there is no entry left.
func (c *cursor) fill(ctx context.Context) error {
	if len(c.page) > 0 || c.ended {
		return nil
	}
	if !c.ids.hasAfter(c.after) {
		c.ended = true
		return nil
	}
	page, err := c.store.List(ctx, c.after, c.size)
	if err != nil {
		return fmt.Errorf("disk %s: %w", c.path, err)
	}
	if len(page) > 0 {
		c.after = page[len(page)-1].ID
	}
	if c.page = page; len(page) < c.size {
		c.ended = true
		c.ids.ended(c.after)
	}
	return nil
}

// union returns the state of a blob that two disks have: the one that a single disk would have after
// all calls. So a copy that a repair has staged comes before a live one, and that before others.
func union(a, b blob.Entry) blob.Entry {
	switch {
	case b.Tx.ID.Session == blob.RepairSession && b.Tx.Supersedes(a.Tx):
		return b
	case a.Tx.ID.Session == blob.RepairSession || !a.Staged:
		return a
	case !b.Staged || b.Tx.Supersedes(a.Tx):
		return b
	}
	return a
}
