package blob_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestTrimmedRange_IsVerifiedAgainstTheMetadata(t *testing.T) {
	const chunk = blob.ChunkSize
	data := make([]byte, 3*chunk+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	b := blob.New(fs.BlobID{Session: 1, Counter: 1}, data)
	info := b.Info(nil)
	edges := []uint32{0, 1, chunk - 1, chunk, chunk + 1, 100_000, 3 * chunk, 3*chunk + 50, info.Length}
	for i, off := range edges {
		for _, end := range edges[i+1:] {
			from, to := blob.Cover(info.Length, off, end-off)
			// verify trims the range, and calls before and after around that.
			verify := func(before, after func(*blob.Range)) ([]byte, error) {
				r := &blob.Range{Off: from, Data: bytes.Clone(data[from:to]), Sums: b.Sums}
				before(r)
				r.Trim(off, end-off)
				after(r)
				return r.Verify(&info, off, end-off)
			}
			keep := func(*blob.Range) {}
			if got, err := verify(keep, keep); err != nil || !bytes.Equal(got, data[off:end]) {
				t.Fatalf("[%d, %d): %d bytes, %v", off, end, len(got), err)
			}
			for name, damage := range map[string]func(*blob.Range){
				"the first byte": func(r *blob.Range) { r.Data[0] ^= 1 },
				"the last byte":  func(r *blob.Range) { r.Data[len(r.Data)-1] ^= 1 },
			} {
				if _, err := verify(damage, keep); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("[%d, %d), %s is damaged on the node: %v", off, end, name, err)
				}
				if _, err := verify(keep, damage); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("[%d, %d), %s is damaged on the way: %v", off, end, name, err)
				}
			}
			if _, err := verify(keep, func(r *blob.Range) { r.Data = r.Data[1:] }); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("[%d, %d), a byte is missing: %v", off, end, err)
			}
		}
	}
}
