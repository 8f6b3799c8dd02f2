package compact

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// For each written extent, a round reads so many extents of the same file, and one more for each
	// bytesPerRead. So it has seen a whole image before a 16th of that is overwritten.
	readsPerExtent = 64
	bytesPerRead   = 256
	// fullSearchPrice is how many bytes must have died in sparse blobs for each extent of the
	// cluster, before a round reads all extents again.
	fullSearchPrice = 256
)

// changes says which files the next round looks at.
type changes struct {
	after   uint64           // index of the log entry at which the last complete round began; 0: look at all
	extents uint64           // that the last search of all files has read
	dead    uint64           // bytes that later rounds have left in sparse blobs
	cursors map[fs.Ino]place // where the search goes on, for files with more than a page of extents
}

// place is the end of an extent; see state.MappedExtent.
type place struct {
	ino fs.Ino
	end uint64
}

// roundOfChanges looks at the files that have changed since the last round. It looks at all files
// the first time, and when enough dead bytes have gathered elsewhere.
func (c *Compactor) roundOfChanges(ctx context.Context) (moved uint64, err error) {
	began := c.pass.At.Index
	if c.changes.after != 0 {
		if moved, err = c.round(ctx, &changedFiles{c: c, ctx: ctx}); c.pass.Unfinished {
			return moved, err
		}
		if err := c.countDead(ctx); err != nil {
			return moved, err
		}
		if c.changes.dead < max(c.changes.extents, 1)*fullSearchPrice {
			c.changes.after = began
			return moved, nil
		}
		c.changes.after, c.pass.Records = 0, 0
	}
	more, err := c.Round(ctx)
	if !c.pass.Unfinished {
		c.changes = changes{after: began, extents: c.pass.Records, cursors: map[fs.Ino]place{}}
	}
	return moved + more, err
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

// changedFiles is a search that goes on through each written file, as far as its written extents pay.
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
		if s.read += len(page); s.read >= pageExtents {
			s.read -= pageExtents
			if err := retry.Sleep(s.ctx, s.c.scanPause()); err != nil {
				return err
			}
		}
	}
	return nil
}
