package blob

import (
	"context"

	"dfs/fs"
)

// Verifier is a remote Store that can check a copy without sending its bytes.
type Verifier interface {
	Verify(ctx context.Context, info *fs.BlobInfo) (Backoff, error)
}

// Verify reads a store's own copy of a blob whole, as background work, and checks it against info. Its
// errors are those of Store.Get.
func Verify(ctx context.Context, store Store, info *fs.BlobInfo) (Backoff, error) {
	if v, ok := store.(Verifier); ok {
		return v.Verify(ctx, info)
	}
	r, err := store.Get(InBackground(WithOwnCopy(ctx)), info, 0, info.Length)
	if err != nil {
		return Backoff{}, err
	}
	_, err = r.Verify(info, 0, info.Length)
	return r.Backoff, err
}
