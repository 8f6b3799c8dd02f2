package state

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// PurgeTest returns a function that reports whether purging a name from the trash can free its data. It
// cannot if a snapshot that never gives way has all of that. The function is valid as long as v.
func PurgeTest(v View) (func(command.TrashedName) (bool, error), error) {
	lasting, err := v.lastingSnapshots()
	opened := make([]Reader, len(lasting))
	return func(at command.TrashedName) (bool, error) {
		if len(lasting) == 0 {
			return true, nil
		}
		d, err := record.ReadDeleted(v.r, at.Dir, at.Cookie)
		if d == nil {
			return false, err
		}
		k, err := record.ReadKept(v.r, d.Ino)
		older := len(lasting) // how many of them may have the file
		if k != nil {
			older, _ = slices.BinarySearch(lasting, k.Era+1)
		}
		if err != nil || older == 0 {
			return true, err
		}
		s, then := lasting[older-1], &opened[older-1]
		if newer, err := v.hasExtentAfter(d.Ino, s); !newer || err != nil {
			return false, err
		}
		if *then == nil {
			if *then, err = record.OpenSnapshot(v.r, s); err != nil {
				return false, err
			}
		}
		shared, err := v.isCopyOf(d.Ino, View{clusterView{*then}, s.Slot()}, fs.Name{Dir: at.Dir, Name: d.Name})
		return !shared, err
	}, err
}

// lastingSnapshots returns the snapshots that do not give way, oldest first.
func (v View) lastingSnapshots() (ids []fs.SnapshotID, _ error) {
	list, err := record.Snapshots(v.r, 0)
	for _, s := range list {
		if !s.Removed && !s.GivesWay() {
			ids = append(ids, s.ID)
		}
	}
	return ids, err
}

// hasExtentAfter reports whether a part of a file was written after a snapshot. It assumes so for a file
// with more than unusedSample extents.
func (v View) hasExtentAfter(ino fs.Ino, s fs.SnapshotID) (found bool, _ error) {
	from, read := record.Key1(record.KeyExtent, uint64(ino)), 0
	err := record.Scan(v.r, from, record.PrefixEnd(from), func(_, value []byte) (bool, error) {
		era, _ := record.SplitEra(value)
		read++
		found = era >= s || read > unusedSample
		return !found, nil
	})
	return found, err
}

// isCopyOf reports whether a file shares all of its data in blobs with the file that has a name in a
// snapshot. Such copies come from fs.KeepContent, and their extents are newer than their data. It reads at
// most unusedSample extents.
func (v View) isCopyOf(ino fs.Ino, then View, name fs.Name) (bool, error) {
	original, err := then.Child(name.Dir, name.Name)
	if original == 0 {
		return false, err
	}
	var extents []fs.Extent
	err = record.ScanExtents(v.r, ino, 0, math.MaxUint64, func(e fs.Extent) (bool, error) {
		extents = append(extents, e)
		return len(extents) < unusedSample, nil
	})
	shared := len(extents) < unusedSample
	for n := 0; n < len(extents) && shared && err == nil; n++ {
		if e := &extents[n]; !e.Inline() {
			shared, err = then.Maps(original, e.Off, e.Blob, uint32(e.BlobOff), uint32(e.Len))
		}
	}
	return shared, err
}

// Freeable estimates the bytes that are freed if the whole trash and all automatic snapshots give way.
// Beside a manual or held snapshot, Unused promises none of them. Freeable then samples the trash.
func Freeable(v View, u Unused) (uint64, error) {
	lasting, err1 := v.lastingSnapshots()
	t, err2 := v.Trash()
	if err := cmp.Or(err1, err2); err != nil || len(lasting) == 0 || t == nil {
		return u.Deleted + u.History, err
	}
	frees, err1 := PurgeTest(v)
	names, err2 := v.TrashedNames(TrashedName{}, unusedSample)
	var sum uint64
	for n := 0; n < len(names) && cmp.Or(err1, err2) == nil; n++ {
		var ok bool
		if ok, err1 = frees(names[n].TrashedName); ok {
			var bytes uint64
			bytes, err2 = v.KeptBytes(names[n].TrashedName)
			sum += bytes
		}
	}
	return min(extrapolate(sum, t.Names), t.Bytes), cmp.Or(err1, err2)
}
