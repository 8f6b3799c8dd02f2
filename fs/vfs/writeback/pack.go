package writeback

import (
	"cmp"
	"context"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/journal"
)

// Bounds of one flush besides the size of its blob.
const (
	// Each segment may need an operation, a large one needs one for each spanMin, and the leader
	// may add one for each part.
	flushOpsMax   = fs.TxOpsMax - fs.BlobMax/spanMin - flushPartsMax
	flushPartsMax = 1024
	// journalDataMax bounds the data of small files in a transaction of the journal, bytes. The
	// metadata servers store this data, so the transaction does not wait for storage nodes.
	journalDataMax = 1 << 20
)

// picker removes segments from an inode's dirty data and returns them. max is the size of a full
// segment.
type picker func(l *dirty.Segments, max int) dirty.Segments

func takeAll(l *dirty.Segments, max int) dirty.Segments { return l.TakeAll(max) }

// launch packs the segments that pick selects into flushes, and starts the flushes. Small files
// share flushes, and so blobs.
func (f *flusher) launch(inodes []*Inode, pick picker) { (&packer{f: f}).launch(inodes, pick) }

// launchFor launches all dirty data of inodes for a request that waits for the flush. The flushes
// join the request's trace. It returns all in-flight parts of the inodes, including earlier ones.
func (f *flusher) launchFor(ctx context.Context, inodes ...*Inode) []*part {
	sync := len(inodes) == 1 || f.budget.InUse() <= inlineSyncBytes // many files fill a blob
	return (&packer{f: f, parent: spans.Parent(ctx), sync: sync}).launch(inodes, takeAll)
}

// packer distributes the dirty data of inodes over flushes. It is used for one launch.
type packer struct {
	f               *flusher
	parent          trace.SpanContext
	sync            bool // a program waits for the flush, so small data may be stored inline
	keepJournalOpen bool // start journal flushes only if a data flush must follow them

	flushes []*flush           // the new ones, which have data only
	filling map[sharing]*flush // the last of each kind
	parts   []*part
	sharing sharing // of the current inode
	into    *flush  // the journal flush that takes the current inode's data; may be nil
}

// launch returns all in-flight parts of the inodes, including earlier ones.
func (p *packer) launch(inodes []*Inode, pick picker) []*part {
	// Files that were created together are stored together.
	slices.SortFunc(inodes, func(a, b *Inode) int { return cmp.Compare(a.ino, b.ino) })
	p.f.packMu.Lock()
	defer p.f.packMu.Unlock()
	for _, n := range inodes {
		p.pack(n, pick)
	}
	for _, fl := range p.flushes {
		p.f.startLocked(fl)
	}
	if !p.keepJournalOpen {
		for _, part := range p.parts {
			p.f.startLocked(part.flush)
		}
	}
	if p.sync || len(inodes) == 1 {
		p.f.committer.hurry(p.parts)
	}
	return p.parts
}

// pack moves the segments of n that pick selects into flushes.
func (p *packer) pack(n *Inode, pick picker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.gone {
		p.into, p.sharing = nil, p.sharingOf(n)
		n.moveDirtyToFlushes(pick, func(bytes int64, size uint64) (*flush, bool) {
			fl := p.flushFor(n, bytes, size)
			return fl, fl.batch != nil
		})
	}
	p.parts = append(p.parts, n.inFlight...)
}

// moveDirtyToFlushes moves the dirty segments that pick selects into flushes. Pending attributes go
// with the last segment. into returns the flush for a number of bytes of a file of that size, and
// whether the bytes are stored inline. packMu and mu are held.
func (n *Inode) moveDirtyToFlushes(pick picker, into func(bytes int64, size uint64) (fl *flush, inline bool)) {
	size := n.size()
	taken := pick(&n.dirty, n.w.cfg.BlobSize)
	var p *part
	for _, s := range taken {
		fl, inline := into(int64(len(s.Data)), size)
		p = fl.partOf(n, size)
		p.segs, p.small, p.unreserved = append(p.segs, s), inline, n.unreserved
		fl.bytes += int64(len(s.Data))
		fl.ops++
	}
	if p != nil {
		p.entries = append(p.entries, n.takeEntries(taken)...)
	}
	n.resetRemovesIfClean() // a part and the remaining dirty data may both remove privileges
	if n.pending != nil && len(n.dirty) == 0 {
		fl, _ := into(0, size)
		p = fl.partOf(n, size)
		p.set, p.rightsBy, n.pending = n.pending, n.rightsBy, nil
		p.entries = append(p.entries, n.takeAllEntries()...)
		fl.ops++
	}
	n.logPending(0)
}

// flushFor returns the flush for a number of bytes of n, a file of that size. If a journal flush
// has operations on n, a small file goes into that flush, and a large one into a flush that follows
// it.
func (p *packer) flushFor(n *Inode, bytes int64, size uint64) *flush {
	f := p.f
	pending := f.pendingFlush(n.ino)
	small := bytes == 0 || f.isSmall(size) || p.sync && bytes <= f.inlineSyncMax()
	if pending != nil && small && (len(n.inFlight) == 0 || p.into == pending) && pending.acceptsData(bytes, journalDataMax) &&
		!f.isBatch(pending.ops) {
		p.into = pending
		return pending
	}
	p.into = nil // the rest of the file, and its attributes, must not overtake these bytes
	fl := p.dataFlushFor(bytes)
	if pending != nil && !slices.Contains(fl.after, pending) {
		fl.after = append(fl.after, pending)
	}
	return fl
}

// dataFlushFor returns the last new flush that the current inode may share if more bytes fit, and
// otherwise adds one.
func (p *packer) dataFlushFor(bytes int64) *flush {
	bytesMax := int64(p.f.cfg.BlobSize)
	if p.sharing.inline {
		bytesMax = InlineBytesMax
	}
	if fl := p.filling[p.sharing]; fl != nil && fl.fits(bytes, bytesMax) && !p.f.isBatch(fl.ops) {
		return fl
	}
	fl := newFlush(p.f.client.Session())
	fl.sync, fl.parent, fl.storage = p.sync, p.parent, p.sharing.storage
	if p.filling == nil {
		p.filling = map[sharing]*flush{}
	}
	p.flushes, p.filling[p.sharing] = append(p.flushes, fl), fl
	return fl
}

// fits reports whether a flush can take more bytes without exceeding max or its other bounds.
func (fl *flush) fits(bytes, max int64) bool {
	return fl.bytes+bytes <= max && fl.ops < flushOpsMax && len(fl.parts) < flushPartsMax
}

// acceptsData is fits for a journal flush.
func (fl *flush) acceptsData(bytes, max int64) bool {
	return !fl.sealed && fl.fits(bytes, max) && fl.ops < flushOpsMax-journal.OpsMax
}

// partOf returns the last part of fl if it belongs to n, and otherwise adds a part. n.mu is held.
func (fl *flush) partOf(n *Inode, size uint64) *part {
	if k := len(fl.parts) - 1; k >= 0 && fl.parts[k].n == n {
		return fl.parts[k]
	}
	if last := len(n.inFlight) - 1; last >= 0 {
		fl.after = append(fl.after, n.inFlight[last].flush)
	}
	p := &part{n: n, flush: fl, size: size, mtime: n.mtime, removes: n.removes, dirtiedAt: n.dirtiedAt}
	fl.parts, n.inFlight = append(fl.parts, p), append(n.inFlight, p)
	return p
}
