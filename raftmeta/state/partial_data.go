package state

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"sort"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

const (
	fileExtentsMax = 64 << 10
	// inlineBytesPerExtent is how much written inline data counts as one more extent. The cluster moves
	// such data to blobs without telling the mount, whose copy must not grow with the file.
	inlineBytesPerExtent = 256
)

// fileMap says which extents of a file are in a Partial: all that overlap the known ranges.
type fileMap struct {
	known   []fs.Range // sorted, and neither overlapping nor adjacent
	extents int        // an upper bound of the number of extents here
	index   uint64     // the Raft index of the newest reply that was learned
	hand    uint64     // the offset at which the next eviction begins
}

// knownUntil returns the end of the known range that contains off, and off if there is none.
func (m *fileMap) knownUntil(off uint64) uint64 {
	if m == nil {
		return off
	}
	n := sort.Search(len(m.known), func(n int) bool { return m.known[n].To > off })
	if n < len(m.known) && m.known[n].From <= off {
		return m.known[n].To
	}
	return off
}

// markUnknown takes a range out of the known ones.
func (m *fileMap) markUnknown(gone fs.Range) {
	var kept []fs.Range
	for _, r := range m.known {
		if r.From < gone.From {
			kept = append(kept, fs.Range{From: r.From, To: min(r.To, gone.From)})
		}
		if r.To > gone.To {
			kept = append(kept, fs.Range{From: max(r.From, gone.To), To: r.To})
		}
	}
	m.known = kept
}

// evictExtents makes room for more extents of a file. It drops one range after the other, round the file.
func (p *Partial) evictExtents(ino fs.Ino, m *fileMap, more int) {
	for m.extents+more > fileExtentsMax {
		list := p.extents(ino, m.hand, fs.SizeMax)
		if len(list) == 0 && m.hand == 0 {
			m.extents = 0
			return
		}
		if len(list) == 0 {
			m.hand = 0
			continue
		}
		refs := newBlobRefs(p)
		p.dropExtents(ino, list, refs)
		_ = refs.store()
		gone := fs.Range{From: min(m.hand, list[0].Off), To: list[len(list)-1].End()}
		m.markUnknown(gone)
		m.extents, m.hand = max(m.extents-len(list), 0), gone.To
	}
}

// LearnLayout adds the extents and blobs of a file from the cluster's reply to a Layout call for
// the range [from, to).
func (p *Partial) LearnLayout(from, to uint64, l *fs.Layout) {
	ino := l.Attr.Ino
	if l.More != 0 {
		to = l.More
	}
	if p.files[ino] == nil || p.contradicts(ino, l.Extents) {
		p.ForgetLayout(ino)
		p.files[ino] = &fileMap{}
	}
	m := p.files[ino]
	p.evictExtents(ino, m, len(l.Extents))
	refs := newBlobRefs(p)
	for _, b := range l.Blobs {
		refs.learn(b)
	}
	for n := range l.Extents {
		e := &l.Extents[n]
		for old := p.extents(ino, e.Off, e.End()); len(old) > 0; old = p.extents(ino, e.Off, e.End()) {
			p.dropExtents(ino, old, refs)
			m.extents = max(m.extents-len(old), 0)
		}
		if refs.change(e, 1) != nil { // the reply lacks the blob
			p.ForgetLayout(ino)
			return
		}
		_ = p.Set(record.ExtentKey(ino, e.End()), record.Encode(&record.Extent{Extent: *e}))
	}
	_ = refs.store()
	m.extents += len(l.Extents)
	m.index = max(m.index, l.Index)
	m.known = fs.JoinRanges(append(m.known, fs.Range{From: from, To: to}))
}

// contradicts reports whether an extent that is here covers more than an extent of the cluster in
// the same place. Extents here may only be shorter, because the cluster merges small ones.
func (p *Partial) contradicts(ino fs.Ino, extents []fs.Extent) bool {
	return slices.ContainsFunc(extents, func(e fs.Extent) bool {
		return slices.ContainsFunc(p.extents(ino, e.Off, e.End()),
			func(old fs.Extent) bool { return old.Off < e.Off || old.End() > e.End() })
	})
}

// extents returns the extents here that overlap [from, to): all if to is MaxUint64, and otherwise at
// most one more than fs.LayoutMax.
func (p *Partial) extents(ino fs.Ino, from, to uint64) (list []fs.Extent) {
	first, last := record.After(record.ExtentKey(ino, from)), record.PrefixEnd(record.Key1(record.KeyExtent, uint64(ino)))
	p.ascendRange(onlyKey(first), onlyKey(last), func(r packed) bool {
		e, err := record.DecodeExtent(r.key(), r.value())
		if err != nil || e.Off >= to {
			return false
		}
		list = append(list, e)
		return len(list) <= fs.LayoutMax || to == math.MaxUint64
	})
	return list
}

// Layout returns the extents and blobs of the range [from, to) of a file with the attributes a. Like
// the cluster's reply, it may be cut, and More then says where to continue. If an extent before
// that is missing, Layout returns false and the first offset that is not known.
func (p *Partial) Layout(a *fs.Attr, from, to uint64) (l *fs.Layout, unknown uint64, ok bool) {
	l = &fs.Layout{Attr: *a}
	to = min(to, a.Size)
	if from >= to || a.Used == 0 {
		return l, 0, true
	}
	m := p.files[a.Ino]
	until := m.knownUntil(from)
	if until > from {
		l.Extents, l.Index = p.extents(a.Ino, from, min(until, to)), m.index
	}
	if until < to && len(l.Extents) <= fs.LayoutMax { // a range may have more extents than fit here
		return nil, until, false
	}
	if n := fs.LayoutMax; len(l.Extents) > n {
		l.Extents, l.More = l.Extents[:n], l.Extents[n].Off
	}
	refs := newBlobRefs(p)
	for n := range l.Extents {
		if e := &l.Extents[n]; !e.Inline() && refs.blobs[e.Blob] == nil {
			b, err := refs.blob(e.Blob)
			if err != nil {
				return nil, from, false
			}
			l.Blobs = append(l.Blobs, b.Info())
		}
	}
	return l, 0, true
}

// HasLayout reports whether any extents of a file are known.
func (p *Partial) HasLayout(ino fs.Ino) bool { return p.files[ino] != nil }

// ForgetLayout removes the extents of a file.
func (p *Partial) ForgetLayout(ino fs.Ino) {
	if p.files[ino] == nil {
		return
	}
	refs := newBlobRefs(p)
	p.dropExtents(ino, p.extents(ino, 0, math.MaxUint64), refs)
	_ = refs.store()
	delete(p.files, ino)
}

func (p *Partial) dropExtents(ino fs.Ino, list []fs.Extent, refs *blobRefs) {
	for n := range list {
		_ = refs.change(&list[n], -1)
		_ = p.Delete(record.ExtentKey(ino, list[n].End()))
	}
}

// scanExtents is Scan for the extents of a file. It returns ErrUnknown unless all extents are here
// that lie before the one at which the scan ends.
func (p *Partial) scanExtents(ino fs.Ino, from, to []byte, fn func(key, value []byte) bool) error {
	pos, err := record.KeyNumber(from, 9)
	if err != nil {
		pos = 0 // a scan of the whole file
	}
	known := uint64(math.MaxUint64)
	if i := p.inodes[ino]; i == nil || i.Used > 0 {
		known = p.files[ino].knownUntil(pos)
	}
	more, last := true, uint64(math.MaxUint64)
	p.ascendRange(onlyKey(from), onlyKey(record.PrefixEnd(record.Key1(record.KeyExtent, uint64(ino)))), func(r packed) bool {
		var e fs.Extent
		if e, err = record.DecodeExtent(r.key(), r.value()); err != nil {
			return false
		}
		last, more = e.Off, bytes.Compare(r.key(), to) < 0 && fn(r.key(), r.value())
		return more
	})
	if more {
		last = math.MaxUint64
	}
	if known < last {
		return ErrUnknown
	}
	return nil
}

// FollowData is Follow for one operation that changes the data of a file, but is no fs.Clone. It also works
// where extents are unknown: it changes those that are here, and the unknown ranges stay so. Attr.Used
// may then be too large, so the caller must pass the operation's result to LearnAttr.
func (p *Partial) FollowData(op fs.Op, blobs []fs.BlobInfo, index uint64) error {
	if m := p.files[fs.Changed(op)]; m != nil {
		known := m.known
		m.known = []fs.Range{{To: math.MaxUint64}}
		defer func() { m.known = known }()
	}
	return p.Follow([]fs.Op{op}, blobs, index)
}

// learnWritten notes that all extents of a file are here from now on, because it had none before.
func (p *Partial) learnWritten(ino fs.Ino) {
	p.files[ino] = &fileMap{known: []fs.Range{{From: 0, To: math.MaxUint64}}}
}

// blobRefs counts the bytes of each blob that extents in a Partial map (BlobRecord.LiveBytes). The
// record of a blob is removed with the last of them.
type blobRefs struct {
	kv    KV
	blobs map[fs.BlobID]*BlobRecord // those that may have changed
}

func newBlobRefs(kv KV) *blobRefs { return &blobRefs{kv, map[fs.BlobID]*BlobRecord{}} }

func (r *blobRefs) reset() {
	if len(r.blobs) > 1000 { // to clear a large map takes long each time, also when it is almost empty
		r.blobs = map[fs.BlobID]*BlobRecord{}
	}
	clear(r.blobs)
}

// blob returns the record of a blob; ErrUnknown if it is not here.
func (r *blobRefs) blob(id fs.BlobID) (*BlobRecord, error) {
	if b := r.blobs[id]; b != nil {
		return b, nil
	}
	b := &BlobRecord{}
	if ok, err := record.Get(r.kv, record.BlobKey(record.KeyBlob, id), b); err != nil || !ok {
		return nil, errors.Join(err, ErrUnknown)
	}
	r.blobs[id] = b
	return b, nil
}

// learn adds a blob, or updates what is known of it.
func (r *blobRefs) learn(info fs.BlobInfo) {
	b, err := r.blob(info.ID)
	if err != nil {
		b = &BlobRecord{}
		r.blobs[info.ID] = b
	}
	b.BlobInfo, b.Policy.Class = info, info.WantedClass
}

// change adds the reference of an extent to its blob (1) or removes it (-1).
func (r *blobRefs) change(e *fs.Extent, by int64) error {
	if e.Inline() {
		return nil
	}
	b, err := r.blob(e.Blob)
	if err == nil {
		b.LiveBytes += e.Len * uint64(by)
	}
	return err
}

func (r *blobRefs) store() error {
	for id, b := range r.blobs {
		key := record.BlobKey(record.KeyBlob, id)
		if b.LiveBytes == 0 {
			if err := r.kv.Delete(key); err != nil {
				return err
			}
			continue
		}
		if err := r.kv.Set(key, record.Encode(b)); err != nil {
			return err
		}
	}
	return nil
}
