package state

import (
	"maps"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// deletedPage bounds the names, and the extents, that one search for deleted data reads.
const deletedPage = 4096

// TrashCursor is a place in the data of the trash. The zero value is its beginning.
type TrashCursor struct {
	past TrashedName
	off  uint64 // in the file of the next name
}

// DeletedBlobs returns blobs that only files in the trash use, from a bounded part of it. It advances the
// cursor, and resets it at the end. It misses blobs that files of different parts share.
func DeletedBlobs(v View, at *TrashCursor) (blobs []BlobRecord, atEnd bool, _ error) {
	return deletedSince(v, at, 0)
}

// deletedSince is DeletedBlobs without the extents that are older than a snapshot.
func deletedSince(v View, at *TrashCursor, snapshot fs.SnapshotID) (blobs []BlobRecord, atEnd bool, _ error) {
	names, err := v.TrashedNames(at.past, deletedPage)
	used, read := mappedBytes{}, 0
	for i := 0; i < len(names) && read < deletedPage && err == nil; i++ {
		err = v.eachKeptExtent(names[i].TrashedName, at.off, func(e fs.Extent, era fs.SnapshotID) bool {
			if era >= snapshot {
				used.add(e)
			}
			read, at.off = read+1, e.End()
			return read < deletedPage
		})
		if read < deletedPage {
			*at = TrashCursor{past: names[i]}
		}
	}
	if err != nil {
		return nil, false, err
	}
	atEnd = len(names) < deletedPage && read < deletedPage
	if atEnd {
		*at = TrashCursor{}
	}
	blobs, err = used.wholeBlobs(v)
	return blobs, atEnd, err
}

// witnessScope selects the blobs on a witness that a purge can free. No snapshot may use them.
type witnessScope struct {
	nodes  []fs.NodeInfo
	newest fs.SnapshotID
}

func readWitnessScope(v View) (w witnessScope, err error) {
	if w.nodes, err = v.Nodes(); err != nil {
		return w, err
	}
	snapshots, err := record.Snapshots(v.r, 0)
	for _, s := range snapshots {
		if !s.Removed {
			w.newest = s.ID
		}
	}
	return w, err
}

func (w witnessScope) has(b BlobRecord) bool {
	return slices.ContainsFunc(w.nodes, func(n fs.NodeInfo) bool { return n.Witness && slices.Contains(b.Replicas, n.ID) })
}

// FreeableOnWitness returns the bytes that purges would free on a witness. It goes through the trash as
// DeletedBlobs does.
func FreeableOnWitness(v View, at *TrashCursor) (bytes uint64, atEnd bool, _ error) {
	w, err := readWitnessScope(v)
	if err != nil {
		return 0, false, err
	}
	blobs, atEnd, err := deletedSince(v, at, w.newest)
	for _, b := range blobs {
		if w.has(b) {
			bytes += uint64(b.Length)
		}
	}
	return bytes, atEnd, err
}

// WitnessPurgeTest is PurgeTest for the disk of a witness.
func WitnessPurgeTest(v View) (func(command.TrashedName) (bool, error), error) {
	w, err := readWitnessScope(v)
	return func(at command.TrashedName) (bool, error) {
		used, read := mappedBytes{}, 0
		err := v.eachKeptExtent(at, 0, func(e fs.Extent, era fs.SnapshotID) bool {
			if era >= w.newest {
				used.add(e)
			}
			read++
			return read < deletedPage
		})
		if err != nil {
			return false, err
		}
		blobs, err := used.wholeBlobs(v)
		return slices.ContainsFunc(blobs, w.has), err
	}, err
}

// eachKeptExtent calls fn for the extents after an offset, if a name in the trash is what keeps its file.
func (v View) eachKeptExtent(at command.TrashedName, off uint64, fn func(fs.Extent, fs.SnapshotID) bool) error {
	d, err := record.ReadDeleted(v.r, at.Dir, at.Cookie)
	if d == nil {
		return err
	}
	k, err := record.ReadKept(v.r, d.Ino)
	if k == nil || k.Cookie != at.Cookie {
		return err
	}
	from, to := record.After(record.ExtentKey(d.Ino, off)), record.After(record.ExtentKey(d.Ino, math.MaxUint64))
	return record.Scan(v.r, from, to, func(key, value []byte) (bool, error) {
		era, _ := record.SplitEra(value)
		e, err := record.DecodeExtent(key, value)
		return err == nil && fn(e, era), err
	})
}

// mappedBytes counts how many bytes of each blob some extents map.
type mappedBytes map[fs.BlobID]uint64

func (m mappedBytes) add(e fs.Extent) {
	if !e.Inline() {
		m[e.Blob] += e.Len
	}
}

// wholeBlobs returns the blobs that no other extent maps, in the order of their ids.
func (m mappedBytes) wholeBlobs(v View) (blobs []BlobRecord, _ error) {
	for _, id := range slices.SortedFunc(maps.Keys(m), fs.BlobID.Compare) {
		b, found, err := v.BlobRecord(id)
		if err != nil {
			return nil, err
		}
		if found && b.LiveBytes == m[id] {
			blobs = append(blobs, b)
		}
	}
	return blobs, nil
}
