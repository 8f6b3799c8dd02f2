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
