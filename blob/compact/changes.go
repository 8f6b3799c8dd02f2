package compact

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// For each written extent, a round reads so many extents of the same file, and one more for each
	// bytesPerRead. So it has read all extents of an image by the time a 16th of that is overwritten.
	readsPerExtent = 64
	bytesPerRead   = 256
	// fullSearchPrice is how many bytes must have died in sparse blobs for each extent of the cluster,
	// before a round reads all extents again.
	fullSearchPrice = 256
	// roundsForSkipped is the least number of rounds after which skipped extents cause a search of all
	// files. By default, that is a day.
	roundsForSkipped = 144
)

// changes says which files the next round looks at.
type changes struct {
	after   uint64           // index of the log entry at which the last complete search began; 0: look at all
	began   uint64           // the same for the present search, which may take several rounds
	read    uint64           // extents that the present search has read
	cursors map[fs.Ino]place // where the search goes on, for files with more than a page of extents

	price   uint64 // of the next search of all files, bytes
	dead    uint64 // bytes that count towards the price
	skipped uint64 // bytes that were anchored or could not be moved; they count again in each round
}

// place is the end of an extent; see state.MappedExtent.
type place struct {
	ino fs.Ino
	end uint64
}

// roundOfChanges looks at the files that have changed since the last round. It looks at all files the
// first time, and when enough dead bytes have gathered elsewhere.
func (c *Compactor) roundOfChanges(ctx context.Context) (moved uint64, failed error) {
	ch := &c.changes
	defer func() { c.pass.Unfinished = c.pass.Unfinished || ch.skipped > 0 }()
	if ch.after != 0 {
		r := c.continueSearch(ctx, &changedFiles{c: c, ctx: ctx})
		if !r.reachedEnd {
			return r.moved, r.err
		}
		if err := c.countDead(ctx); err != nil {
			return r.moved, cmp.Or(r.err, err)
		}
		ch.after = ch.began
		ch.dead += min(ch.skipped, ch.price/roundsForSkipped)
		if ch.dead < ch.price {
			return r.moved, r.err
		}
		moved, failed, *ch = r.moved, r.err, changes{}
	}
	r := c.continueSearch(ctx, allFiles{})
	if r.reachedEnd {
		ch.after, ch.price, ch.cursors = ch.began, max(ch.read, 1)*fullSearchPrice, map[fs.Ino]place{}
	}
	return moved + r.moved, cmp.Or(failed, r.err)
}

// continueSearch runs a round, and notes what that has left undone.
func (c *Compactor) continueSearch(ctx context.Context, s search) roundResult {
	ch, before := &c.changes, c.pass.Records
	if c.last == (place{}) {
		ch.began, ch.read = c.pass.At.Index, 0
	}
	r := c.round(ctx, s)
	ch.read += c.pass.Records - before
	ch.dead += r.failedBytes
	ch.skipped += r.failedBytes + r.anchoredBytes
	return r
}

// countDead adds up the dead bytes in the sparse blobs that have changed since the last round.
func (c *Compactor) countDead(ctx context.Context) error {
	for last := (fs.BlobID{}); ; {
		var page []state.BlobRecord
		err := c.cfg.Meta.Local(func(v state.View, _ uint64) (err error) {
			page, err = v.WrittenAfter(c.changes.after).Blobs(last, pageExtents)
			return err
		})
		if err != nil {
			return fmt.Errorf("read the changed blobs: %w", err)
		}
		for i := range page {
			if b := &page[i]; b.LiveBytes > 0 && isSparseBlob(b) {
				c.changes.dead += uint64(b.Length) - b.LiveBytes
			}
		}
		if len(page) < pageExtents {
			return nil
		}
		last = page[len(page)-1].ID
		if err := retry.Sleep(ctx, c.scanPause()); err != nil {
			return err
		}
	}
}

// changedFiles searches the files that were written since the last round. Each written extent allows
// some further reads in its file.
type changedFiles struct {
	c      *Compactor
	ctx    context.Context // of the round
	file   fs.Ino
	credit uint64 // extents of the file that may be read
	read   int    // extents since the last pause
}

func (s *changedFiles) list(v state.View, after place) ([]state.MappedExtent, error) {
	return v.WrittenAfter(s.c.changes.after).MappedExtents(after.ino, after.end, pageExtents)
}

func (s *changedFiles) take(p *plan, e state.MappedExtent) error {
	if e.Ino != s.file {
		if err := s.end(p); err != nil {
			return err
		}
		s.file = e.Ino
	}
	if e.Off > 0 || isSparse(&e) { // most files have only one extent
		s.credit += readsPerExtent + e.Len/bytesPerRead
	}
	return nil
}

// end spends the credit of the last file.
func (s *changedFiles) end(p *plan) error {
	cursors := s.c.changes.cursors
	for s.credit > 0 {
		at, ok := cursors[s.file]
		if !ok {
			at.ino = s.file
		}
		page, err := s.c.page(func(v state.View) ([]state.MappedExtent, error) {
			return v.MovableExtentsOfFile(at.ino, at.end, pageExtents)
		})
		if err != nil {
			return err
		}
		if len(page) == pageExtents {
			cursors[s.file] = placeOf(&page[pageExtents-1])
			s.credit -= min(s.credit, pageExtents)
		} else {
			delete(cursors, s.file)
			s.credit = 0
		}
		if err := eachAfter(page, at, p.add); err != nil {
			return err
		}
		s.read += len(page)
		if s.read >= pageExtents {
			s.read -= pageExtents
			if err := retry.Sleep(s.ctx, s.c.scanPause()); err != nil {
				return err
			}
		}
	}
	return nil
}
