package badgerstore

import (
	"fmt"
	"runtime"

	"github.com/dgraph-io/badger/v4"
)

const (
	// levelZeroMax is the number of tables in level 0 from which on they are merged. A table has the
	// records of about 20,000 blobs.
	levelZeroMax = 5
	// A merge reads and writes all levels. So it waits until 1/newShare of the index is new.
	newShare = 5
	// mergeWritesMax is how many times a merge may write the index while new tables keep arriving.
	mergeWritesMax = 3
	// compactionEnded starts the message that Flatten logs between two compactions, where it holds no lock.
	compactionEnded = "%d compactor(s) succeeded."
)

// indexBytes returns the size of the tables above the last level, and of all.
func (s *Store) indexBytes() (unmerged, all int64) {
	for _, l := range s.db.Levels() {
		unmerged, all = all, all+l.Size
	}
	return unmerged, all
}

func (s *Store) needsMerge() bool {
	if s.db.Levels()[0].NumTables < levelZeroMax {
		return false
	}
	unmerged, all := s.indexBytes()
	return unmerged >= all/newShare
}

// mergeLoop merges the index when the writer asks for that. Badger's own compactors are switched off,
// because they would delete the records behind a damaged block without a check.
func (s *Store) mergeLoop() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.mergeWanted:
		}
		if !s.needsMerge() {
			continue
		}
		if err := s.merge(func() error { return nil }); err != nil && s.ctx.Err() == nil {
			s.cfg.Logger.Error("the index cannot be merged", "err", err)
		}
	}
}

// merge calls first, and then merges all levels while the writer goes on. A compaction drops what it
// cannot read. So merge verifies the tables before, and counts the index records after.
func (s *Store) merge(first func() error) error {
	s.mergeMu.Lock()
	defer s.mergeMu.Unlock()
	defer s.maps.Refresh()
	defer s.maps.ReadAhead()()
	for _, step := range []func() error{s.failure.get, s.verifyTables, first, s.flatten, s.verifyCount, s.syncDiscards} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) flatten() error {
	if err := s.cfg.Faults.At("merge.before"); err != nil {
		return err
	}
	s.mergeBudget = newMergeBudget(s.db.Tables())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := s.db.Flatten(1); err != nil {
			s.failure.set(fmt.Errorf("merge the index: %w", err))
		}
		s.mergeWasCut.Store(false)
	}()
	<-ended
	return s.failure.get()
}

// limitMerge ends the goroutine of Flatten when the budget is spent. Flatten cannot be cancelled, and
// goes on until one level is left: for ever, if the writer fills a memtable during each merge.
func (s *Store) limitMerge() {
	err := s.cfg.Faults.At("merge.step")
	isSpent := s.mergeBudget.spend(s.db.Tables())
	if err != nil || isSpent {
		s.mergeWasCut.Store(true)
		runtime.Goexit()
	}
}

// mergeBudget counts what a merge writes. Badger numbers its tables in ascending order.
type mergeBudget struct {
	bytesLeft      int64
	began, counted uint64 // the newest table at the start, and at the last count
}

func newMergeBudget(tables []badger.TableInfo) (b mergeBudget) {
	for _, t := range tables {
		b.bytesLeft, b.began = b.bytesLeft+mergeWritesMax*int64(t.OnDiskSize), max(b.began, t.ID)
	}
	b.counted = b.began
	return b
}

// spend counts the new tables. It reports whether the budget is spent and the writer has added work.
func (b *mergeBudget) spend(tables []badger.TableInfo) bool {
	counted, hasNewWork := b.counted, false
	for _, t := range tables {
		if t.Level == 0 {
			hasNewWork = hasNewWork || t.ID > b.began
		} else if t.ID > counted {
			b.bytesLeft, b.counted = b.bytesLeft-int64(t.OnDiskSize), max(b.counted, t.ID)
		}
	}
	return hasNewWork && b.bytesLeft <= 0
}
