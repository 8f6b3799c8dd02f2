package state

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// SnapshotFiles returns the records for a backup of a snapshot: like NamedFiles, but with the tree as it was
// then. Only Scan works, and it ignores its bounds. The memory grows with the number of blobs.
func (v View) SnapshotFiles(name string) (Reader, error) {
	then, err := v.InSnapshot(name)
	if err != nil {
		return nil, err
	}
	f := &snapshotFiles{then: then.r, live: map[fs.BlobID]uint64{}}
	return f, record.Each(f.then, record.KeyExtent, nil, func(key, value []byte) (bool, error) {
		if named, err := f.isNamed(key); !named {
			return true, err
		}
		e, err := record.DecodeExtent(key, value)
		f.live[e.Blob] += e.Len
		return true, err
	})
}

type snapshotFiles struct {
	then Reader
	live map[fs.BlobID]uint64 // bytes
}

// isNamed reports whether the inode of a key had a name.
func (f *snapshotFiles) isNamed(key []byte) (bool, error) {
	ino, err := record.KeyNumber(key, 1)
	if err != nil {
		return false, err
	}
	i, err := record.ReadInode(f.then, fs.Ino(ino))
	return i != nil && i.Nlink > 0, err
}

func (*snapshotFiles) Get([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

func (f *snapshotFiles) Scan(_, _ []byte, fn func(key, value []byte) bool) (err error) {
	for kind, more := record.KeysFrom[0], true; kind < record.KeysTo[0] && more && err == nil; kind++ {
		err = record.Each(f.then, kind, nil, func(key, value []byte) (bool, error) {
			value, err := f.filter(key, value)
			more = err == nil && (value == nil || fn(key, value))
			return more, err
		})
	}
	return err
}

// filter returns the value to keep for a key, or nil.
func (f *snapshotFiles) filter(key, value []byte) ([]byte, error) {
	switch key[0] {
	case record.KeyHistory, record.KeySnapshot, record.KeyTrash, record.KeyOrphan, record.KeyYoung, record.KeyUncoded:
		return nil, nil
	case record.KeyExtent, record.KeyTree:
		if named, err := f.isNamed(key); !named {
			return nil, err
		}
	case record.KeyBlob:
		b, err := DecodeBlob(value)
		b.LiveBytes = f.live[b.ID]
		return record.Encode(&b), err
	}
	return value, nil
}
