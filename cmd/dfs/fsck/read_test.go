package fsck

import (
	"context"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

// telling is a node that lists all its copies as damaged.
type telling struct{ Lister }

func (l telling) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	list, err := l.Lister.List(ctx, after, limit)
	for i := range list {
		list[i].Damaged = true
	}
	return list, err
}

func TestUnhealedCopy_IsKeptAndLostOnlyIfTheOthersCannotBeRead(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.nodes[0].Blobs = telling{w.nodes[0].Blobs}
	w.stores[0].Damage(id(1), 0)
	for _, s := range w.stores { // the other nodes have not noticed
		s.Damage(id(2), 0)
	}
	r := must.Get(Repair(t.Context(), w.config()))
	if r.Lost != 1 || r.GivenUp != 0 || r.Nodes[0].Damaged != 2 || !slices.Equal(w.unread, []fs.BlobID{id(2)}) {
		t.Errorf("found %+v; unreadable: %v", r, w.unread)
	}
}

// computingFirstChunk is a node that can compute only the first chunk of a blob.
type computingFirstChunk struct{ computing }

func (c computingFirstChunk) Get(_ context.Context, _ *fs.BlobInfo, off, _ uint32) (*blob.Range, error) {
	if off > 0 {
		return nil, fs.ErrUnavailable
	}
	return &blob.Range{Data: c.b.Data[:blob.ChunkSize], Sums: c.b.Sums}, nil
}

func TestMissingBlobOfADamagedStripe_IsReadWhole(t *testing.T) {
	w := newWorld(t, 2, 0)
	b := blob.New(id(1), make([]byte, 2*blob.ChunkSize))
	w.blobs = []fs.BlobOrigin{{BlobInfo: b.Info([]fs.NodeID{"a"}), Wanted: 1, LiveBytes: 2, Stripe: id(2)}}
	w.add(2, 1)
	w.blobs[1].Wanted, w.blobs[1].Stripe, w.blobs[1].LiveBytes = 1, id(2), 0 // the parity blob
	w.nodes[0].Blobs, w.nodes[1].Blobs = computingFirstChunk{computing{w.nodes[0].Blobs, b}}, telling{w.nodes[1].Blobs}
	if r := w.check(); r.Lost != 1 || !slices.Equal(w.unread, []fs.BlobID{id(1)}) {
		t.Errorf("found %+v; unreadable: %v", r, w.unread)
	}
}
