package record

import (
	"bytes"

	"dfs/fs"
)

// ForMount returns a record in a form that the mounts of all versions can decode. So it has no tagged
// field, and none of the frozen ones that came after the oldest mounts. It clears those in r.
func ForMount(r Value) []byte {
	// partial: mounts know all frozen fields of the other records
	switch r := r.(type) {
	case *Inode:
		r.NameCookie, r.Tail, r.ChangedAfter, r.Promised = 0, Tail{}, 0, 0
		r.Upload, r.Replaces, r.Loan, r.LentTo = Upload{}, false, Loan{}, 0
	case *ParentCount:
		r.Cookies = nil
	case *BlobRecord:
		r.Stripe = fs.BlobID{}
	}
	return EncodeFrozen(r)
}

// StoredForMount is ForMount for a stored value of type T. It returns a copy.
func StoredForMount[T any, P Pointer[T]](value []byte) ([]byte, error) {
	if _, plain := SplitEra(value); len(plain) > 0 && plain[0] == recordVersion {
		return bytes.Clone(plain), nil
	}
	r := P(new(T))
	if err := Decode(value, r); err != nil {
		return nil, err
	}
	return ForMount(r), nil
}
