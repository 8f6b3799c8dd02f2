package machine

import (
	"cmp"
	"slices"
	"sort"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// This file keeps the history of extents in blobs byte by byte; see DESIGN.md, "Extents in the
// history".

// replacedExtent is an extent that a snapshot has, and whose record this command replaces or deletes.
type replacedExtent struct {
	ino fs.Ino
	fs.Extent
	era, holder fs.SnapshotID
}

// copiedExtent says that a Remap has mapped a range of a file to a copy of its bytes.
type copiedExtent struct {
	ino      fs.Ino
	from, to fs.Extent
}

// source identifies a mapping from the offsets of a file to a blob. Extents with the same source have
// the same bytes where they overlap.
type source struct {
	ino   fs.Ino
	blob  fs.BlobID
	shift uint64 // may wrap around
}

func sourceOf(ino fs.Ino, e *fs.Extent) source { return source{ino, e.Blob, e.BlobOff - e.Off} }

// eraRange is a range of a file whose bytes were written in an era.
type eraRange struct {
	fs.Range
	era fs.SnapshotID
}

// oldBytes lists, for each source, the ranges of the file that snapshots have, sorted by offset.
type oldBytes map[source][]eraRange

// within returns the parts of an extent that have old bytes. They are sorted, and do not overlap.
func (o oldBytes) within(ino fs.Ino, e *fs.Extent) (parts []eraRange) {
	list, at := o[sourceOf(ino, e)], e.Off
	for _, r := range list[sort.Search(len(list), func(n int) bool { return list[n].To > at }):] {
		if r.From >= e.End() {
			break
		}
		r.From, r.To = max(r.From, at), min(r.To, e.End())
		if r.From < r.To {
			parts, at = append(parts, r), r.To
		}
	}
	return parts
}

// keepExtents lets the written extents keep the eras of the bytes that they still have, and moves only
// the other bytes of the replaced ones to the history. It returns the changes that have new bytes.
func (c *history) keepExtents(replaced []replacedExtent, changes []record.Item) (written []record.Item, _ error) {
	old, err := c.findOldBytes(replaced)
	if err != nil {
		return nil, err
	}
	stayed := map[fs.Ino][]fs.Range{}
	for _, it := range changes {
		if it.Gone || it.Key[0] != record.KeyExtent {
			continue
		}
		ino, e, err := record.DecodeFileExtent(it.Key, it.Value)
		if err != nil {
			return nil, err
		}
		parts, length := old.within(ino, &e), uint64(0)
		for _, p := range parts {
			stayed[ino], length = append(stayed[ino], p.Range), length+p.To-p.From
		}
		if length < e.Len {
			written = append(written, it)
		}
		if err := c.divideByEra(ino, &e, parts); err != nil {
			return nil, err
		}
	}
	for n := range replaced {
		if err := c.keepRest(&replaced[n], stayed[replaced[n].ino]); err != nil {
			return nil, err
		}
	}
	return written, nil
}

// findOldBytes returns where the bytes of the replaced extents are: in their blobs, or in copies.
func (c *history) findOldBytes(replaced []replacedExtent) (oldBytes, error) {
	old, copies := oldBytes{}, oldBytes{}
	for _, e := range replaced {
		s := sourceOf(e.ino, &e.Extent)
		old[s] = append(old[s], eraRange{fs.Range{From: e.Off, To: e.End()}, e.era})
	}
	var targets []source
	for _, m := range c.copies {
		for _, part := range old.within(m.ino, &m.from) {
			anchors, err := c.anchors()
			if err != nil {
				return nil, err
			}
			if anchors.IsAnchored(part.era, 0) {
				continue
			}
			if err := c.blobs.inheritPolicy(m.to.Blob, m.from.Blob); err != nil {
				return nil, err
			}
			s := sourceOf(m.ino, &m.to)
			if len(copies[s]) == 0 {
				targets = append(targets, s)
			}
			copies[s] = append(copies[s], part)
		}
	}
	for _, s := range targets {
		old[s] = append(old[s], copies[s]...)
		slices.SortStableFunc(old[s], func(a, b eraRange) int { return cmp.Compare(a.From, b.From) })
	}
	return old, nil
}

// divideByEra stores a written extent as one record for each run of bytes that the same snapshots
// have. It does nothing if there are no old parts.
func (c *history) divideByEra(ino fs.Ino, e *fs.Extent, old []eraRange) error {
	if len(old) == 0 {
		return nil
	}
	var parts []eraRange
	at := e.Off
	for _, p := range old {
		if at < p.From {
			parts = append(parts, eraRange{fs.Range{From: at, To: p.From}, c.n.Newest})
		}
		parts, at = append(parts, p), p.To
	}
	if at < e.End() {
		parts = append(parts, eraRange{fs.Range{From: at, To: e.End()}, c.n.Newest})
	}
	for n, p := range parts {
		if n+1 < len(parts) {
			anchors, err := c.anchors()
			if err != nil {
				return err
			}
			if next := &parts[n+1]; anchors.FirstAfter(p.era) == anchors.FirstAfter(next.era) {
				next.From, next.era = p.From, max(p.era, next.era)
				continue
			}
		}
		if err := c.KV.Set(record.ExtentKey(ino, p.To), record.EncodeExtent(p.era, e.Slice(p.From, p.To))); err != nil {
			return err
		}
	}
	return nil
}

// keepRest adds the parts of a replaced extent to the history that lie outside some sorted ranges.
func (c *history) keepRest(e *replacedExtent, stayed []fs.Range) error {
	stayed = stayed[sort.Search(len(stayed), func(n int) bool { return stayed[n].To > e.Off }):]
	for at := e.Off; at < e.End(); {
		gap, next := e.End(), e.End()
		if len(stayed) > 0 {
			gap, next, stayed = min(stayed[0].From, gap), stayed[0].To, stayed[1:]
		}
		if at < gap {
			value := record.EncodeExtent(e.era, e.Slice(at, gap))
			if err := c.keepValue(e.holder, record.ExtentKey(e.ino, gap), value); err != nil {
				return err
			}
		}
		at = next
	}
	return nil
}

// moveKept maps an extent in the history of the snapshot in a slot to a copy. It reports false
// unless that history has the very extent, without an anchor.
func (c *history) moveKept(slot fs.SnapshotID, m copiedExtent) (moved bool, _ error) {
	anchors, err := c.anchors()
	n := slices.IndexFunc(anchors.Snapshots(), func(s record.NumberedSnapshot) bool { return s.ID.Slot() == slot })
	if err != nil || n < 0 || m.from.Inline() {
		return false, err
	}
	holder, key := anchors.Snapshots()[n].ID, record.ExtentKey(m.ino, m.from.End())
	value, err := c.KV.Get(record.HistoryKey(holder, key))
	if err != nil || value == nil {
		return false, err
	}
	e, err := record.DecodeExtent(key, value)
	era, _ := record.SplitEra(value)
	if err != nil || e.Off != m.from.Off || !sameBytes(&e, &m.from) || anchors.IsAnchored(era, holder) {
		return false, err
	}
	// The key, the era and the length stay, and so does the index.
	return true, cmp.Or(c.blobs.inheritPolicy(m.to.Blob, e.Blob), c.blobs.AddReference(nil, &m.to), c.blobs.DropReference(&e),
		c.KV.Set(record.HistoryKey(holder, key), record.EncodeExtent(era, m.to)))
}
