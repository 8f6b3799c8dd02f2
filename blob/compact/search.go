package compact

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	// pageExtents is how many extents the compactor reads at a time, and pagePause how long it waits
	// after that. So it looks at 10,000 extents a second for each lane, up to scanLanesMax of them.
	pageExtents  = 1000
	pagePause    = 100 * time.Millisecond
	scanLanesMax = 5
)

// A search decides what a round moves.
type search interface {
	// list returns a page of the extents that the round goes through.
	list(v state.View, after place) ([]state.MappedExtent, error)
	// take gets each of these, and end is called after the last.
	take(*plan, state.MappedExtent) error
	end(*plan) error
}

// allFiles is the search of all files, in the present and in snapshots.
type allFiles struct{}

func (allFiles) list(v state.View, after place) ([]state.MappedExtent, error) {
	return v.MovableExtents(after.ino, after.end, pageExtents)
}

func (allFiles) take(p *plan, e state.MappedExtent) error { return p.add(e) }
func (allFiles) end(*plan) error                          { return nil }

func placeOf(e *state.MappedExtent) place { return place{e.Ino, e.End()} }

func (c *Compactor) scanPause() time.Duration {
	return pagePause / time.Duration(min(c.lanes, scanLanesMax))
}

// eachExtent calls fn for the extents that a search lists, while this node leads. If fn fails, the
// next call begins behind that extent. pause returns the time between two pages.
func (c *Compactor) eachExtent(ctx context.Context, s search, pause func() time.Duration,
	fn func(state.MappedExtent) error) (reachedEnd bool, _ error) {
	last := c.last
	c.last, c.pass.Unfinished = place{}, last.ino != 0
	for {
		if _, leads := c.cfg.Meta.Leader(); !leads {
			c.pass.Unfinished = true
			return false, nil
		}
		page, err := c.page(func(v state.View) ([]state.MappedExtent, error) { return s.list(v, last) })
		if err != nil {
			return false, err
		}
		err = eachAfter(page, last, func(e state.MappedExtent) error {
			err := fn(e)
			if err != nil {
				c.last = placeOf(&e)
			}
			return err
		})
		if err != nil || len(page) < pageExtents {
			return err == nil, err
		}
		last = placeOf(&page[len(page)-1])
		if err := retry.Sleep(ctx, pause()); err != nil {
			return false, err
		}
	}
}

// eachAfter calls fn for the extents of a page. It leaves out one that begins before the end of the
// last page: the file has changed in between.
func eachAfter(page []state.MappedExtent, last place, fn func(state.MappedExtent) error) error {
	for _, e := range page {
		if e.Ino == last.ino && e.Off < last.end {
			continue
		}
		if err := fn(e); err != nil {
			return err
		}
	}
	return nil
}

// page returns the result of list. It returns nothing while a member of the cluster is too old to
// know what a Remap is.
func (c *Compactor) page(list func(state.View) ([]state.MappedExtent, error)) (page []state.MappedExtent, err error) {
	err = c.cfg.Meta.Local(func(v state.View, _ uint64) error {
		can, err := v.CanRemap()
		if err == nil && can {
			page, err = list(v)
		}
		return cmp.Or(err, c.countLanes(v))
	})
	if err != nil {
		return nil, fmt.Errorf("read the extents of files: %w", err)
	}
	c.pass.Records += uint64(len(page))
	return page, nil
}
