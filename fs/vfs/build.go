package vfs

import (
	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

const (
	// inlinePiece is the size up to which a piece of a large file goes into the metadata: a blob of
	// its own would cost more.
	inlinePiece = 512
	// spanMin is a length that has at most fs.ExtentsMax extents, whatever their size. Each time a
	// Write operation touches too many extents, the next attempt maps runs that are shorter by the
	// factor spanStep.
	spanMin  = 4096
	spanStep = 8
	// extentsPerOp bounds how many segments one Write operation maps.
	extentsPerOp = 1024
)

// batch is what one attempt of a job sends. That is everything that is left of the job or, if this
// was too much for one transaction, the first parts of it.
type batch struct {
	parts   []*batchPart
	ops     []fs.Op
	owner   []*part    // the part that each operation belongs to; nil for those of the journal
	journal int        // how many operations come from the journal; they are the first ones
	blob    *blob.Blob // nil if all data is inline
	writes  int        // how many operations map data
	longest uint64     // the longest range of a file that one of them maps, bytes
}

// batchPart is what a batch carries of one part.
type batchPart struct {
	*part
	runs    []dirty.Segments // one for each Write operation
	whole   bool             // the batch carries the rest of the part
	inline  bool             // the data goes into the transaction instead of a blob
	passing bool             // the data may not stay in the metadata; see offload.go
}

// nextParts returns what the next batch carries.
func (j *job) nextParts() []*batchPart {
	span, left := j.span, j.limit
	if span == 0 {
		span = fs.SizeMax
	}
	if left == 0 {
		left = fs.TxOpsMax
	}
	var list []*batchPart
	for _, p := range j.parts {
		if left == 0 {
			break
		}
		runs := p.flight.segs.From(p.committed).Runs(span, extentsPerOp)
		k := min(len(runs), left)
		list = append(list, &batchPart{part: p, runs: runs[:k], whole: k == len(runs)})
		left -= k
	}
	return list
}

// build packs the next batch of j: one blob with a new id, and the operations that map it.
func (f *FS) build(j *job) *batch {
	l := &batch{parts: j.nextParts(), journal: len(j.journal)}
	for _, op := range j.journal {
		l.add(nil, op)
	}
	b := builder{inlineLeft: inlineBound, inlineMax: f.cfg.InlineMax, all: j.sync && j.bytes <= f.inlineSync()}
	for _, c := range l.parts {
		b.count(c)
	}
	id := j.r.NextBlob()
	for _, c := range l.parts {
		for _, run := range c.runs {
			l.add(c.part, &fs.Write{Ino: c.n.ino, Extents: b.extents(run, id, c.inline), Time: c.flight.mtime,
				KillPriv: c.flight.removes&setID != 0})
			l.writes++
			l.longest = max(l.longest, run.End()-run[0].Off)
		}
		if (c.whole || c.flight.isOffload) && c.flight.set != nil {
			set := *c.flight.set // encoding changes the copy, while readers look at the original
			l.add(c.part, &set)
		}
	}
	if len(b.data) > 0 {
		l.blob = blob.New(id, b.data)
		if j.limit == 0 {
			b.share(l.parts)
		}
	}
	return l
}

func (l *batch) add(p *part, op fs.Op) {
	l.ops = append(l.ops, op)
	l.owner = append(l.owner, p)
}

// share makes the segments point into the blob, so that their bytes are in memory only once. The
// blob contains all of them.
func (b *builder) share(all []*batchPart) {
	at := 0
	for _, c := range all {
		if c.inline {
			continue
		}
		c.n.mu.Lock() // readers use the segments meanwhile
		for i := range c.flight.segs {
			s := &c.flight.segs[i]
			s.Data = b.data[at : at+len(s.Data)]
			at += len(s.Data)
		}
		c.n.mu.Unlock()
	}
}

// builder decides which data goes into the transaction, and lays the rest out in a blob.
type builder struct {
	inlineMax  int
	inlineLeft int64
	packed     int64 // bytes that the blob will contain
	all        bool  // all data goes into the transaction
	data       []byte
}

// count decides whether the data of one part goes into the transaction.
func (b *builder) count(c *batchPart) {
	bytes := int64(0)
	for _, run := range c.runs {
		bytes += run.Bytes()
	}
	small := c.size <= uint64(max(b.inlineMax, 0)) || bytes <= min(inlinePiece, int64(b.inlineMax))
	if c.inline = (small || b.all || c.small) && bytes <= b.inlineLeft; c.inline {
		c.passing = !small
		b.inlineLeft -= bytes
		return
	}
	b.packed += bytes
}

// extents lays out a run of segments. Segments without a gap between them share an extent.
func (b *builder) extents(run dirty.Segments, id fs.BlobID, inline bool) []fs.Extent {
	var list []fs.Extent
	for _, s := range run {
		e := fs.Extent{Off: s.Off, Len: uint64(len(s.Data))}
		if inline {
			e.Data = s.Data
		} else {
			e.Blob, e.BlobOff = id, uint64(len(b.data))
			b.append(s.Data)
		}
		if k := len(list) - 1; k >= 0 && list[k].End() == e.Off {
			list[k].Len += e.Len
			if e.Inline() {
				list[k].Data = append(list[k].Data[:len(list[k].Data):len(list[k].Data)], e.Data...)
			}
			continue
		}
		list = append(list, e)
	}
	return list
}

// append adds bytes to the blob. If the blob is a single segment, it uses that memory without a
// copy, because segments never change.
func (b *builder) append(data []byte) {
	if b.data == nil && int64(len(data)) == b.packed {
		b.data = data
		return
	}
	if b.data == nil {
		b.data = make([]byte, 0, b.packed)
	}
	b.data = append(b.data, data...)
}

// markStray records that data of a mapping goes to the leader before other mounts have dropped
// their pages.
func (l *batch) markStray() {
	for _, c := range l.parts {
		c.n.mu.Lock()
		c.n.strayPages = true
		c.n.mu.Unlock()
	}
}
