package writeback

import (
	"cmp"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/redo"
)

// InlineBytesMax is how many bytes of inline data fit in one transaction. The rest goes into a
// blob.
const InlineBytesMax = 1 << 20

const (
	// inlineSyncBytes bounds the inline data of a file that a program waits for. A small fsync then
	// costs one commit, without a round trip to storage nodes. The leader moves the data there later.
	inlineSyncBytes = 64 << 10
	// inlinePiece is a size in bytes. Written data up to this size is stored in the metadata, even
	// in a large file, because a separate blob on the storage nodes would cost more.
	inlinePiece = 512
	// spanMin is a length that has at most fs.ExtentsMax extents, whatever their size. Each time a
	// Write operation touches too many extents, the next attempt maps runs that are shorter by the
	// factor spanStep.
	spanMin  = 4096
	spanStep = 8
	// extentsPerOp bounds how many segments one Write operation maps.
	extentsPerOp = 1024
)

// attempt is one transaction of a flush. It carries the rest of the flush or, if that was too much
// for one transaction, a prefix of it.
type attempt struct {
	parts   []*attemptPart
	ops     []fs.Op
	actors  fs.Actors
	entries []*redo.Entry // of the operations from the journal
	owners  []*part       // the part that each operation belongs to; nil for those of the journal
	applied int           // how many operations come from the journal; they are the first ones
	blob    *blob.Blob    // nil if all data is inline
	writes  int           // how many operations map data
	longest uint64        // the longest range of a file that one of them maps, bytes

	toCompact []fs.Ino // see fs.LeaseCall.Compact

	id     fs.TxID
	sentAt time.Time             // when the last try began
	tries  int                   // to stage the blob
	staged []fs.BlobInfo         // the blob, with the nodes that have voted for it
	commit *client.PendingCommit // nil until the transaction is first sent to the leader
}

type attemptPart struct {
	*part
	runs   []dirty.Segments // one for each Write operation
	whole  bool             // the attempt completes the part
	inline bool             // the data goes into the transaction instead of a blob
}

// build returns the next attempt of a flush: one blob with a new id, and the operations that map
// it.
func (c *committer) build(fl *flush) *attempt {
	ops := c.journal.opsOf(fl)
	a := &attempt{parts: fl.nextParts(), applied: len(ops), actors: c.journal.actorsOf(fl, ops),
		entries: c.journal.entriesOf(ops, fl)}
	for _, op := range ops {
		a.add(nil, op)
	}
	b := blobBuilder{id: fl.session.NextBlob(), size: c.chooseInline(fl, a)}
	for _, p := range a.parts {
		for _, run := range p.runs {
			a.add(p.part, &fs.Write{Ino: p.n.ino, Extents: b.extents(run, p.inline), Time: p.mtime,
				KillPriv: p.removes&SetID != 0})
			a.writes++
			a.longest = max(a.longest, run.End()-run[0].Off)
		}
		if p.whole && p.set != nil {
			set := *p.set // encoding changes the copy, while readers look at the original
			if set.Set&^times != 0 {
				a.actors.Add(len(a.ops), p.rightsBy)
			}
			a.add(p.part, &set)
		}
	}
	a.actors.Add(len(a.ops), fs.Actor{}) // the leader may add operations
	if len(b.data) > 0 {
		a.blob = blob.New(b.id, b.data)
		a.blob.Class = fl.storage.class
		if fl.opsMax == 0 {
			b.share(a.parts)
		}
	}
	return a
}

func (a *attempt) add(p *part, op fs.Op) { a.ops, a.owners = append(a.ops, op), append(a.owners, p) }

func (fl *flush) nextParts() (list []*attemptPart) {
	span, left := cmp.Or(fl.spanMax, fs.SizeMax), cmp.Or(fl.opsMax, fs.TxOpsMax)
	for _, p := range fl.parts {
		if left == 0 {
			break
		}
		runs := p.segs.From(p.committed).Runs(span, extentsPerOp)
		k := min(len(runs), left)
		list = append(list, &attemptPart{part: p, runs: runs[:k], whole: k == len(runs)})
		left -= k
	}
	return list
}

// divide makes the next attempt smaller than a. It first shortens the range of each Write
// operation, and then lowers the number of operations, because the limit on extents applies to the
// whole transaction. It returns false for a single operation of spanMin bytes, which always fits.
func (fl *flush) divide(a *attempt) bool {
	switch {
	case a.longest > spanMin:
		fl.spanMax = max(spanMin, a.longest/spanStep)
	case a.writes > 1:
		fl.opsMax = a.writes / 2
	default:
		return false
	}
	return true
}

// chooseInline decides which parts are stored inline in the transaction. It returns the size of the
// blob for the other parts.
func (c *committer) chooseInline(fl *flush, a *attempt) (blobBytes int64) {
	left := int64(InlineBytesMax)
	for _, p := range a.parts {
		bytes := int64(0)
		for _, run := range p.runs {
			bytes += run.Bytes()
		}
		staysInline := c.staysInline(p.size, bytes)
		if p.inline = (staysInline || fl.storage.inline || p.small) && bytes <= left; p.inline {
			if left -= bytes; !staysInline {
				a.toCompact = append(a.toCompact, p.n.ino)
			}
		} else {
			blobBytes += bytes
		}
	}
	return blobBytes
}

// staysInline reports whether the metadata keeps some written bytes of a file of some size for good.
func (s *shared) staysInline(size uint64, bytes int64) bool {
	return s.isSmall(size) || bytes <= int64(min(inlinePiece, s.cfg.InlineMax))
}

type blobBuilder struct {
	id   fs.BlobID
	size int64 // of the finished blob
	data []byte
}

// extents lays out a run of segments. Segments without a gap between them share an extent.
func (b *blobBuilder) extents(run dirty.Segments, inline bool) (list []fs.Extent) {
	for _, s := range run {
		e := fs.Extent{Off: s.Off, Len: uint64(len(s.Data))}
		if inline {
			e.Data = s.Data
		} else {
			e.Blob, e.BlobOff = b.id, uint64(len(b.data))
			b.append(s.Data)
		}
		if k := len(list) - 1; k >= 0 && list[k].End() == e.Off {
			list[k].Len += e.Len
			if e.Inline() {
				list[k].Data = append(slices.Clip(list[k].Data), e.Data...)
			}
			continue
		}
		list = append(list, e)
	}
	return list
}

// append adds bytes to the blob. If the blob is a single segment, it uses that memory without a
// copy, because segments never change.
func (b *blobBuilder) append(data []byte) {
	if b.data == nil && int64(len(data)) == b.size {
		b.data = data
		return
	}
	if b.data == nil {
		b.data = make([]byte, 0, b.size)
	}
	b.data = append(b.data, data...)
}

// share points the segments into the blob, so that their bytes are in memory only once. The blob
// must contain all segments of the parts that are not inline.
func (b *blobBuilder) share(parts []*attemptPart) {
	at := 0
	for _, p := range parts {
		if p.inline {
			continue
		}
		p.n.mu.Lock() // readers use the segments meanwhile
		for i := range p.segs {
			s := &p.segs[i]
			s.Data = b.data[at : at+len(s.Data)]
			at += len(s.Data)
		}
		p.n.mu.Unlock()
	}
}

// losingCapabilities returns the files whose capabilities an attempt removes.
func (a *attempt) losingCapabilities() (inos []fs.Ino) {
	for i, op := range a.ops {
		if _, write := op.(*fs.Write); write && a.owners[i] != nil && a.owners[i].removes&Capabilities == 0 {
			continue
		}
		if ino := fs.Changed(op); ino != 0 && !slices.Contains(inos, ino) {
			inos = append(inos, ino)
		}
	}
	return inos
}
