package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// NamedFiles filters the records of a state down to what a restore reads: it leaves out the
// snapshots, the trash and the data of orphans, and subtracts their extents from the live bytes of blobs. The
// result cannot be the state of a node. All records must go through Count in the order of their
// keys, and then through Filter. The memory grows with the number of blobs that the dropped extents
// map.
type NamedFiles struct {
	orphans  map[uint64]bool
	dropped  map[fs.BlobID]uint64 // bytes
	counters record.Counters
}

// NewNamedFiles returns a NamedFiles that has counted nothing.
func NewNamedFiles() *NamedFiles {
	return &NamedFiles{orphans: map[uint64]bool{}, dropped: map[fs.BlobID]uint64{}}
}

// Count looks at the next record.
func (f *NamedFiles) Count(key, value []byte) error {
	switch {
	case len(key) == 0:
		return record.Corrupt("a key is empty")
	case string(key) == record.KeyCounters:
		return record.Decode(value, &f.counters)
	case key[0] == record.KeyOrphan:
		ino, err := record.KeyNumber(key, 1)
		f.orphans[ino] = true
		return err
	case len(key) > 1 && key[0] == record.KeyTrash && key[1] == record.TrashInode:
		ino, err := record.KeyNumber(key, 2)
		f.orphans[ino] = true
		return err
	case key[0] == record.KeyHistory && len(key) > 9 && key[9] == record.KeyExtent:
		key = key[9:]
	case !f.isOfOrphan(key):
		return nil
	}
	e, err := record.DecodeExtent(key, value)
	if err == nil && !e.Inline() {
		f.dropped[e.Blob] += e.Len
	}
	return err
}

// Level returns the feature level of the records that were counted.
func (f *NamedFiles) Level() uint64 { return f.counters.Level }

func (f *NamedFiles) isOfOrphan(key []byte) bool {
	if key[0] != record.KeyExtent {
		return false
	}
	ino, err := record.KeyNumber(key, 1)
	return err == nil && f.orphans[ino]
}

// Filter returns the value to keep for a key, or nil.
func (f *NamedFiles) Filter(key, value []byte) ([]byte, error) {
	if key[0] == record.KeyHistory || key[0] == record.KeySnapshot || key[0] == record.KeyTrash || key[0] == record.KeyYoung ||
		key[0] == record.KeyUncoded || string(key) == record.KeyUncodedIndex || f.isOfOrphan(key) {
		return nil, nil
	}
	if key[0] != record.KeyBlob {
		return value, nil
	}
	b, err := DecodeBlob(value)
	dropped := f.dropped[b.ID]
	if err != nil || dropped == 0 {
		return value, err
	}
	if b.LiveBytes < dropped {
		return nil, record.Corrupt("blob %v has fewer live bytes than its extents map", b.ID)
	}
	b.LiveBytes -= dropped
	return record.Encode(&b), nil
}
