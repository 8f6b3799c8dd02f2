package state

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// FilesUsing returns the paths of files that need one of the given blobs, at most limit. It reads
// all extents, so it is only for operators.
func (v View) FilesUsing(blobs []fs.BlobID, limit int) ([]string, error) {
	wanted := make(map[fs.BlobID]bool, len(blobs))
	for _, id := range blobs {
		wanted[id] = true
	}
	var found []fs.Ino
	err := record.Each(v.r, record.KeyExtent, nil, func(key, value []byte) (bool, error) {
		e, err := record.DecodeExtent(key, value)
		if err != nil || !wanted[e.Blob] {
			return true, err
		}
		ino, err := record.KeyNumber(key, 1)
		if len(found) == 0 || found[len(found)-1] != fs.Ino(ino) {
			found = append(found, fs.Ino(ino))
		}
		return len(found) < limit, err
	})
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, ino := range found {
		path, err := v.Path(ino)
		if errors.Is(err, fs.ErrNotExist) {
			path, err = v.describeDeleted(ino)
		}
		if err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// MappedExtent is an extent, with the file that it belongs to and the blob that has its bytes.
type MappedExtent struct {
	Ino fs.Ino
	fs.Extent
	Stored *BlobRecord // shared by extents of one reply; nil for an inline extent
}

// MappedExtents returns at most limit extents, in the order of inodes and offsets, of all files. It
// begins behind the extent of the file ino that ends at past. Files in the trash are left out,
// because fs.Remap does not change them.
func (v View) MappedExtents(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	var list []MappedExtent
	blobs := map[fs.BlobID]*BlobRecord{}
	last, kept := uint64(0), false
	err := record.Each(v.r, record.KeyExtent, record.ExtentKey(ino, past), func(key, value []byte) (bool, error) {
		of, err := record.KeyNumber(key, 1)
		if err == nil && of != last {
			last = of
			kept, err = record.Has(v.r, record.KeptKey(fs.Ino(of)))
		}
		if err != nil || kept {
			return true, err
		}
		e, err := record.DecodeExtent(key, value)
		if err != nil {
			return false, err
		}
		m := MappedExtent{Ino: fs.Ino(of), Extent: e}
		if !e.Inline() {
			if m.Stored = blobs[e.Blob]; m.Stored == nil {
				b, ok, err := v.BlobRecord(e.Blob)
				if err == nil && !ok {
					err = record.Corrupt("inode %d has an extent in blob %v, which is not in the blob table", of, e.Blob)
				}
				if err != nil {
					return false, err
				}
				m.Stored = &b
				blobs[e.Blob] = m.Stored
			}
		}
		list = append(list, m)
		return len(list) < limit, nil
	})
	return list, err
}

// writtenScanner is a Reader that knows which log entry has written each key.
type writtenScanner interface {
	ScanWrittenAfter(index uint64, from, to []byte, fn func(key, value []byte) bool) error
}

// ExtentsWrittenAfter is like MappedExtents, but does not set Stored. If the store can, it leaves out the extents
// that the log entries up to index have written, without reading them.
func (v View) ExtentsWrittenAfter(index uint64, ino fs.Ino, past uint64, limit int) (list []MappedExtent, err error) {
	add := func(key, value []byte) (bool, error) {
		e, err := record.DecodeExtent(key, value)
		if err != nil {
			return false, err
		}
		of, _ := record.KeyNumber(key, 1) // DecodeExtent has checked the key
		if kept, err := record.Has(v.r, record.KeptKey(fs.Ino(of))); err != nil || kept {
			return true, err
		}
		list = append(list, MappedExtent{Ino: fs.Ino(of), Extent: e})
		return len(list) < limit, nil
	}
	r := v.r
	if store, ok := r.(writtenScanner); ok {
		r = writtenAfter{r, store, index}
	}
	err = record.Each(r, record.KeyExtent, record.ExtentKey(ino, past), add)
	return list, err
}

// writtenAfter is a Reader whose scans find only the keys that were written after a log entry.
type writtenAfter struct {
	Reader
	store writtenScanner
	index uint64
}

func (w writtenAfter) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return w.store.ScanWrittenAfter(w.index, from, to, fn)
}

// CanRemap reports whether the feature level of the cluster allows fs.Remap.
func (v View) CanRemap() (bool, error) {
	level, err := v.Level()
	return level >= record.LevelPlacement, err
}
