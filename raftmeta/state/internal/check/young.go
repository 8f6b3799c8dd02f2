package check

import (
	"bytes"

	"dfs/raftmeta/state/internal/record"
)

// checkYoung checks that exactly the young blobs are listed, each under its own key.
func (a *audit) checkYoung() error {
	listed := uint64(0)
	err := a.scanAll(record.KeyYoung, func(key, _ []byte) error {
		var b record.BlobRecord
		id, err := record.YoungBlobID(key)
		if err == nil {
			_, err = record.Get(a.r, record.BlobKey(record.KeyBlob, id), &b)
		}
		if listed++; !bytes.Equal(key, b.YoungKey()) {
			a.fault("key %x lists a blob as young: %+v", key, b)
		}
		return err
	})
	if listed != a.young {
		a.fault("%d blobs are young, but %d are listed", a.young, listed)
	}
	return err
}
