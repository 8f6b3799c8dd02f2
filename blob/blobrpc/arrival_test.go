package blobrpc

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

func TestArrival_PassesOnCopiesOfCheckedChunksUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table arrivals
		b := blob.New(blobtest.ID(1, 1), blobtest.Bytes(3*blob.ChunkSize, 1))
		a, forwarded := table.begin(b.ID, b.Sums, len(b.Data)), make(chan []byte, 3)
		go func() {
			for i := range 3 {
				chunk, _ := a.chunkAt(t.Context(), i*blob.ChunkSize) // an error only ends a failed test
				forwarded <- chunk
			}
		}()
		expect := func(want []byte) {
			t.Helper()
			synctest.Wait()
			if len(forwarded) != 1 {
				t.Fatalf("%d chunks are forwarded", len(forwarded))
			}
			chunk := <-forwarded
			if !bytes.Equal(chunk, want) {
				t.Error("other bytes are forwarded")
			}
			clear(chunk) // the receiver owns it
		}
		if err := a.add(make([]byte, blob.ChunkSize)); !errors.Is(err, fs.ErrCorrupt) {
			t.Fatalf("add a damaged chunk: %v", err)
		}
		synctest.Wait()
		for i := range 2 {
			chunk := b.Data[i*blob.ChunkSize:][:blob.ChunkSize]
			must.Succeed(t, a.add(chunk))
			expect(chunk)
		}
		if !bytes.Equal(a.data, b.Data[:2*blob.ChunkSize]) {
			t.Error("the receiver has changed the blob")
		}
		retried := table.begin(b.ID, b.Sums, len(b.Data))
		table.end(a)
		expect(nil)
		if table.find(b.ID) != retried {
			t.Error("the end of an arrival has removed a later one")
		}
	})
}
