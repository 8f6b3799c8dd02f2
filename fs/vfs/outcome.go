package vfs

import (
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
)

// committed records the results of a committed transaction. It stores the new attributes and
// removes the flights in one step for each part. If a flight is only partly committed, reads still
// use all of its segments; the leader has the same bytes.
func (f *FS) committed(j *job, l *batch, result *fs.TxResult) {
	if l.journal > 0 {
		j.journal = nil
		f.releaseUnnamed(j)
	}
	if l.blob != nil && len(l.parts) > 1 { // small files that were written together are often read together
		f.cache.Put(l.blob.ID, l.blob.Data)
	}
	attrs := make(map[*part]fs.Attr)
	for op, r := range result.Results {
		attrs[l.owner[op]] = r.Attr // the last operation on an inode has the newest attributes
	}
	for _, c := range l.parts {
		a := attrs[c.part]
		if c.passing {
			f.offloads.add(c.n.ino, c.runs, f.cfg.Now())
		}
		if !c.whole {
			c.n.observe(f, a)
			c.committed = c.runs[len(c.runs)-1].End()
			continue
		}
		c.finish(f, func(n *inode) { n.newest(a) })
		j.parts = j.parts[1:] // a batch carries the first parts
	}
}

// refused handles a refused transaction. An error concerns all parts that are left. nil means that
// the job is to be tried again.
func (f *FS) refused(j *job, l *batch, result *fs.TxResult) error {
	err := fs.FromCode(result.Err)
	if result.Failed >= len(l.owner) {
		return fmt.Errorf("the flush was refused: %w", err)
	}
	if result.Failed < l.journal {
		f.refusedHere(j, map[int]bool{result.Failed: true}, err)
		return nil
	}
	p := l.owner[result.Failed]
	if errors.Is(err, fs.ErrTooManyExtents) && j.divide(l) {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrStale // the file was removed, and the leader has deleted the inode
	}
	if !p.flight.lossIsKnown {
		f.log.Error("a write was refused and is lost", "ino", p.n.ino, "bytes", p.flight.segs.Bytes(), "err", err)
	}
	p.fail(f, err)
	j.parts = slices.DeleteFunc(j.parts, func(q *part) bool { return q == p })
	return nil
}

// divide makes the next batch smaller than l was. First each operation maps less; then a
// transaction has fewer operations, because its extents have a common bound. It returns false for a
// single operation of spanMin bytes, which always fits.
func (j *job) divide(l *batch) bool {
	switch {
	case l.longest > spanMin:
		j.span = max(spanMin, l.longest/spanStep)
	case l.writes > 1:
		j.limit = l.writes / 2
	default:
		return false
	}
	return true
}

// finishAll ends a job. The parts that are left fail with err.
func (j *job) finishAll(f *FS, err error) {
	for _, p := range j.parts {
		if err != errClosing && !p.flight.lossIsKnown {
			f.log.Error("a write is lost", "ino", p.n.ino, "bytes", p.flight.segs.Bytes(), "err", err)
		}
		p.fail(f, err)
	}
	if len(j.journal) > 0 {
		j.lost = err
		f.log.Error("changes of names and attributes are lost", "operations", len(j.journal), "err", err)
		f.loseJournal(distinct(slices.Clone(j.changes)), err)
	}
	if j.collects {
		f.leases.jobFinished(j)
	}
	j.parts, j.after, j.needs, j.journal = nil, nil, nil, nil // do not keep a chain of finished jobs in memory
	close(j.done)
}

func (p *part) fail(f *FS, err error) {
	p.finish(f, func(n *inode) {
		if p.flight.isOffload {
			f.log.Warn("synced data stays in the metadata, because it could not be moved to storage nodes", "ino", n.ino, "err", err)
			return
		}
		p.flight.lost = err
		if p.flight.lossIsKnown {
			return
		}
		n.errs.set(err)
		f.losses.set(err)
		if s := p.flight.set; s != nil && s.Set&^times != 0 && !errors.Is(err, fs.ErrFenced) && !errors.Is(err, fs.ErrClosed) && !n.gone {
			again := *s // mode and owner do not depend on the lost data, but times do
			again.Set &^= times
			n.setPending(again)
		}
	})
}

// finish removes the part's flight, after a call of note with the inode locked.
func (p *part) finish(f *FS, note func(*inode)) {
	n := p.n
	n.mu.Lock()
	defer n.mu.Unlock()
	note(n)
	n.flights = slices.DeleteFunc(n.flights, func(fl *flight) bool { return fl == p.flight })
	f.budget.Give(p.flight.segs.Cost())
	n.updateHeld(f)
}
