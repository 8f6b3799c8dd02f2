package state

import (
	"cmp"
	"slices"

	"dfs/fs"
)

// reclaimableSample is how many orphans and garbage blobs Reclaimable reads.
const reclaimableSample = 4096

// Reclaimable estimates the bytes of blobs that only deleted files use: garbage, the trash, and
// orphans that are not open. Clones make the estimate too low.
func (v View) Reclaimable(isOpen func(fs.Ino) bool) (bytes uint64, err error) {
	stats, err1 := v.Stats()
	garbage, err2 := v.Garbage(fs.BlobID{}, reclaimableSample)
	deleted, err3 := v.deletedBytes(isOpen)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return 0, err
	}
	for _, g := range garbage {
		bytes += uint64(g.Length)
	}
	if len(garbage) == reclaimableSample {
		bytes = bytes / reclaimableSample * stats.Garbage
	}
	inUse := stats.LiveBytes - min(stats.LiveBytes, deleted) // by files that may share blobs with deleted ones
	return max(bytes, min(bytes+deleted, stats.BlobBytes-min(stats.BlobBytes, inUse))), nil
}

// deletedBytes returns 0 while a manual snapshot exists. That may have the same data, and never
// gives way.
func (v View) deletedBytes(isOpen func(fs.Ino) bool) (bytes uint64, err error) {
	snapshots, err1 := v.Snapshots(false)
	trash, err2 := v.Trash()
	orphans, err3 := v.Orphans(0, reclaimableSample)
	isManual := func(s fs.Snapshot) bool { return s.Origin == fs.OriginManual }
	if err := cmp.Or(err1, err2, err3); err != nil || slices.ContainsFunc(snapshots, isManual) {
		return 0, err
	}
	if trash != nil {
		bytes = trash.Bytes
	}
	for _, ino := range slices.DeleteFunc(orphans, isOpen) {
		a, err := v.Getattr(ino)
		if err != nil {
			return 0, err
		}
		bytes += a.Used
	}
	return bytes, nil
}
