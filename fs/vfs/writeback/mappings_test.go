package writeback

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestStoresWithoutALease_MakeOtherMountsDropTheirPages(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.releaseLease(n)
		r.store(n, []byte("x"))
		if synctest.Wait(); !r.cache.IsAlone(n.ino) {
			t.Error("the mount has not acquired the exclusive lease")
		}
	})
}

func TestStoresThatAreFlushedWithoutALease_StayDueUntilOthersHaveDroppedTheirPages(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.releaseLease(n)
		r.on("getattr", func() error { return errFinal })
		r.store(n, []byte("x"))
		must.Succeed(t, n.Flush(t.Context()))
		if r.wantErr(n.AwaitStrayPages(t.Context()), errFinal); n.IsFlushedForOthers() {
			t.Error("an unlock would not wait for the other mounts")
		}
	})
}

func TestFileInTheJournal_IsNotFlushedForOthers(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		if r.create("f").IsFlushedForOthers() {
			t.Error("an unlock would not commit the journal")
		}
	})
}

func TestFlushOfMappings_FailsIfTheKernelKeepsItsPages(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.kernel.keepsPages.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		r.wantErr(r.FlushMappings(ctx, n.ino), fs.ErrUnavailable)
	})
}

func TestReleaseOfAMappedFile_WaitsForTheWritesToOtherFilesHoweverLong(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, log := r.createSynced("index"), r.createSynced("log")
		r.write(log, blobData, 0)
		r.store(n, []byte("x"))
		r.once("flush.prepare.before", 2*r.cfg.OpTimeout, nil)
		r.on("flush.decide.after", func() error {
			if r.committed("index").Size > 0 && r.committed("log").Size == 0 {
				t.Error("the stores are committed before the writes that they publish")
			}
			return nil
		})
		if r.flushStores(n.ino); n.IsUnflushed() {
			t.Error("the lease would be released before the stores are flushed")
		}
	})
}

func TestRecordsOfMappings_AreKeptUntilTheLastClose(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.cfg.Mappings.BeginRead(n.ino, 0)()
		n.LoseStores(errFinal)
		if n.ForgetMappings(); !n.HasHadStores() || !r.cfg.Mappings.Has(n.ino) {
			t.Error("the mapping of an open file is forgotten")
		}
	})
}

func TestStoresThatTimeOutWaitingForMemory_AreBufferedNevertheless(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.budget.Give(-r.cfg.DirtyMax)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must.Succeed(t, (&write{n: r.create("f"), yielded: true}).takeMemory(ctx, 5000))
	})
}

func TestRefusedStores_AreLostData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		n.LoseStores(errFinal)
		r.wantErr(r.losses.ForRename(n.ino), errFinal)
	})
}

func TestStoresOfAnEndedSession_AreNeitherAloneNorBuffered(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, old := r.createSynced("f"), r.client.Begin(t.Context())
		r.endSession()
		r.wantErr(n.WriteStores(old, 0, func(alone bool) ([]byte, []fs.Range, error) {
			if alone {
				t.Error("the mount counts as the only writer")
			}
			return []byte("x"), []fs.Range{{To: 1}}, nil
		}), fs.ErrFenced)
	})
}

func TestFlushOfMappings_ComesAfterTheWritesToOtherFiles(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, log := r.createSynced("index"), r.createSynced("log")
		r.write(log, []byte("x"), 0)
		r.store(n, []byte("x"))
		if must.Succeed(t, r.FlushMappings(t.Context(), n.ino)); log.IsUnflushed() {
			t.Error("the stores are committed before the writes that they publish")
		}
	})
}

func TestFlushWithoutAllLeases_LeavesStalePagesOfEachFile(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		leased, n := r.createSynced("leased"), r.createSynced("f")
		r.releaseLease(n)
		r.write(leased, []byte("x"), 0)
		must.Get((&write{n: n, yielded: true}).writeLocked(t.Context(), []byte("stores"), 0))
		if must.Succeed(t, r.Sync(t.Context())); n.IsFlushedForOthers() {
			t.Error("an unlock would not wait for the other mounts")
		}
	})
}

// They have no reservation, so other writers may take their space.
func TestStoresUnderLimits_AreFlushedAtOnce(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.limit()
		must.Get(r.client.AwaitExclusive(t.Context(), n.ino))()
		r.store(n, []byte("x"))
		if synctest.Wait(); n.IsUnflushed() {
			t.Error("the stores stay in memory")
		}
	})
}
