package compact

import (
	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	// longExtent is the length from which on an extent is not joined with others, bytes.
	longExtent = 1 << 20
	// batchExtents bounds the extents in one new blob, and so the work of one log entry.
	batchExtents = 1024
	// batchInline bounds the inline data in one batch, bytes: Remap contains it.
	batchInline = 1 << 20
)

// sum is the size of a list of extents.
type sum struct {
	bytes, inline uint64
	extents       int
}

func (s *sum) add(e *state.MappedExtent) {
	s.bytes += e.Len
	s.extents++
	if e.Inline() {
		s.inline += e.Len
	}
}

// fits reports whether both fit into one new blob and its transaction.
func (s *sum) fits(other sum) bool {
	return s.bytes+other.bytes <= fs.BlobMax && s.inline+other.inline <= batchInline && s.extents+other.extents <= batchExtents
}

func sizeOf(list []state.MappedExtent) (s sum) {
	for i := range list {
		s.add(&list[i])
	}
	return s
}

// heldBytes returns the length of some extents, with their share of the dead bytes in their blobs.
func heldBytes(list []state.MappedExtent) (bytes uint64) {
	for _, e := range list {
		if e.Inline() {
			bytes += e.Len
		} else {
			bytes += e.Len * uint64(e.Stored.Length) / max(e.Stored.LiveBytes, 1)
		}
	}
	return bytes
}

// plan collects extents that are worth moving. It gets all extents in the order of inodes and
// offsets.
type plan struct {
	run     []state.MappedExtent // short or sparse extents without a gap between them, which fit into one blob
	runSize sum
	batch   []state.MappedExtent // to be moved into the next new blob
	size    sum                  // of the batch
	full    func([]state.MappedExtent) error

	anchoredBytes uint64 // of the extents that are worth moving, but must stay; see heldBytes
}

// add takes the next extent. When there is enough for a blob, it calls full.
func (p *plan) add(e state.MappedExtent) error {
	one := []state.MappedExtent{e}
	if k := len(p.run) - 1; k >= 0 && (!canJoin(&p.run[k], &e) || !p.runSize.fits(sizeOf(one))) {
		if err := p.endRun(); err != nil {
			return err
		}
	}
	if isShared(&e) || e.Len >= longExtent && !isSparse(&e) {
		return p.endRun()
	}
	p.run = append(p.run, e)
	p.runSize.add(&e)
	return nil
}

// canJoin reports whether the copies of two extents would become one extent. Those that only
// snapshots have are never joined.
func canJoin(a, b *state.MappedExtent) bool {
	slot, _ := a.Ino.Snapshot()
	return a.Ino == b.Ino && slot == 0 && a.End() == b.Off && a.Since == b.Since && a.Anchored == b.Anchored &&
		inheritedPolicy(a) == inheritedPolicy(b)
}

// inheritedPolicy returns the policy that the copy of an extent gets for the sake of snapshots.
func inheritedPolicy(e *state.MappedExtent) fs.Policy {
	if e.Since == 0 {
		return fs.Policy{}
	}
	return e.Stored.Policy
}

// end is called after the last extent.
func (p *plan) end() error {
	if err := p.endRun(); err != nil {
		return err
	}
	return p.endBatch()
}

func (p *plan) endRun() error {
	run := p.run
	p.run, p.runSize = nil, sum{}
	return pick(run, p.move)
}

// move adds extents to the batch. They go into the same blob.
func (p *plan) move(list []state.MappedExtent) error {
	if list[0].Anchored {
		p.anchoredBytes += heldBytes(list)
		return nil
	}
	size := sizeOf(list)
	if !p.size.fits(size) {
		if err := p.endBatch(); err != nil {
			return err
		}
	}
	p.batch = append(p.batch, list...)
	p.size.bytes += size.bytes
	p.size.inline += size.inline
	p.size.extents += size.extents
	return nil
}

func (p *plan) endBatch() error {
	batch := p.batch
	p.batch, p.size = nil, sum{}
	if len(batch) == 0 {
		return nil
	}
	return p.full(batch)
}

// isShared reports whether files share bytes of a blob so much that copies would take more space
// than the blob. Each file would get its own copy.
func isShared(e *state.MappedExtent) bool {
	return !e.Inline() && e.Stored.LiveBytes > uint64(e.Stored.Length)
}

func isSparse(e *state.MappedExtent) bool { return !e.Inline() && isSparseBlob(e.Stored) }

// isSparseBlob reports whether at most two thirds of a blob are still in use. So the other blobs
// have at most 1.5 times the bytes that files need.
func isSparseBlob(b *state.BlobRecord) bool { return 3*b.LiveBytes <= 2*uint64(b.Length) }

// pick calls move for the parts of a run that are worth moving. It moves the whole run if no blob
// has more than half of its bytes. So each time that bytes are moved to join extents, the extent
// that they are in becomes at least twice as long, and few bytes are moved often. Otherwise pick
// leaves that blob's extents where they are, unless the blob is sparse, and looks at the parts
// between them.
func pick(run []state.MappedExtent, move func([]state.MappedExtent) error) error {
	if len(run) == 0 {
		return nil
	}
	source, most := largestSource(run)
	if most <= sizeOf(run).bytes/2 {
		return move(run)
	}
	from := 0
	for i := range run {
		if sourceOf(run, i) != source {
			continue
		}
		if err := pick(run[from:i], move); err != nil {
			return err
		}
		if isSparse(&run[i]) {
			if err := move(run[i : i+1]); err != nil {
				return err
			}
		}
		from = i + 1
	}
	return pick(run[from:], move)
}

// largestSource returns the source that has most of the bytes of a run, and how many.
func largestSource(run []state.MappedExtent) (source fs.BlobID, most uint64) {
	bytes := make(map[fs.BlobID]uint64)
	for i := range run {
		s := sourceOf(run, i)
		if bytes[s] += run[i].Len; bytes[s] > most {
			source, most = s, bytes[s]
		}
	}
	return source, most
}

// sourceOf returns the blob of an extent. Each inline extent counts as a blob of its own, with an id
// that no blob has.
func sourceOf(run []state.MappedExtent, i int) fs.BlobID {
	if e := &run[i]; !e.Inline() {
		return e.Blob
	}
	return fs.BlobID{Counter: run[i].Off + 1}
}
