package state

import (
	"cmp"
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

// Unused estimates the bytes of blobs that no present file needs. The fields do not overlap. Coded
// bytes have one copy, so they count only as the replicated bytes that would fit into their space.
type Unused struct {
	Garbage uint64 // with the blobs that only their stripes need
	Deleted uint64 // of the trash, and of orphans that are not open
	History uint64 // of automatic snapshots
	Dead    uint64 // in blobs that are still in use, as far as compaction is sure to free them

	recoded struct{ garbage, deleted, history, dead uint64 } // the parts that WithoutRecoding leaves out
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
	replicas, err3 := v.rootReplicas()
	var waste record.CodedWaste
	_, err4 := record.Get(v.r, []byte(record.KeyCodedWaste), &waste)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return u, err
	}
	replicated, single, err := v.garbageBytes(n.Stats.Garbage)
	u.recoded.garbage = waste.Unused / replicas
	u.Garbage = replicated + single/replicas + u.recoded.garbage
	lasts := func(s fs.Snapshot) bool { return s.Origin == fs.OriginManual || s.Held }
	if err != nil || slices.ContainsFunc(snapshots, lasts) {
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
	if n.Stats.CodedBytes > 0 { // parity would look dead in the counters, so only a sample tells
		plain, recoded, err := v.unsharedPart(orphans, replicas)
		part := func(share float64, bytes uint64) uint64 { return uint64(share * float64(bytes)) }
		r := &u.recoded
		r.deleted, r.history, r.dead = part(recoded, deleted), part(recoded, n.HistoryBytes), waste.Dead/replicas
		u.Deleted, u.History, u.Dead = part(plain, deleted)+r.deleted, part(plain, n.HistoryBytes)+r.history, r.dead
		return u, err
	}
	inUse := subtract(n.Stats.LiveBytes, past)
	left := subtract(n.Stats.BlobBytes, replicated+single+inUse)
	if left < past { // inUse counts the bytes of clones more than once
		share, _, err := v.unsharedPart(orphans, replicas)
		if err != nil {
			return u, err
		}
		left = max(left, uint64(share*float64(past)))
	}
	u.Deleted = min(deleted, left)
	u.History = min(n.HistoryBytes, left-u.Deleted)
	u.Dead = subtract(left, past+inUse/(DeadShareMin-1))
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

// garbageBytes returns the bytes of the garbage with several copies, and of that with one.
func (v View) garbageBytes(count uint64) (replicated, single uint64, err error) {
	err = v.listedBlobs(record.KeyGarbage, fs.BlobID{}, unusedSample, func(b BlobRecord, _ []byte) error {
		if b.Wanted == 1 { // as after the end of its stripe
			single += uint64(b.Length)
		} else {
			replicated += uint64(b.Length)
		}
		return nil
	})
	return extrapolate(replicated, count), extrapolate(single, count), err
}

// GarbageMax returns the most bytes that the garbage can have. Garbage is extrapolated from the first
// blobs, which may be much smaller than the others.
func (u Unused) GarbageMax(s Stats) uint64 {
	if s.Garbage <= unusedSample {
		return u.Garbage
	}
	sampled := (u.Garbage - u.recoded.garbage) / s.Garbage * unusedSample
	return min(sampled+(s.Garbage-unusedSample)*fs.BlobMax+u.recoded.garbage, s.BlobBytes)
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
// file shares, 0 … 1. The second part is freed only if the rest of its stripes is coded again.
func (v View) unsharedPart(orphans []*record.Inode, replicas uint64) (plain, recoded float64, _ error) {
	s := extentSample{r: v.r, mapped: map[fs.BlobID]uint64{}, ending: map[fs.BlobID]float64{}}
	if err := cmp.Or(s.addDeleted(orphans), s.addHistory()); err != nil {
		return 0, 0, err
	}
	for _, id := range s.blobs {
		b, _, err := v.BlobRecord(id)
		if err != nil {
			return 0, 0, err
		}
		left := subtract(b.LiveBytes, s.mapped[id])
		freed := float64(subtract(min(uint64(b.Length), b.LiveBytes), left))
		if !b.InStripe() {
			plain += freed
			continue
		}
		factor, err := v.endingFactor(&s, b.Stripe)
		if err != nil {
			return 0, 0, err
		}
		plain += freed * factor / float64(replicas)
		if b.LiveBytes = left; factor == 0 && record.WasteOf(&b) != (record.CodedWaste{}) {
			recoded += freed / float64(replicas)
		}
	}
	all := float64(max(s.bytes, 1))
	return plain / all, recoded / all, nil
}

// extentSample adds up what some extents map of each blob.
type extentSample struct {
	r      Reader
	left   int // records that may still be read
	bytes  uint64
	mapped map[fs.BlobID]uint64
	blobs  []fs.BlobID           // the keys of mapped
	ending map[fs.BlobID]float64 // results of endingFactor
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
	for _, list := range [][]fs.Ino{inos[:len(orphans)], inos[len(orphans):]} {
		for len(list) > 0 && s.left > 0 && err == nil {
			list, err = s.addRun(list)
		}
	}
	return err
}

// addRun adds the extents of the first of some inodes, which are in rising order, and returns the others.
// One scan goes on until it meets another file. Files that were made together are mostly deleted together,
// and a scan for each would take ten times as long.
func (s *extentSample) addRun(inos []fs.Ino) (rest []fs.Ino, _ error) {
	from := record.Key1(record.KeyExtent, uint64(inos[0]))
	to := record.PrefixEnd(record.Key1(record.KeyExtent, uint64(inos[len(inos)-1])))
	err := record.Scan(s.r, from, to, func(key, value []byte) (bool, error) {
		ino, e, err := record.DecodeFileExtent(key, value)
		if err != nil {
			return false, err
		}
		at, isListed := slices.BinarySearch(inos, ino)
		if !isListed {
			rest = inos[at:]
			return false, nil
		}
		return s.add(e)
	})
	return rest, err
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
