package blobtest

import (
	"errors"
	"sync/atomic"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func (s *suite) runOptions(t *testing.T) {
	if s.fenced != nil {
		t.Run("Stage_OfAFencedEpochIsRefused", s.testFence)
	}
	if s.capacity != nil {
		t.Run("FullStore_RefusesNewBlobsButReadsAndDeletes", s.testFull)
	}
	if s.damaged != nil {
		t.Run("Damage_IsCorruptAndNeverReturnedAsData", s.testDamage)
		t.Run("Damage_IsRepairedByStagingAgain", s.testRepair)
		t.Run("Damage_OfAStagedBlobIsRepairedByStagingAgain", s.testRepairOfStaged)
	}
	if s.reopened != nil {
		t.Run("Reopened_HasAllBlobsThatWereStaged", s.testReopen)
	}
}

func (s *suite) testFence(t *testing.T) {
	var over atomic.Uint64
	sub := tester{t, s.fenced(t, func(e fs.Epoch, _ fs.SessionID) bool { return uint64(e) == over.Load() })}
	first, tx := newBlob(ID(1, 1), 10), Tx(1, 1)
	sub.mustStage(tx, first)
	over.Store(uint64(tx.Epoch))
	if _, err := sub.Stage(t.Context(), tx, newBlob(ID(1, 2), 10)); !errors.Is(err, fs.ErrFenced) {
		t.Fatalf("stage under a fenced epoch: %v, want %v", err, fs.ErrFenced)
	}
	sub.mustStage(Tx(2, 1), newBlob(ID(2, 1), 10))
	sub.checkBlob(first)
	sub.checkCounts(2, 2)
}

func (s *suite) testFull(t *testing.T) {
	const capacity = 64 << 20
	sub := tester{t, s.capacity(t, capacity)}
	var kept []*blob.Blob
	for i := uint64(1); ; i++ {
		b := newBlob(ID(1, i), 1<<20)
		_, err := sub.Stage(t.Context(), Tx(1, 1), b)
		if errors.Is(err, fs.ErrNoSpace) {
			break
		}
		if err != nil {
			t.Fatalf("stage blob %s: %v", b.ID, err)
		}
		if kept = append(kept, b); len(kept) > capacity>>20 {
			t.Fatalf("a store of %d MiB took %d blobs of 1 MiB", capacity>>20, len(kept))
		}
	}
	if len(kept) < 16 {
		t.Fatalf("a store of %d MiB is full at %d blobs of 1 MiB", capacity>>20, len(kept))
	}
	for _, b := range kept {
		sub.mustCommit(b.ID)
		sub.checkBlob(b)
	}
	for _, b := range kept {
		sub.mustDelete(b.ID)
		sub.checkAbsent(b)
	}
	sub.checkCounts(0, 0)
}

func (s *suite) testDamage(t *testing.T) {
	store, damage := s.damaged(t)
	sub := tester{t, store}
	other, b := newBlob(ID(1, 1), 3*blob.ChunkSize), newBlob(ID(1, 2), 3*blob.ChunkSize)
	sub.mustStage(Tx(1, 1), other, b)
	damage(t, b.ID, blob.ChunkSize+100)
	sub.checkGetFails(b, fs.ErrCorrupt)
	info := b.Info(nil)
	if _, err := sub.Get(t.Context(), &info, blob.ChunkSize, 1); !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("get from the damaged chunk: %v, want %v", err, fs.ErrCorrupt)
	}
	sub.checkRange(b, 0, blob.ChunkSize) // the other chunks are not damaged
	sub.checkRange(b, 2*blob.ChunkSize, blob.ChunkSize)
	sub.checkBlob(other)
}

func (s *suite) testRepair(t *testing.T) {
	store, damage := s.damaged(t)
	sub := tester{t, store}
	b := newBlob(ID(1, 1), 3*blob.ChunkSize)
	sub.mustStage(Tx(1, 1), b)
	sub.mustCommit(b.ID)
	damage(t, b.ID, 5)
	sub.checkGetFails(b, fs.ErrCorrupt)
	sub.mustStage(Tx(2, 1), b) // the store must replace the damaged copy before it votes yes
	sub.checkBlob(b)
	sub.checkList(entry(b, nil))
}

func (s *suite) testRepairOfStaged(t *testing.T) {
	store, damage := s.damaged(t)
	sub := tester{t, store}
	b, tx := newBlob(ID(1, 1), 3*blob.ChunkSize), Tx(1, 1)
	sub.mustStage(tx, b)
	damage(t, b.ID, 5)
	sub.checkGetFails(b, fs.ErrCorrupt)
	sub.mustStage(tx, b)
	sub.checkBlob(b)
	sub.checkList(entry(b, &tx))
}

func (s *suite) testReopen(t *testing.T) {
	store, reopen := s.reopened(t)
	sub := tester{t, store}
	staged, live := newBlob(ID(1, 1), 200_000), newBlob(ID(1, 2), 10)
	dropped, deleted := newBlob(ID(1, 3), 5000), newBlob(ID(2, 1), 70_000)
	tx := Tx(1, 1)
	sub.mustStage(tx, staged, live, dropped, deleted)
	sub.mustCommit(live.ID, deleted.ID)
	sub.mustDrop(tx, dropped.ID)
	sub.mustDelete(deleted.ID)
	for range 2 {
		sub.Store = reopen(t)
		sub.checkBlob(staged)
		sub.checkBlob(live)
		sub.checkAbsent(dropped)
		sub.checkAbsent(deleted)
		sub.checkList(entry(staged, &tx), entry(live, nil))
		sub.checkCounts(2, 1)
	}
}
