package task

import (
	"context"
	"fmt"
	"slices"

	"dfs/blob"
	"dfs/blob/stripe"
	"dfs/fs"
)

// assemble puts a blob together from sources that are damaged in different chunks.
func (s *search) assemble(ctx context.Context, info *fs.BlobInfo) (*blob.Blob, error) {
	get := s.readChunks
	if s.parityIndex(info.ID) >= 0 {
		get = s.encodeParity
	}
	data, err := get(ctx, info)
	if err != nil {
		return nil, err
	}
	b := blob.New(info.ID, data)
	if len(data) != int(info.Length) || b.Sums.Root() != info.Sum {
		return nil, fmt.Errorf("the chunks of blob %s do not match its checksum: %w", info.ID, fs.ErrCorrupt)
	}
	return b, nil
}

func (s *search) readChunks(ctx context.Context, info *fs.BlobInfo) ([]byte, error) {
	data := make([]byte, 0, info.Length)
	for off := uint32(0); off < info.Length; off += blob.ChunkSize {
		r, err := s.readRange(ctx, info, s.stripe != nil, off, min(blob.ChunkSize, info.Length-off))
		if err != nil {
			return nil, err
		}
		data = append(data, r.Data...)
	}
	return data, nil
}

// parityIndex returns the index of a blob among the parity blobs of the stripe, or -1.
func (s *search) parityIndex(id fs.BlobID) int {
	if s.stripe == nil {
		return -1
	}
	return slices.IndexFunc(s.stripe.Blobs[s.stripe.Data:], func(b fs.BlobInfo) bool { return b.ID == id })
}

// encodeParity computes a parity blob anew. It cannot be reconstructed chunk by chunk, because the
// metadata lacks the checksums of its chunks.
func (s *search) encodeParity(ctx context.Context, info *fs.BlobInfo) (_ []byte, err error) {
	data := make([][]byte, s.stripe.Data)
	for i := range data {
		if data[i], err = s.readChunks(ctx, &s.stripe.Blobs[i]); err != nil {
			return nil, err
		}
	}
	parity, err := stripe.Code{Data: len(data), Parity: len(s.stripe.Blobs) - len(data)}.Encode(data)
	if err != nil {
		return nil, err
	}
	return parity[s.parityIndex(info.ID)], nil
}
