package state

import (
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// inPast returns a View of the oldest one of these snapshots. The list must contain all later ones.
func inPast(now Reader, list []record.NumberedSnapshot) View {
	return View{clusterView{record.PastOf(now, list)}, list[0].ID}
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
		if s.Removed {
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
	a.Ino, a.Parent, a.Nlink, a.Mode = dir.In(fs.SnapshotList), dir, 2, a.Mode&^0o222
	return a, entries, nil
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

// Snapshots returns the snapshots, oldest first. With sizes, it reads the history of all of them.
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
		one := fs.Snapshot{ID: s.ID, Name: s.Name, Time: s.Time, Origin: s.MadeBy(), By: s.By}
		if sizes {
			if one.Bytes, err = v.ownBytes(s.ID, older); err != nil {
				return nil, err
			}
		}
		list = append(list, one)
		older = s.ID
	}
	return list, nil
}

// ownBytes returns the length of the extents that only one snapshot has. older is the snapshot before it.
func (v clusterView) ownBytes(id, older fs.SnapshotID) (bytes uint64, err error) {
	from := record.HistoryKey(id, []byte{record.KeyExtent})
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
	for _, s := range all {
		if s.Removed {
			return true, err
		}
	}
	return false, err
}

// SnapshotsStatus counts the snapshots, and lists the last ones that the cluster has removed.
func (v clusterView) SnapshotsStatus() (status fs.SnapshotsStatus, err error) {
	list, err := v.Snapshots(false)
	if err != nil {
		return status, err
	}
	for _, s := range list {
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
// neither the present tree nor a manual snapshot has: bytes in blobs, or, with metadata, any
// record. It returns "" if the removal of all automatic snapshots would free nothing. It reads the
// history.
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
	oldest, manual := len(list), fs.SnapshotID(0)
	for _, s := range list {
		if !s.IsAutomatic() {
			manual = s.ID
			continue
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
			return true, nil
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
