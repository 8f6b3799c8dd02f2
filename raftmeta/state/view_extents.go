package state

import "dfs/fs"

// MappedExtent is an extent, with the file that it belongs to and the blob that has its bytes.
type MappedExtent struct {
	Ino fs.Ino
	fs.Extent
	Stored *BlobRecord // shared by extents of one reply; nil for an inline extent
}

// MappedExtents returns at most limit extents, in the order of inodes and offsets, of all files. It
// begins behind the extent of the file ino that ends at past.
func (v View) MappedExtents(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	var list []MappedExtent
	blobs := map[fs.BlobID]*BlobRecord{}
	err := v.each(keyExtent, extentKey(ino, past), func(key, value []byte) (bool, error) {
		of, err := keyNumber(key, 1)
		if err != nil {
			return false, err
		}
		e, err := decodeExtent(key, value)
		if err != nil {
			return false, err
		}
		m := MappedExtent{Ino: fs.Ino(of), Extent: e}
		if !e.Inline() {
			if m.Stored = blobs[e.Blob]; m.Stored == nil {
				b, ok, err := v.BlobRecord(e.Blob)
				if err == nil && !ok {
					err = corrupt("inode %d has an extent in blob %v, which is not in the blob table", of, e.Blob)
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

// CanRemap reports whether the feature level of the cluster allows fs.Remap.
func (v View) CanRemap() (bool, error) {
	level, err := v.Level()
	return level >= levelPlacement, err
}
