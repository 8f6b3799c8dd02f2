package blobrpc

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/buffers"
)

// arrival is a blob that a node is receiving or syncing. One goroutine, its owner, adds the bytes.
// Others copy them for the next nodes of the chain. The owner never waits for those.
type arrival struct {
	id     fs.BlobID
	sums   blob.Sums
	length int

	mu      sync.Mutex
	data    []byte // the chunks that have been checked; only the owner changes it
	ended   bool   // the blob is in the store, or will not get there
	changed broadcast.Change
}

// complete reports whether all bytes have arrived. Only the owner may call it.
func (a *arrival) complete() bool { return len(a.data) == a.length }

// add checks the next chunks and appends them.
func (a *arrival) add(piece []byte) error {
	from, to := len(a.data), len(a.data)+len(piece)
	if to == from || to > a.length || to < a.length && to%blob.ChunkSize != 0 {
		return fmt.Errorf("%d bytes at offset %d are not whole chunks of a blob of %d bytes: %w",
			len(piece), from, a.length, fs.ErrInvalid)
	}
	if !slices.Equal(blob.SumsOf(piece), a.sums[from/blob.ChunkSize:blob.Chunks(uint32(to))]) {
		return fmt.Errorf("%d bytes at offset %d do not match their checksums: %w", len(piece), from, fs.ErrCorrupt)
	}
	grown := append(a.data, piece...) // within the capacity, so readers see no change
	a.mu.Lock()
	defer a.mu.Unlock()
	a.data = grown
	a.changed.Announce()
	return nil
}

// chunkAt waits for the chunk at off, and returns a copy of it from buffers.Shared. It returns nil
// if the arrival has ended.
func (a *arrival) chunkAt(ctx context.Context, off int) ([]byte, error) {
	for {
		chunk, changed := a.copyOrWait(off)
		if changed == nil {
			return chunk, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (a *arrival) copyOrWait(off int) (chunk []byte, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.ended:
		return nil, nil
	case off >= len(a.data):
		return nil, a.changed.Next()
	}
	chunk = *buffers.Shared.Get(min(blob.ChunkSize, len(a.data)-off))
	copy(chunk, a.data[off:])
	return chunk, nil
}

// arrivals has the latest arrival of each blob. The zero value is ready to use.
type arrivals struct {
	mu   sync.Mutex
	byID map[fs.BlobID]*arrival
}

// begin adds an arrival. The caller owns it, and must call end.
func (t *arrivals) begin(id fs.BlobID, sums blob.Sums, length int) *arrival {
	a := &arrival{id: id, sums: sums, length: length, data: (*buffers.Shared.Get(length))[:0]}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byID == nil {
		t.byID = map[fs.BlobID]*arrival{}
	}
	t.byID[id] = a
	return a
}

// end removes an arrival. Afterwards nobody reads its data.
func (t *arrivals) end(a *arrival) {
	t.mu.Lock()
	if t.byID[a.id] == a {
		delete(t.byID, a.id)
	}
	t.mu.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.data, a.ended = nil, true
	a.changed.Announce()
}

// find returns the arrival of a blob, or nil.
func (t *arrivals) find(id fs.BlobID) *arrival {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id]
}
