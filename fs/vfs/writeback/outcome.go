package writeback

import (
	"errors"
	"slices"

	"dfs/fs"
)

// committed records the results of a committed attempt. It stores the new attributes and removes
// the flights in one step for each part. If a flight is only partly committed, reads still use all
// of its segments; the leader has the same bytes.
func (w *Writer) committed(j *job, a *attempt, result *fs.TxResult) {
	if a.applied > 0 {
		j.batch.Ops = nil
		w.releaseUnnamed(j)
	}
	if a.blob != nil && len(a.parts) > 1 { // small files that were written together are often read together
		w.cfg.BlobCache.Put(a.blob.ID, a.blob.Data)
	}
	attrs := make(map[*part]fs.Attr)
	for op, r := range result.Results {
		attrs[a.owners[op]] = r.Attr // the last operation on an inode has the newest attributes
	}
	for _, p := range a.parts {
		if p.toOffload {
			w.offloads.add(p.n.ino, p.runs, w.cfg.Now())
		}
		if !p.whole {
			p.n.Observe(attrs[p.part])
			p.committed = p.runs[len(p.runs)-1].End()
			continue
		}
		p.end(func() { p.n.keepIfNewest(attrs[p.part]) })
		j.parts = j.parts[1:] // an attempt carries the first parts
	}
}

// refused handles an attempt of which the leader has refused one operation. The rest of the job is
// to be tried again.
func (w *Writer) refused(j *job, a *attempt, result *fs.TxResult) {
	err := fs.FromCode(result.Err)
	if result.Failed < a.applied {
		w.dropOps(j, err, a.ops[result.Failed])
		return
	}
	if errors.Is(err, fs.ErrTooManyExtents) && j.divide(a) {
		return
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrStale // the file was removed, and the leader has deleted the inode
	}
	p := a.owners[result.Failed]
	if !p.flight.lossIsKnown {
		w.log.Error("a write was refused and is lost", "ino", p.n.ino, "bytes", p.flight.segs.Bytes(), "err", err)
	}
	j.failPart(p, err)
}

// loseBlob handles a job of the journal whose blob cannot be stored. Only the operations that give
// these files a name depend on it.
func (w *Writer) loseBlob(j *job, a *attempt, err error) {
	for _, p := range a.parts {
		if !p.inline {
			j.failPart(p.part, err)
		}
	}
	w.dropNamesOfLostData(j)
}

// finish ends a job. What is left of it fails with err.
func (w *Writer) finish(j *job, err error) {
	for _, p := range j.parts {
		if err != errClosing && !p.flight.lossIsKnown {
			w.log.Error("a write is lost", "ino", p.n.ino, "bytes", p.flight.segs.Bytes(), "err", err)
		}
		p.fail(err)
	}
	if ops := j.journalOps(); len(ops) > 0 {
		j.lost = err
		w.log.Error("changes of names and attributes are lost", "operations", len(ops), "err", err)
		w.loseOps(j.batch.Inos, err)
	}
	if j.batch != nil {
		w.removeFromJournal(j)
	}
	j.parts, j.after, j.needs = nil, nil, nil // do not keep a chain of finished jobs in memory
	close(j.done)
}

func (j *job) failPart(p *part, err error) {
	p.fail(err)
	j.parts = slices.DeleteFunc(j.parts, func(other *part) bool { return other == p })
}

// fail gives up the data of a part.
func (p *part) fail(err error) {
	n, fl := p.n, p.flight
	p.end(func() {
		if fl.isOffload {
			n.w.log.Warn("synced data stays in the metadata, because it could not be moved to storage nodes", "ino", n.ino, "err", err)
			return
		}
		if fl.lost = err; fl.lossIsKnown {
			return
		}
		n.reportLoss(err)
		if s := fl.set; s != nil && s.Set&^times != 0 && !errors.Is(err, fs.ErrFenced) && !errors.Is(err, fs.ErrClosed) && !n.gone {
			again := *s // mode and owner do not depend on the lost data, but times do
			again.Set &^= times
			n.setPending(again)
		}
	})
}

// end calls record, and removes the part's flight, in one step under the inode's mu.
func (p *part) end(record func()) {
	n := p.n
	n.mu.Lock()
	defer n.mu.Unlock()
	record()
	n.flights = slices.DeleteFunc(n.flights, func(fl *flight) bool { return fl == p.flight })
	n.w.budget.Give(p.flight.segs.Cost())
	n.updateHeld()
}
