package blobtest

import (
	"errors"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func (s *suite) run(t *testing.T, name string, test func(s tester)) {
	t.Run(name, func(t *testing.T) { test(tester{t, s.open(t)}) })
}

func (s *suite) runLifecycle(t *testing.T) {
	s.run(t, "Staged_IsReadableAndListedUnderItsTransaction", func(s tester) {
		b, tx := newBlob(ID(1, 1), 100_000), Tx(1, 1)
		s.mustStage(tx, b)
		s.checkBlob(b)
		s.checkList(entry(b, &tx))
		s.checkCounts(1, 1)
	})
	s.run(t, "Committed_IsLive", func(s tester) {
		b := newBlob(ID(1, 1), 100_000)
		s.mustStage(Tx(1, 1), b)
		s.mustCommit(b.ID)
		s.checkBlob(b)
		s.checkList(entry(b, nil))
		s.checkCounts(1, 0)
	})
	s.run(t, "Commit_MayBeRepeatedAndIgnoresUnknownIDs", func(s tester) {
		b := newBlob(ID(1, 1), 10)
		s.mustStage(Tx(1, 1), b)
		s.mustCommit(b.ID, ID(9, 9), b.ID)
		s.mustCommit(b.ID)
		s.mustCommit()
		s.checkList(entry(b, nil))
	})
	s.run(t, "Drop_DeletesBlobsStagedUnderTheTransaction", func(s tester) {
		a, b := newBlob(ID(1, 1), 10), newBlob(ID(1, 2), 10)
		s.mustStage(Tx(1, 1), a, b)
		s.mustDrop(Tx(1, 1), a.ID, ID(9, 9))
		s.mustDrop(Tx(1, 1), a.ID)
		s.checkAbsent(a)
		s.checkBlob(b)
		s.checkCounts(1, 1)
	})
	s.run(t, "Drop_KeepsLiveBlobs", func(s tester) {
		b := newBlob(ID(1, 1), 10)
		s.mustStage(Tx(1, 1), b)
		s.mustCommit(b.ID)
		s.mustDrop(Tx(1, 1), b.ID)
		s.checkList(entry(b, nil))
	})
	s.run(t, "Drop_KeepsBlobsStagedByAnotherTransaction", func(s tester) {
		b := newBlob(ID(1, 1), 10)
		s.mustStage(Tx(1, 2), b)
		s.mustDrop(Tx(1, 1), b.ID)
		s.mustDrop(Tx(2, 2), b.ID)
		s.checkBlob(b)
	})
	s.run(t, "Drop_WithoutATransaction_DeletesOnlyLiveBlobs", func(s tester) {
		staged, live := newBlob(ID(1, 1), 10), newBlob(ID(1, 2), 10)
		s.mustStage(Tx(1, 1), staged, live)
		s.mustCommit(live.ID)
		s.mustDrop(blob.Tx{}, staged.ID, live.ID)
		s.checkAbsent(live)
		s.checkBlob(staged)
		s.checkCounts(1, 1)
	})
	s.run(t, "Delete_DeletesStagedAndLiveBlobsAndIgnoresUnknownIDs", func(s tester) {
		staged, live, other := newBlob(ID(1, 1), 10), newBlob(ID(1, 2), 10), newBlob(ID(1, 3), 10)
		s.mustStage(Tx(1, 1), staged, live, other)
		s.mustCommit(live.ID)
		s.mustDelete(staged.ID, live.ID, ID(9, 9), live.ID)
		s.mustDelete(live.ID)
		s.checkAbsent(staged)
		s.checkAbsent(live)
		s.checkBlob(other)
		s.checkCounts(1, 1)
	})
	s.run(t, "Delete_OfALongList", func(s tester) {
		b := newBlob(ID(1, 1), 10)
		s.mustStage(Tx(1, 1), b)
		ids := make([]fs.BlobID, 0, 10_000)
		for i := range uint64(10_000) {
			ids = append(ids, ID(7, i+1))
		}
		s.mustDelete(append(ids, b.ID)...)
		s.checkCounts(0, 0)
	})
	s.runRestage(t)
}

// runRestage tests what happens when a blob is staged that the store already has.
func (s *suite) runRestage(t *testing.T) {
	s.run(t, "Restage_OfTheSameBytesIsASuccess", func(s tester) {
		b, tx := newBlob(ID(1, 1), 100_000), Tx(1, 1)
		s.mustStage(tx, b, b)
		s.checkList(entry(b, &tx))
	})
	s.run(t, "Restage_MovesTheBlobToTheLaterTransaction", func(s tester) {
		b, later := newBlob(ID(1, 1), 10), Tx(1, 2)
		s.mustStage(Tx(1, 1), b)
		s.mustStage(later, b)
		s.mustDrop(Tx(1, 1), b.ID)
		s.checkList(entry(b, &later))
	})
	s.run(t, "Restage_OfAnEarlierTransactionDoesNotMoveTheBlob", func(s tester) {
		b, later := newBlob(ID(1, 1), 10), Tx(1, 2)
		s.mustStage(later, b)
		s.mustStage(Tx(1, 1), b)
		s.mustDrop(Tx(1, 1), b.ID)
		s.checkList(entry(b, &later))
	})
	s.run(t, "Restage_OfALiveBlobLeavesItLive", func(s tester) {
		b := newBlob(ID(1, 1), 10)
		s.mustStage(Tx(1, 1), b)
		s.mustCommit(b.ID)
		s.mustStage(Tx(1, 2), b)
		s.mustDrop(Tx(1, 2), b.ID)
		s.checkList(entry(b, nil))
	})
	s.run(t, "Restage_ByARepair_MakesALiveBlobStagedAgain", func(s tester) {
		b, repair := newBlob(ID(1, 1), 10), blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: 7}, Epoch: 1}
		s.mustStage(Tx(1, 1), b)
		s.mustCommit(b.ID)
		s.mustStage(repair, b)
		s.mustDrop(blob.Tx{}, b.ID) // the node has decided this while the blob was live
		s.checkList(entry(b, &repair))
		s.checkCounts(1, 1)
		s.mustCommit(b.ID)
		s.checkList(entry(b, nil))
	})
	s.run(t, "Restage_OfOtherBytesIsInvalidAndChangesNothing", func(s tester) {
		b, tx := newBlob(ID(1, 1), 100), Tx(1, 1)
		s.mustStage(tx, b)
		for _, other := range []*blob.Blob{blob.New(b.ID, Bytes(100, 99)), blob.New(b.ID, b.Data[:99])} {
			if _, err := s.Stage(s.t.Context(), Tx(1, 2), other); !errors.Is(err, fs.ErrInvalid) {
				s.t.Fatalf("stage different bytes: %v, want %v", err, fs.ErrInvalid)
			}
		}
		s.checkBlob(b)
		s.checkList(entry(b, &tx))
	})
	s.run(t, "Restage_AfterDeleteStoresTheBlobAgain", func(s tester) {
		b, tx := newBlob(ID(1, 1), 1000), Tx(1, 1)
		s.mustStage(tx, b)
		s.mustDelete(b.ID)
		s.mustStage(tx, b)
		s.checkBlob(b)
		s.checkList(entry(b, &tx))
	})
}
