package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// inPast returns a View of the oldest one of these snapshots. The list must contain all later ones.
func inPast(now Reader, list []record.NumberedSnapshot) View {
	return View{clusterView{record.PastOf(now, list)}, list[0].ID.Slot()}
}

// at returns the View in which an inode number can be read, and the inode's number there.
func (v View) at(ino fs.Ino) (View, fs.Ino, error) {
	s, ino := ino.Snapshot()
	if s == 0 {
		return v, ino, nil
	}
	r, err := record.OpenSnapshot(v.r, s)
	if err != nil {
		return v, 0, err
	}
	return View{clusterView{r}, s}, ino, nil
}

// snapshotDir returns the attributes of the directory that lists the snapshots of dir, and that
// directory in each snapshot that has it.
func (b ScopedView) snapshotDir(dir fs.Ino) (fs.Attr, []fs.Dirent, error) {
	a, err := b.Getattr(dir)
	if err == nil && !a.IsDir() {
		err = fmt.Errorf("inode %d: %w", dir, fs.ErrNotDir)
	}
	if err != nil {
		return fs.Attr{}, nil, err
	}
	list, err := record.Snapshots(b.v.r, 0)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	var entries []fs.Dirent
	for n, s := range list {
		if s.Removed || s.Origin == fs.OriginTemporary {
			continue
		}
		then := ScopedView{inPast(b.v.r, list[n:]), b.s}
		old, err := then.Getattr(dir)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
			continue
		}
		if err != nil {
			return fs.Attr{}, nil, err
		}
		entries = append(entries, fs.Dirent{Name: s.Name, Cookie: fs.FirstCookie + fs.Cookie(s.ID), Attr: old})
	}
	return a.SnapshotList(), entries, nil
}

// mark makes attributes refer to the snapshot that they were read from.
func (v View) mark(a *fs.Attr) {
	if v.snapshot != 0 && a.Ino != 0 {
		a.Ino = a.Ino.In(v.snapshot)
		if a.Parent != 0 {
			a.Parent = a.Parent.In(v.snapshot)
		}
	}
}

// Snapshots returns the snapshots, oldest first, apart from temporary ones. With sizes, it reads the
// history of those that were made below feature level 18.
func (v clusterView) Snapshots(sizes bool) ([]fs.Snapshot, error) {
	all, err := record.Snapshots(v.r, 0)
	if err != nil {
		return nil, err
	}
	var list []fs.Snapshot
	older := fs.SnapshotID(0)
	for _, s := range all {
		if s.Removed {
			continue
		}
		if s.Origin == fs.OriginTemporary {
			older = s.ID
			continue
		}
		one := fs.Snapshot{ID: s.ID, Name: s.Name, Time: s.Time, Origin: s.MadeBy(), By: s.By, Held: s.Held}
		if sizes {
			if one.Bytes, err = v.ownBytes(&s, older); err != nil {
				return nil, err
			}
		}
		list = append(list, one)
		older = s.ID
	}
	return list, nil
}

// ownBytes returns the length of the extents that only one snapshot has. older is the snapshot before it.
func (v clusterView) ownBytes(s *record.NumberedSnapshot, older fs.SnapshotID) (bytes uint64, err error) {
	if s.Indexed {
		return record.BytesSince(v.r, s.ID, older)
	}
	from := record.HistoryKey(s.ID, []byte{record.KeyExtent})
	err = record.Scan(v.r, from, record.PrefixEnd(from), func(history, value []byte) (bool, error) {
		e, err := record.DecodeExtent(history[9:], value)
		if era, _ := record.SplitEra(value); era >= older {
			bytes += e.Len
		}
		return true, err
	})
	return bytes, err
}

// SnapshotSchedule returns how many automatic snapshots are kept.
func (v clusterView) SnapshotSchedule() (fs.SnapshotSchedule, error) {
	s := record.Schedule{SnapshotSchedule: fs.DefaultSnapshotSchedule}
	_, err := record.Get(v.r, []byte(record.KeySchedule), &s)
	return s.SnapshotSchedule, err
}

// ForgettingHistory reports whether a removed snapshot still has records.
func (v clusterView) ForgettingHistory() (bool, error) {
	all, err := record.Snapshots(v.r, 0)
	return slices.ContainsFunc(all, func(s record.NumberedSnapshot) bool { return s.Removed }), err
}

// SnapshotsStatus counts the snapshots, and lists the last ones that the cluster has removed.
func (v clusterView) SnapshotsStatus() (status fs.SnapshotsStatus, err error) {
	list, err := v.Snapshots(false)
	if err != nil {
		return status, err
	}
	for _, s := range list {
		if s.Held {
			status.Held++
		}
		if s.Origin.Automatic() {
			status.Automatic++
		} else {
			status.Manual++
		}
	}
	var n record.Counters
	if _, err := record.ReadCounters(v.r, &n); err != nil {
		return status, err
	}
	var r record.Expiries
	_, err = record.Get(v.r, []byte(record.KeyExpiries), &r)
	status.Bytes, status.Expired = n.HistoryBytes, r.List
	return status, err
}

// OldestToFreeSpace returns the name of the oldest automatic snapshot that keeps something which
// neither the present tree nor a manual or held snapshot has: bytes in blobs, or, with metadata, any
// record. It returns "" if the removal of all automatic snapshots would free nothing. It may read the
// whole history.
func (v clusterView) OldestToFreeSpace(metadata bool) (string, error) {
	list, err := record.Snapshots(v.r, 0)
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(s record.NumberedSnapshot) bool { return s.Removed })
	var kind []byte
	if !metadata {
		kind = []byte{record.KeyExtent}
	}
	oldest, manual, first := len(list), fs.SnapshotID(0), 0 // first is the index of the snapshot after manual
	for n, s := range list {
		if !s.GivesWay() {
			manual, first = s.ID, n+1
			continue
		}
		if oldest <= first {
			break
		}
		from := record.HistoryKey(s.ID, kind)
		err := record.Scan(v.r, from, record.PrefixEnd(from), func(history, value []byte) (bool, error) {
			era, _ := record.SplitEra(value)
			if era < manual {
				return true, nil
			}
			if !metadata {
				if e, err := record.DecodeExtent(history[9:], value); err != nil || e.Inline() {
					return true, err
				}
			}
			oldest = min(oldest, slices.IndexFunc(list, func(s record.NumberedSnapshot) bool { return s.ID > era }))
			return oldest > first, nil
		})
		if err != nil {
			return "", err
		}
	}
	if oldest == len(list) {
		return "", nil
	}
	return list[oldest].Name, nil
}

// These functions tell operators and backups which blobs the snapshots keep. They read all extents
// in the history.

// eachPastExtent calls fn for the extents in the history of a snapshot that are in blobs.
func (v View) eachPastExtent(s fs.SnapshotID, fn func(ino fs.Ino, e *fs.Extent, era fs.SnapshotID) error) error {
	from := record.HistoryKey(s, []byte{record.KeyExtent})
	return record.Scan(v.r, from, record.PrefixEnd(from), func(history, value []byte) (bool, error) {
		e, err := record.DecodeExtent(history[9:], value)
		if err != nil || e.Inline() {
			return true, err
		}
		ino, err := record.KeyNumber(history, 10)
		if err != nil {
			return false, err
		}
		era, _ := record.SplitEra(value)
		return true, fn(fs.Ino(ino), &e, era)
	})
}

// CountSnapshotBytes sets SnapshotBytes of the given blobs.
func (v View) CountSnapshotBytes(blobs []fs.BlobOrigin) error {
	list, err := record.Snapshots(v.r, 0)
	if err != nil || len(blobs) == 0 {
		return err
	}
	byID := make(map[fs.BlobID]*fs.BlobOrigin, len(blobs))
	for i := range blobs {
		byID[blobs[i].ID] = &blobs[i]
	}
	for _, s := range list {
		err := v.eachPastExtent(s.ID, func(_ fs.Ino, e *fs.Extent, _ fs.SnapshotID) error {
			if b := byID[e.Blob]; b != nil {
				b.SnapshotBytes += e.Len
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// SnapshotsUsing finds the files that have needed one of the given blobs in a snapshot, and were
// changed or deleted since. It returns at most limit of their paths, each through the newest such
// snapshot, and the names of all snapshots that keep these blobs, oldest first.
func (v View) SnapshotsUsing(blobs []fs.BlobID, limit int) (paths, names []string, err error) {
	list, err := record.Snapshots(v.r, 0)
	if err != nil {
		return nil, nil, err
	}
	wanted := make(map[fs.BlobID]bool, len(blobs))
	for _, id := range blobs {
		wanted[id] = true
	}
	keeping := map[int]bool{} // indexes in list
	newest := map[fs.Ino]int{}
	for n := len(list) - 1; n >= 0; n-- {
		err := v.eachPastExtent(list[n].ID, func(ino fs.Ino, e *fs.Extent, era fs.SnapshotID) error {
			for k := n; wanted[e.Blob] && k >= 0 && list[k].ID > era; k-- {
				if list[k].Removed {
					continue
				}
				keeping[k] = true
				if _, ok := newest[ino]; !ok && len(newest) < limit {
					newest[ino] = k
				}
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	for _, k := range slices.Sorted(maps.Keys(keeping)) {
		names = append(names, list[k].Name)
	}
	for _, ino := range slices.Sorted(maps.Keys(newest)) {
		k := newest[ino]
		path, err := inPast(v.r, list[k:]).Path(ino)
		if errors.Is(err, fs.ErrNotExist) {
			path, err = fmt.Sprintf(": inode %d, which was deleted but still open", ino), nil
		}
		if err != nil {
			return nil, nil, err
		}
		paths = append(paths, "/"+fs.SnapshotDir+"/"+list[k].Name+path)
	}
	return paths, names, nil
}

// InSnapshot returns the tree as it was in a snapshot. ErrNotExist: there is none of this name.
func (v View) InSnapshot(name string) (View, error) {
	list, err := record.Snapshots(v.r, 0)
	if err != nil {
		return v, err
	}
	n, err := findSnapshot(list, name)
	if err != nil {
		return v, err
	}
	return inPast(v.r, list[n:]), nil
}
