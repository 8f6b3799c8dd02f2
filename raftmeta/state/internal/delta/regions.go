package delta

import (
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// ends is the extents of a file that end after From, and at or before To.
type ends fs.Range

var allEnds = ends{To: math.MaxUint64}

// changedEnds returns, in rising order, where the extents of a file end that only one of the two
// states has. Without an index of the history, any may differ.
func (d *delta) changedEnds(old, now file) []ends {
	eras := d.changes.Eras
	if len(eras) == 0 || !eras[0].Indexed || max(old.Size, now.Size) <= record.RegionBytes {
		return []ends{allEnds}
	}
	// A truncation only hides the extents of a tail.
	ranges := []fs.Range{{To: record.RegionBytes}, {From: min(old.Size, now.Size), To: max(old.Size, now.Size)}}
	for _, s := range eras {
		regions, err := record.ChangedRegions(d.changes.History, s.ID, now.Ino)
		d.failure.ok(err)
		for _, r := range regions {
			ranges = append(ranges, fs.Range{From: r * record.RegionBytes, To: (r + 1) * record.RegionBytes})
		}
		ranges = fs.JoinRanges(ranges)
	}
	var list []ends
	for _, r := range slices.DeleteFunc(ranges, func(r fs.Range) bool { return r.From == r.To }) {
		list = append(list, ends(r))
	}
	return list
}
