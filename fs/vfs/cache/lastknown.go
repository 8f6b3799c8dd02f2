package cache

import "dfs/fs"

// LastKnown returns the records of an inode even if its lease has expired. They say what programs
// here last saw, and may differ from what the cluster has now. layouts cover the whole file, in
// order; there are none unless all extents are known. ok is false if the inode has no record.
func (rd *reader) LastKnown(ino fs.Ino) (a fs.Attr, layouts []*fs.Layout, ok bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	a, ok = rd.records.Attr(ino)
	if e := rd.entries[ino]; !ok || e == nil || e.stale {
		return fs.Attr{}, nil, false
	}
	for from := uint64(0); ; {
		l, _, known := rd.records.Layout(&a, from, a.Size)
		if !known {
			return a, nil, true
		}
		if layouts, from = append(layouts, l), l.More; from == 0 {
			return a, layouts, true
		}
	}
}
