package writeback

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// A small fsync should cost one commit, without a round trip to storage nodes. So its data is
// stored inline in the transaction, as in the journal of a local filesystem. The metadata servers
// are not made for much data, so the mount later offloads it: it writes the same bytes to a blob.
// See DESIGN.md, "Small synchronous writes".

const (
	// inlineSyncBytes bounds the data in a transaction that a program waits for.
	inlineSyncBytes = 64 << 10
	// offloadAge is how long such data stays inline. It is offloaded earlier if one file has
	// offloadBytes, or all files have offloadTotal.
	offloadAge   = 5 * time.Second
	offloadBytes = 1 << 20
	offloadTotal = 8 << 20
)

// Offload starts to move a file's inline data to storage nodes, if small fsyncs have left any.
func (w *Writer) Offload(ctx context.Context, ino fs.Ino) {
	if w.offloads.has(ino) {
		w.offload(ctx, ino)
	}
}

// OffloadIfFull is Offload if the file has offloadBytes of such data. It is called after an fsync.
// FlushLoop offloads only files without unflushed data, so it would miss a file that a program
// writes and syncs all the time.
func (w *Writer) OffloadIfFull(ctx context.Context, ino fs.Ino) {
	if w.offloads.isFull(ino) {
		ctx, cancel := context.WithTimeout(ctx, w.cfg.OpTimeout)
		defer cancel()
		w.offload(ctx, ino)
	}
}

// offload skips files whose leases are being released; offloadForRelease handles those.
func (w *Writer) offload(ctx context.Context, inos ...fs.Ino) {
	w.offloadIf(inos, func(n *Inode) bool {
		change, _, _ := w.cache.BeginChange([]fs.Ino{n.ino}, nil)
		if change == nil {
			return false
		}
		defer w.cache.EndChange(change)
		return n.redirty(ctx)
	})
}

// offloadForRelease offloads files whose leases are being released, unless a change is in progress.
func (w *Writer) offloadForRelease(inos []fs.Ino) {
	inos = slices.DeleteFunc(slices.Clone(inos), func(ino fs.Ino) bool { return !w.offloads.has(ino) })
	w.offloadIf(inos, func(n *Inode) bool {
		unused, _ := w.cache.IsUnused(n.ino)
		return unused && n.redirty(w.life)
	})
}

// offloadIf flushes the files for which redirty returns true. Their data shares blobs, so that
// other mounts can read it together.
func (w *Writer) offloadIf(inos []fs.Ino, redirty func(*Inode) bool) {
	var ready []*Inode
	for _, ino := range inos {
		n := w.Use(ino)
		defer n.Release()
		if redirty(n) {
			ready = append(ready, n)
		}
	}
	if len(ready) > 0 {
		w.launch(ready, takeAll)
	}
}

// redirty reads a file's inline data and marks it dirty, so that the next flush writes it to a
// blob. The mount must have the exclusive lease. It returns false if there is nothing to offload,
// if the data stays inline, or if the offload must be retried later.
func (n *Inode) redirty(ctx context.Context) bool {
	w := n.w
	if err := n.Lock(ctx); err != nil {
		return false
	}
	defer n.Unlock()
	s := w.client.Session()
	if s == nil || n.IsUnflushed() { // a flush could add to the ranges while they are read
		return false
	}
	var ranges []fs.Range
	if !w.client.Nodes.Tight() { // otherwise there may be no space for a second copy
		ranges = w.offloads.ranges(n.ino)
	}
	segs, a, err := n.inlineData(ctx, ranges)
	if err != nil && ctx.Err() != nil { // the next caller tries again
		return false
	}
	if err != nil {
		w.log.Debug("small writes stay in the metadata, because their layout is not known", "ino", n.ino, "err", err)
	}
	if !w.offloads.remove(n.ino) || len(segs) == 0 || w.isSmall(a.Size) || w.client.IsOrphan(&a) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.keepIfNewest(a)
	n.dirty, n.offloading, n.unreserved = segs, true, false
	w.budget.Give(-segs.Cost()) // charges the budget without waiting
	n.dirtiedAt, n.mtime = w.cfg.Now(), a.Ctime
	if a.Mtime != a.Ctime { // a write sets both
		n.pending = &fs.Setattr{Ino: n.ino, Set: fs.SetMtime, Mtime: a.Mtime, Time: a.Ctime}
	}
	n.updateTracked()
	if s.Ended() { // EndSession may have missed the data, and other mounts may have replaced it
		n.dropDirty()
		return false
	}
	return true
}

// inlineData returns the inline data within ranges of a file, and the file's attributes.
func (n *Inode) inlineData(ctx context.Context, ranges []fs.Range) (segs dirty.Segments, a fs.Attr, err error) {
	for _, r := range ranges {
		for r.From < r.To {
			layout, err := n.w.client.Layout(ctx, n.ino, r.From)
			if err != nil {
				return nil, a, err
			}
			a = layout.Attr
			for _, e := range layout.Extents {
				if e.Inline() && e.Off < r.To && e.End() > r.From {
					e = e.Slice(r.From, r.To)
					segs.Write(e.Off, e.Data, fs.BlobMax)
				}
			}
			if r.From = layout.More; layout.More == 0 {
				break
			}
		}
	}
	return segs, a, nil
}

// offloads lists the inline data that this mount has committed and must move to storage nodes.
type offloads struct {
	mu    sync.Mutex
	files map[fs.Ino]*offload
	bytes int64 // of all files
}

// offload locates such data in one file. Later writes may have replaced some of it.
type offload struct {
	since  time.Time
	ranges []fs.Range // in the order of writing
	bytes  int64
}

// add records runs of a file that were committed inline.
func (o *offloads) add(ino fs.Ino, runs []dirty.Segments, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[ino]
	if file == nil {
		file = &offload{since: now}
		o.files[ino] = file
	}
	for _, run := range runs {
		for _, s := range run {
			file.bytes += int64(len(s.Data))
			o.bytes += int64(len(s.Data))
			if k := len(file.ranges) - 1; k >= 0 && file.ranges[k].To == s.Off {
				file.ranges[k].To = s.End()
			} else {
				file.ranges = append(file.ranges, fs.Range{From: s.Off, To: s.End()})
			}
		}
	}
}

// ranges returns the ranges of a file to offload, in order and without overlaps.
func (o *offloads) ranges(ino fs.Ino) []fs.Range {
	o.mu.Lock()
	defer o.mu.Unlock()
	if file := o.files[ino]; file != nil {
		return fs.JoinRanges(slices.Clone(file.ranges))
	}
	return nil
}

// remove removes a file, and reports whether it was listed.
func (o *offloads) remove(ino fs.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[ino]
	if file != nil {
		delete(o.files, ino)
		o.bytes -= file.bytes
	}
	return file != nil
}

func (o *offloads) has(ino fs.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.files[ino] != nil
}

// isFull reports whether a file has offloadBytes to offload.
func (o *offloads) isFull(ino fs.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[ino]
	return file != nil && file.bytes >= offloadBytes
}

func (o *offloads) clear() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.files)
	o.bytes = 0
}

// due returns the files that must be offloaded now.
func (o *offloads) due(now time.Time) (inos []fs.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ino, file := range o.files {
		if o.bytes >= offloadTotal || file.bytes >= offloadBytes || now.Sub(file.since) >= offloadAge {
			inos = append(inos, ino)
		}
	}
	slices.Sort(inos)
	return inos
}
