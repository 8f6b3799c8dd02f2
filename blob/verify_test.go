package blob_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

// computingStore has its own copy of a blob, and can compute a sound one from other blobs.
type computingStore struct {
	blob.Store
	own, sound *blob.Blob
}

func (s computingStore) Get(ctx context.Context, _ *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	switch {
	case !blob.WantsOwnCopy(ctx):
		return rangeOf(s.sound, off, n), nil
	case s.own == nil:
		return nil, fs.ErrNotExist
	}
	return rangeOf(s.own, off, n), nil
}

func TestVerify_ChecksAllOfTheStoresOwnCopy(t *testing.T) {
	sound := blob.New(fs.BlobID{Session: 1, Counter: 1}, randomBytes(blob.ChunkSize+1, 7))
	damaged, info := blob.New(sound.ID, randomBytes(blob.ChunkSize+1, 7)), sound.Info(nil)
	damaged.Data[blob.ChunkSize] ^= 1
	for own, want := range map[*blob.Blob]error{sound: nil, damaged: fs.ErrCorrupt, nil: fs.ErrNotExist} {
		if _, err := blob.Verify(t.Context(), computingStore{own: own, sound: sound}, &info); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
