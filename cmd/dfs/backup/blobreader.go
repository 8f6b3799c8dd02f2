package backup

import (
	"context"
	"slices"

	"dfs/fs"
)

// recentMax is how many blobs a blobReader keeps in memory. One blob has the data of many small
// files, which are mostly restored one after the other.
const recentMax = 8

// blobReader reads blobs from a repository, and verifies them.
type blobReader struct {
	r      *Repository
	recent []recentBlob // the last used one is the last
}

type recentBlob struct {
	id   fs.BlobID
	data []byte
}

// read returns the bytes of an extent. blobs contains the extent's blob.
func (r *blobReader) read(ctx context.Context, x *fs.Extent, blobs []fs.BlobInfo) ([]byte, error) {
	if x.Inline() {
		return x.Data, nil
	}
	data, err := r.blob(ctx, x.Blob, blobs)
	if err != nil {
		return nil, err
	}
	return data[x.BlobOff : x.BlobOff+x.Len], nil
}

func (r *blobReader) blob(ctx context.Context, id fs.BlobID, blobs []fs.BlobInfo) ([]byte, error) {
	if i := slices.IndexFunc(r.recent, func(b recentBlob) bool { return b.id == id }); i >= 0 {
		b := r.recent[i]
		r.recent = append(slices.Delete(r.recent, i, i+1), b)
		return b.data, nil
	}
	info := &blobs[slices.IndexFunc(blobs, func(b fs.BlobInfo) bool { return b.ID == id })]
	data, err := r.r.readBlob(ctx, info)
	if err != nil {
		return nil, err
	}
	if len(r.recent) == recentMax {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.recent = append(r.recent, recentBlob{id, data})
	return data, nil
}
