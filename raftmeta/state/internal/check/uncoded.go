package check

import (
	"bytes"

	"dfs/raftmeta/state/internal/record"
)

// needsUncodedKey reports whether the index of uncoded blobs must have a blob by now.
func (a *audit) needsUncodedKey(b *record.BlobRecord) bool {
	index := &a.uncodedIndex
	return index.Takes(int(b.Length)) && (index.Complete || !index.Past.Less(b.ID)) && record.UncodedKey(b) != nil
}

// checkUncoded checks that the index of uncoded blobs has no wrong key, and lacks none.
func (a *audit) checkUncoded() error {
	listed := uint64(0)
	err := a.scanAll(record.KeyUncoded, func(key, value []byte) error {
		var b record.BlobRecord
		id, err := record.UncodedBlobID(key)
		if err == nil {
			_, err = record.Get(a.r, record.BlobKey(record.KeyBlob, id), &b)
		}
		if err != nil {
			return err
		}
		if !a.uncodedIndex.Takes(int(b.Length)) || !bytes.Equal(key, record.UncodedKey(&b)) {
			a.fault("key %x lists a blob as uncoded: %+v", key, b)
		} else if a.needsUncodedKey(&b) {
			listed++
		}
		return record.Decode(value, &record.Empty{})
	})
	if listed != a.uncoded {
		a.fault("%d blobs are uncoded, but %d are listed", a.uncoded, listed)
	}
	return err
}
