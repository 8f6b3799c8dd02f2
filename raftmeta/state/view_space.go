package state

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

const (
	// unusedSample is how many records of each kind the estimates in this file read.
	unusedSample = 4096
	// DeadShareMin says that compaction leaves a blob alone if less than one part in so many is dead.
	DeadShareMin = 128
)

// Unused estimates the bytes of blobs that no present file needs. The fields do not overlap.
type Unused struct {
	Garbage uint64
	Deleted uint64 // of the trash, and of orphans that are not open
	History uint64 // of automatic snapshots
	Dead    uint64 // in blobs that are still in use, as far as compaction is sure to free them
}

// Sum adds the fields.
func (u Unused) Sum() uint64 { return u.Garbage + u.Deleted + u.History + u.Dead }

// Reclaimable returns the sum of Unused.
//
// Deprecated: Use Unused and Unused.Sum.
func (v View) Reclaimable(isOpen func(fs.Ino) bool) (bytes uint64, err error) {
	u, err := v.Unused(isOpen)
	return u.Sum(), err
}

// Unused counts only the garbage while a manual or held snapshot exists. That may have the other data,
// too, and never gives way.
func (v View) Unused(isOpen func(fs.Ino) bool) (u Unused, err error) {
	var n record.Counters
	_, err1 := record.ReadCounters(v.r, &n)
	snapshots, err2 := v.Snapshots(false)
	u.Garbage, err = v.garbageBytes(n.Stats.Garbage)
	lasts := func(s fs.Snapshot) bool { return s.Origin == fs.OriginManual || s.Held }
	if err := cmp.Or(err1, err2, err); err != nil || slices.ContainsFunc(snapshots, lasts) {
		return u, err
	}
	orphans, err1 := v.closedOrphans(isOpen)
	trash, err2 := v.Trash()
	if err := cmp.Or(err1, err2); err != nil {
		return u, err
	}
	var deleted uint64
	for _, i := range orphans {
		deleted += i.Used
	}
	if deleted = extrapolate(deleted, n.Stats.Orphans); trash != nil {
		deleted += trash.Bytes
	}
	past := deleted + n.HistoryBytes
	inUse := subtract(n.Stats.LiveBytes, past)
	left := subtract(n.Stats.BlobBytes, u.Garbage+inUse)
	if left < past { // inUse counts the bytes of clones more than once
		share, err := v.unsharedPart(orphans)
		if err != nil {
			return u, err
		}
		left = max(left, uint64(share*float64(past)))
	}
	u.Deleted = min(deleted, left)
	u.History = min(n.HistoryBytes, left-u.Deleted)
	if n.Stats.CodedBytes == 0 { // parity would look dead
		u.Dead = subtract(left, past+inUse/(DeadShareMin-1))
	}
	return u, nil
}

func subtract(a, b uint64) uint64 { return a - min(a, b) }

// extrapolate returns the bytes of count records from those of the first unusedSample.
func extrapolate(bytes, count uint64) uint64 {
	if count <= unusedSample {
		return bytes
	}
	return bytes / unusedSample * count
}

func (v View) garbageBytes(count uint64) (bytes uint64, err error) {
	garbage, err := v.Garbage(fs.BlobID{}, unusedSample)
	for _, g := range garbage {
		bytes += uint64(g.Length)
	}
	return extrapolate(bytes, count), err
}

// GarbageMax returns the most bytes that the garbage can have. Garbage is extrapolated from the first
// blobs, which may be much smaller than the others.
func (u Unused) GarbageMax(s Stats) uint64 {
	if s.Garbage <= unusedSample {
		return u.Garbage
	}
	return min(u.Garbage/s.Garbage*unusedSample+(s.Garbage-unusedSample)*fs.BlobMax, s.BlobBytes)
}

// closedOrphans returns those of the first unusedSample orphans that are not open.
func (v View) closedOrphans(isOpen func(fs.Ino) bool) ([]*record.Inode, error) {
	inos, err := v.Orphans(0, unusedSample)
	inos = slices.DeleteFunc(inos, isOpen)
	list := make([]*record.Inode, len(inos))
	for n := 0; n < len(inos) && err == nil; n++ {
		list[n], err = v.inode(inos[n])
	}
	return list, err
}

// closedUsage returns what the orphans that are not open take of the quota of each tree.
func (v View) closedUsage(isOpen func(fs.Ino) bool) (map[fs.Ino]fs.Usage, error) {
	orphans, err := v.closedOrphans(isOpen)
	if err != nil {
		return nil, err
	}
	usage, around := map[fs.Ino]fs.Usage{}, map[fs.Ino][]fs.Ino{}
	for _, i := range orphans {
		if around[i.Tree] == nil {
			if around[i.Tree], err = v.treesAround(i.Tree); err != nil {
				return nil, err
			}
		}
		charged := i.CurrentCharge().Usage
		for _, tree := range around[i.Tree] {
			usage[tree] = fs.Usage{Bytes: usage[tree].Bytes + charged.Bytes, Inodes: usage[tree].Inodes + charged.Inodes}
		}
	}
	return usage, nil
}

// unsharedPart estimates which part of the data of orphans, the trash and the history no present
// file shares, 0 … 1.
func (v View) unsharedPart(orphans []*record.Inode) (float64, error) {
	s := extentSample{r: v.r, mapped: map[fs.BlobID]uint64{}}
	if err := cmp.Or(s.addDeleted(orphans), s.addHistory()); err != nil {
		return 0, err
	}
	var freed uint64
	for _, id := range s.blobs {
		b, _, err := v.BlobRecord(id)
		if err != nil {
			return 0, err
		}
		freed += subtract(min(uint64(b.Length), b.LiveBytes), subtract(b.LiveBytes, s.mapped[id]))
	}
	return float64(freed) / float64(max(s.bytes, 1)), nil
}

// extentSample adds up what some extents map of each blob.
type extentSample struct {
	r      Reader
	left   int // records that may still be read
	bytes  uint64
	mapped map[fs.BlobID]uint64
	blobs  []fs.BlobID // the keys of mapped
}

func (s *extentSample) add(e fs.Extent) (more bool, _ error) {
	s.left, s.bytes = s.left-1, s.bytes+e.Len
	if !e.Inline() {
		if s.mapped[e.Blob] == 0 {
			s.blobs = append(s.blobs, e.Blob)
		}
		s.mapped[e.Blob] += e.Len
	}
	return s.left > 0, nil
}

func (s *extentSample) addDeleted(orphans []*record.Inode) error {
	var inos []fs.Ino
	for _, i := range orphans {
		inos = append(inos, i.Ino)
	}
	kept := record.TrashKey(record.TrashInode)
	err := record.Scan(s.r, kept, record.PrefixEnd(kept), func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, len(kept))
		inos = append(inos, fs.Ino(ino))
		return len(inos) < unusedSample, err
	})
	s.left = unusedSample
	for n := 0; n < len(inos) && s.left > 0 && err == nil; n++ {
		err = record.ScanExtents(s.r, inos[n], 0, math.MaxUint64, s.add)
	}
	return err
}

func (s *extentSample) addHistory() error {
	list, err := record.Snapshots(s.r, 0)
	s.left = unusedSample
	for n := 0; n < len(list) && s.left > 0 && err == nil; n++ {
		from := record.HistoryKey(list[n].ID, []byte{record.KeyExtent})
		err = record.Scan(s.r, from, record.PrefixEnd(from), func(history, value []byte) (bool, error) {
			e, err := record.DecodeExtent(history[len(from)-1:], value)
			if err != nil {
				return false, err
			}
			return s.add(e)
		})
	}
	return err
}
