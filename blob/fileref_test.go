package blob_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestCutRange_HidesItsNeighboursAndIsVerified(t *testing.T) {
	b := blob.New(fs.BlobID{Session: 1, Counter: 1}, []byte("secret, mine, secret"))
	info, ctx := b.Info(nil), blob.WithFileRef(t.Context(), blob.FileRef{Ino: 7})
	cut := func() *blob.Range { return (&blob.Range{Data: b.Data, Sums: b.Sums}).Cut(8, 4) }
	if r := cut(); !slices.Equal(r.Sums, blob.SumsOf([]byte("mine"))) {
		t.Errorf("the checksums %v depend on other bytes", r.Sums)
	}
	if got, err := cut().VerifyFor(ctx, &info, 8, 4); err != nil || !bytes.Equal(got, []byte("mine")) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := cut().VerifyFor(t.Context(), &info, 8, 4); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("a reader that can check whole chunks accepts a cut: %v", err)
	}
	for name, spoil := range map[string]func(*blob.Range){
		"a flipped bit":  func(r *blob.Range) { r.Data[3] ^= 1 },
		"another offset": func(r *blob.Range) { r.Off++ },
		"too many bytes": func(r *blob.Range) { r.Data, r.Sums = b.Data[8:], blob.SumsOf(b.Data[8:]) },
		"too few bytes":  func(r *blob.Range) { r.Data, r.Sums = r.Data[:3], blob.SumsOf(r.Data[:3]) },
	} {
		r := cut()
		spoil(r)
		if _, err := r.VerifyFor(ctx, &info, 8, 4); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("a cut with %s: %v", name, err)
		}
	}
}

// A node reuses the buffer of the whole range.
func TestCutRange_HasItsOwnCopyOfTheBytes(t *testing.T) {
	b := blob.New(fs.BlobID{Session: 1, Counter: 1}, randomBytes(3*blob.ChunkSize, 6))
	const off, n = 2*blob.ChunkSize + 8, 4
	whole := rangeOf(b, blob.ChunkSize, 2*blob.ChunkSize)
	cut := whole.Cut(off, n)
	clear(whole.Data)
	if got, err := cut.VerifyCut(b.ID, off, n); err != nil || !bytes.Equal(got, b.Data[off:off+n]) {
		t.Errorf("got %x, %v", got, err)
	}
}
