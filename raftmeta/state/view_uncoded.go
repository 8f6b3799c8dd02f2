package state

import (
	"bytes"

	"dfs/raftmeta/state/internal/record"
)

// HasUncodedIndex reports whether command.IndexUncoded has no work left for blobs of a minimum length.
func (v clusterView) HasUncodedIndex(bytesMin int) (bool, error) {
	var index record.UncodedIndex
	_, err := record.Get(v.r, []byte(record.KeyUncodedIndex), &index)
	return index.Complete && index.Takes(bytesMin), err
}

// UncodedBlobs returns at most limit blobs that are due for an erasure code, and reads no others.
// They come after past, which is the last blob of the page before, or the zero value.
//
// A blob whose policy names an age is due when it is old. Any other blob is due if its log entry is
// at most aged. With math.MaxUint64 for aged, blobs of all ages are due. Blobs whose policy names no
// code count only if hasDefaultCode is true.
func (v clusterView) UncodedBlobs(aged uint64, hasDefaultCode bool, past *BlobRecord, limit int) (list []BlobRecord, err error) {
	sources := []record.CodeSource{record.CodeOfPolicy}
	if hasDefaultCode {
		sources = append(sources, record.CodeOfLeader)
	}
	for _, source := range sources {
		from, to := record.UncodedPrefix(source, 0), record.PrefixEnd(record.UncodedPrefix(source, aged))
		if key := record.UncodedKey(past); bytes.Compare(key, from) > 0 {
			from = record.After(key)
		}
		if err != nil || len(list) >= limit || bytes.Compare(from, to) >= 0 {
			continue
		}
		err = record.Scan(v.r, from, to, func(key, _ []byte) (bool, error) {
			id, err := record.UncodedBlobID(key)
			if err != nil {
				return false, err
			}
			b, _, err := v.BlobRecord(id)
			if err == nil && !bytes.Equal(key, record.UncodedKey(&b)) {
				err = record.Corrupt("the index of uncoded blobs has a wrong key for blob %v", id)
			}
			list = append(list, b)
			return len(list) < limit, err
		})
	}
	return list, err
}
