package blobrpc_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/fs"
)

// fixedList is a store that returns the same entries for each request.
type fixedList struct {
	blob.Store
	entries []blob.Entry
}

func (s fixedList) List(context.Context, fs.BlobID, int) ([]blob.Entry, error) { return s.entries, nil }
func (s fixedList) Staged(context.Context) ([]blob.Entry, error)               { return slices.Clone(s.entries), nil }

func TestStaged_ReturnsAllPagesAndSaysWhichCopiesAreDamaged(t *testing.T) {
	var want []blob.Entry
	for i := range uint64(blob.ListMax + 1) {
		want = append(want, blob.Entry{ID: blobtest.ID(1, i+1), Staged: true, Tx: blobtest.Tx(1, 1)})
	}
	server := blobrpc.NewServer(fixedList{entries: slices.Clone(want)}, blobrpc.ServerConfig{Node: node,
		IsDamaged: func(id fs.BlobID) bool { return id.Counter == 1 }})
	want[0].Damaged = true
	if got, err := blobrpc.NewClient(serve(t, server), node).Staged(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %d of %d entries, or others: %v", len(got), len(want), err)
	}
}

func TestList_RefusesEntriesOutOfOrderOrBeyondTheLimit(t *testing.T) {
	for _, counters := range [][]uint64{{1}, {3, 2}, {2, 3, 4}} {
		var store fixedList
		for _, n := range counters {
			store.entries = append(store.entries, blob.Entry{ID: blobtest.ID(1, n)})
		}
		if _, err := remote(t, store).List(t.Context(), blobtest.ID(1, 1), 2); !errors.Is(err, fs.ErrInternal) {
			t.Errorf("%v: %v", counters, err)
		}
	}
}

// countingStore reports a fixed usage, and counts the blobs that it is to commit.
type countingStore struct {
	blob.Store
	usage     blob.Usage
	committed atomic.Int64
}

func (s *countingStore) Usage(context.Context) (blob.Usage, error) { return s.usage, nil }

func (s *countingStore) Commit(_ context.Context, ids []fs.BlobID) error {
	s.committed.Add(int64(len(ids)))
	return nil
}

func TestUsageAndLongListsOfIDs_ArriveWhole(t *testing.T) {
	store := &countingStore{usage: blob.Usage{TotalBytes: 1, FreeBytes: 2, UsedBytes: 3, Content: 4, Blobs: 5, Staged: 6,
		ReadOnly: true}}
	c := remote(t, store)
	if got, err := c.Usage(t.Context()); err != nil || got != store.usage {
		t.Errorf("got %+v, %v", got, err)
	}
	ids := slices.Repeat([]fs.BlobID{blobtest.ID(1, 1)}, blobrpc.IDsMax+1)
	if err := c.Commit(t.Context(), ids); err != nil || store.committed.Load() != int64(len(ids)) {
		t.Errorf("%d of %d blobs are committed: %v", store.committed.Load(), len(ids), err)
	}
}
