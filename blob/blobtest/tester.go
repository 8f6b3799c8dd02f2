package blobtest

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

// tester is a store under test. Its must… methods call the store and fail the test if the call
// fails; its check… methods fail the test if the store is not in the expected state.
type tester struct {
	t *testing.T
	blob.Store
}

// Bytes returns n pseudo-random bytes, which depend on seed alone and do not compress.
func Bytes(n int, seed uint64) []byte {
	var key [32]byte
	for i := range 8 {
		key[i] = byte(seed >> (8 * i))
	}
	b := make([]byte, n)
	block, _ := aes.NewCipher(key[:])                                    // the key has a valid length
	cipher.NewCTR(block, make([]byte, aes.BlockSize)).XORKeyStream(b, b) // several times as fast as math/rand
	return b
}

// ID returns a blob id.
func ID(session, counter uint64) fs.BlobID {
	return fs.BlobID{Session: fs.SessionID(session), Counter: counter}
}

// Tx returns a transaction with the epoch 100 + session.
func Tx(session, seq uint64) blob.Tx {
	return blob.Tx{ID: fs.TxID{Session: fs.SessionID(session), Seq: seq}, Epoch: fs.Epoch(100 + session)}
}

// newBlob returns a blob of n bytes, which depend on its id.
func newBlob(id fs.BlobID, n int) *blob.Blob {
	return blob.New(id, Bytes(n, uint64(id.Session)<<32|id.Counter))
}

func (s tester) mustStage(tx blob.Tx, blobs ...*blob.Blob) {
	s.t.Helper()
	for _, b := range blobs {
		voters, err := s.Stage(s.t.Context(), tx, b)
		if err != nil {
			s.t.Fatalf("stage blob %s: %v", b.ID, err)
		}
		if len(voters) == 0 || voters[0] == "" {
			s.t.Fatalf("stage blob %s: voters %q", b.ID, voters)
		}
	}
}

func (s tester) mustCommit(ids ...fs.BlobID) {
	s.t.Helper()
	if err := s.Commit(s.t.Context(), ids); err != nil {
		s.t.Fatalf("commit %v: %v", ids, err)
	}
}

func (s tester) mustDrop(tx blob.Tx, ids ...fs.BlobID) {
	s.t.Helper()
	var staged []blob.Staged
	for _, id := range ids {
		staged = append(staged, blob.Staged{ID: id, Tx: tx.ID})
	}
	if err := s.Drop(s.t.Context(), staged); err != nil {
		s.t.Fatalf("drop %v: %v", ids, err)
	}
}

func (s tester) mustDelete(ids ...fs.BlobID) {
	s.t.Helper()
	if err := s.Delete(s.t.Context(), ids); err != nil {
		s.t.Fatalf("delete %v: %v", ids, err)
	}
}

func (s tester) checkBlob(b *blob.Blob) {
	s.t.Helper()
	s.checkRange(b, 0, uint32(len(b.Data)))
}

func (s tester) checkRange(b *blob.Blob, off, n uint32) {
	s.t.Helper()
	info := b.Info(nil)
	r, err := s.Get(s.t.Context(), &info, off, n)
	if err != nil {
		s.t.Fatalf("get %d+%d of blob %s: %v", off, n, b.ID, err)
	}
	data, err := r.Verify(&info, off, n)
	if err != nil {
		s.t.Fatalf("verify: %v", err)
	}
	if !bytes.Equal(data, b.Data[off:off+n]) {
		s.t.Fatalf("get %d+%d of blob %s: the bytes differ from those that were staged", off, n, b.ID)
	}
}

func (s tester) checkAbsent(b *blob.Blob) {
	s.t.Helper()
	s.checkGetFails(b, fs.ErrNotExist)
}

func (s tester) checkGetFails(b *blob.Blob, want error) {
	s.t.Helper()
	info := b.Info(nil)
	if _, err := s.Get(s.t.Context(), &info, 0, info.Length); !errors.Is(err, want) {
		s.t.Fatalf("get blob %s: %v, want %v", b.ID, err, want)
	}
}

// mustList returns all entries of the store, read in pages of the given size.
func (s tester) mustList(page int) []blob.Entry {
	s.t.Helper()
	var all []blob.Entry
	for after := (fs.BlobID{}); ; {
		part, err := s.List(s.t.Context(), after, page)
		if err != nil {
			s.t.Fatalf("list after %s: %v", after, err)
		}
		if len(part) > page {
			s.t.Fatalf("list: %d entries, at most %d asked for", len(part), page)
		}
		all = append(all, part...)
		if len(part) < page {
			return all
		}
		after = part[len(part)-1].ID
	}
}

func (s tester) checkList(want ...blob.Entry) {
	s.t.Helper()
	if got := s.mustList(blob.ListMax); !slices.Equal(got, want) {
		s.t.Fatalf("listed\n%+v\nwant\n%+v", got, want)
	}
}

func (s tester) checkCounts(blobs, staged uint64) {
	s.t.Helper()
	u, err := s.Usage(s.t.Context())
	if err != nil {
		s.t.Fatalf("usage: %v", err)
	}
	if u.Blobs != blobs || u.Staged != staged {
		s.t.Fatalf("usage counts %d blobs, %d staged; want %d and %d", u.Blobs, u.Staged, blobs, staged)
	}
}

// entry returns what List should return for b, staged under tx, or live if tx is nil.
func entry(b *blob.Blob, tx *blob.Tx) blob.Entry {
	e := blob.Entry{ID: b.ID, Length: uint32(len(b.Data)), Sum: b.Sums.Root()}
	if tx != nil {
		e.Staged, e.Tx = true, *tx
	}
	return e
}

func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
