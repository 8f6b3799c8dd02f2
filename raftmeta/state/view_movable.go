package state

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// MappedExtent is an extent, with the file that it belongs to and the blob that has its bytes.
type MappedExtent struct {
	Ino fs.Ino // if only snapshots have the extent, the number of the file in the newest of them
	fs.Extent
	Stored *BlobRecord // shared by extents of one reply; nil for an inline extent

	// The other fields are zero for inline extents, and below feature level 18.
	Since    fs.SnapshotID // the oldest snapshot that has the extent; 0: none
	Anchored bool          // a snapshot would keep the old blob after an fs.Remap
}

// MappedExtents returns at most limit extents, in the order of inodes and offsets, of all files. It
// begins behind the extent of the file ino that ends at past. Files in the trash are left out,
// because fs.Remap does not change them.
func (v View) MappedExtents(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	l := extentList{v: v, limit: limit}
	err := l.addFrom(0, ino, past, fs.InoMax)
	return l.list, err
}

// MovableExtents is MappedExtents with Since and Anchored. After the present files, it goes on with the
// extents that only snapshots have.
func (v View) MovableExtents(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	l, err := v.newMovableList(limit)
	if err != nil {
		return nil, err
	}
	var holders []fs.SnapshotID
	for _, s := range l.anchors.Snapshots() {
		if s.Indexed {
			holders = append(holders, s.ID)
		}
	}
	return l.fill(holders, ino, past, 0, fs.InoMax)
}

// MovableExtentsOfFile is MovableExtents for one file, in the present and in all snapshots.
func (v View) MovableExtentsOfFile(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	l, err := v.newMovableList(limit)
	if err != nil {
		return nil, err
	}
	_, file := ino.Snapshot()
	holders, err := record.ExtentHolders(v.r, file)
	if err != nil {
		return nil, err
	}
	isRemoved := func(s fs.SnapshotID) bool { return l.anchors.FirstAfter(s-1) != s }
	return l.fill(slices.DeleteFunc(holders, isRemoved), ino, past, file, file)
}

// extentList collects a page of extents.
type extentList struct {
	v       View
	limit   int
	anchors record.Anchors
	list    []MappedExtent
	blobs   map[fs.BlobID]*BlobRecord
}

func (v View) newMovableList(limit int) (*extentList, error) {
	l := &extentList{v: v, limit: limit}
	level, err1 := v.Level()
	policies, err2 := v.policies()
	err := cmp.Or(err1, err2)
	if err == nil && level >= record.LevelMovedHistory {
		l.anchors, err = record.ReadAnchors(v.r, &policies)
	}
	return l, err
}

// fill adds the extents of the files from first to last: the present ones, and then those in some
// histories. It begins behind the extent of the file ino that ends at past.
func (l *extentList) fill(holders []fs.SnapshotID, ino fs.Ino, past uint64, first, last fs.Ino) (_ []MappedExtent, err error) {
	slices.SortFunc(holders, func(a, b fs.SnapshotID) int { return cmp.Compare(a.Slot(), b.Slot()) })
	slot, file := ino.Snapshot()
	for _, s := range slices.Insert(holders, 0, 0) {
		switch {
		case err != nil || len(l.list) >= l.limit:
			return l.list, err
		case s.Slot() == slot:
			err = l.addFrom(s, file, past, last)
		case s.Slot() > slot:
			err = l.addFrom(s, first, 0, last)
		}
	}
	return l.list, err
}

// addFrom adds the extents in the history of a snapshot; 0: in the present. It begins behind the
// extent of the file ino that ends at past, and ends with the file last.
func (l *extentList) addFrom(holder fs.SnapshotID, ino fs.Ino, past uint64, last fs.Ino) error {
	var prefix []byte
	if holder != 0 {
		prefix = record.HistoryKey(holder, nil)
	}
	from := slices.Concat(prefix, record.After(record.ExtentKey(ino, past)))
	to := slices.Concat(prefix, record.ExtentKey(last+1, 0))
	checked, inTrash := fs.Ino(0), false
	return record.Scan(l.v.r, from, to, func(key, value []byte) (bool, error) {
		of, e, err := record.DecodeFileExtent(key[len(prefix):], value)
		if err == nil && holder == 0 && of != checked {
			checked = of
			inTrash, err = record.Has(l.v.r, record.KeptKey(of))
		}
		if err != nil || inTrash {
			return true, err
		}
		m := MappedExtent{Ino: of.In(holder), Extent: e}
		if !e.Inline() {
			era, _ := record.SplitEra(value)
			m.Since, m.Anchored = l.anchors.FirstAfter(era), l.anchors.IsAnchored(era, holder)
			m.Stored, err = l.blob(of, e.Blob)
		}
		l.list = append(l.list, m)
		return len(l.list) < l.limit, err
	})
}

func (l *extentList) blob(of fs.Ino, id fs.BlobID) (*BlobRecord, error) {
	if b := l.blobs[id]; b != nil {
		return b, nil
	}
	b, ok, err := l.v.BlobRecord(id)
	if err == nil && !ok {
		err = record.Corrupt("inode %d has an extent in blob %v, which is not in the blob table", of, id)
	}
	if l.blobs == nil {
		l.blobs = map[fs.BlobID]*BlobRecord{}
	}
	l.blobs[id] = &b
	return &b, err
}

// CanRemap reports whether the feature level of the cluster allows fs.Remap.
func (v View) CanRemap() (bool, error) {
	level, err := v.Level()
	return level >= record.LevelPlacement, err
}
