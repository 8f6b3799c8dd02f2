package writeback

import (
	"context"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestLostWrite_FailsEachCallThatWaitsForIt(t *testing.T) {
	for name, wait := range map[string]func(*Inode, context.Context) error{
		"Flush":    (*Inode).Flush,
		"DrainAll": (*Inode).DrainAll,
		"Commit":   func(n *Inode, ctx context.Context) error { return n.w.Commit(ctx) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.write(n, blobData, 0)
			r.chmod(n, 0o600) // it is sent again, and succeeds
			r.startDoomedWrite(n)
			r.write(n, []byte("this one succeeds"), 0)
			r.wantErr(wait(n, t.Context()), errFinal)
		})
	}
}

// Another mount may have changed the mode since.
func TestChmodInFlight_IsNotRepeatedUnderTheNextSession(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.chmod(n, 0o600)
		r.delayOnce("flush.decide.before", fs.ErrUnavailable)
		r.startAll()
		r.endSession()
		must.Get(r.client.AwaitSession(t.Context()))
		if n.IsUnflushed() {
			t.Error("the chmod waits for another flush")
		}
	})
}

func TestChmodBehindLostData_KeepsItsUser(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, user := r.createSynced("f"), fs.Actor{Known: true, UID: 7}
		r.write(n, blobData, 0)
		r.setattr(session.WithActor(t.Context(), user), n, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		r.startDoomedWrite(n)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetAtime, Atime: 5})
		n.rightsBy = fs.Actor{} // as after a later change by somebody else
		r.wantErr(n.Flush(t.Context()), errFinal)
		if n.rightsBy != user {
			t.Errorf("the chmod is pending for the user %+v", n.rightsBy)
		}
	})
}

func TestLostRename_DropsTheRenamesOfLaterFlushesThatRelyOnIt(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, b := r.createSynced("a"), r.createSynced("b")
		r.rename(a, "a", "b")
		r.delayOnce("flush.decide.before", errFinal)
		r.startAll()
		r.rename(a, "b", "c")
		r.wantErr(r.Sync(t.Context()), errFinal)
		must.Succeed(t, r.Commit(t.Context()))
		if r.committed("a").Ino != a.ino || r.committed("b").Ino != b.ino {
			t.Error("a file has lost its name")
		}
	})
}

func TestTransaction_IsNotSentIfTheJournalBeforeItIsLost(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, _ := r.createSynced("a"), r.createSynced("b")
		r.rename(a, "a", "b")
		r.failOnce("flush.decide.before", errFinal)
		_, err := r.transact(t.Context(), []fs.Op{renameOp("b", "c")})
		r.wantErr(err, errFinal)
	})
}

func TestFlushThatFails_DoesNotLetALaterOneOvertakeAnEarlierOne(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("first"), 0)
		r.delayOnce("flush.decide.before", nil)
		r.startAll()
		r.write(n, blobData, 0)
		r.failOnce("flush.prepare.before", errFinal)
		r.startAll()
		r.write(n, []byte("the third"), 0)
		r.startAll()
		if size := r.committed("f").Size; size != 0 {
			t.Errorf("%d bytes are committed before the first write", size)
		}
		r.wantErr(n.Flush(t.Context()), errFinal)
	})
}

func TestFlushOfAFile_CommitsItsOperationsAfterItsData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.delayOnce("flush.prepare.before", nil)
		r.startAll()
		must.Get(r.Do(t.Context(), &fs.Unlink{Parent: fs.RootIno, Name: "f", Time: 1}))
		if must.Succeed(t, n.Flush(t.Context())); r.committed("f").Ino != 0 {
			t.Error("the removal is not committed")
		}
	})
}

func TestRefusedPart_IsLostAloneAndKeepsAChmodOnlyBehindItsData(t *testing.T) {
	for name, hasData := range map[string]bool{"data": true, "a bare chmod": false} {
		runRig(t, name, func(t *testing.T, r *rig) {
			other, n := r.createSynced("other"), r.createSynced("f")
			r.write(other, []byte("x"), 0)
			if r.write(n, []byte("x"), 0); !hasData {
				r.packUnstarted(n)
			}
			r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
			fl := r.packUnstarted(other, n)
			r.dropRefused(fl, r.build(fl), &fs.TxResult{Err: fs.CodeQuota, Failed: 1})
			r.wantErr(r.losses.ForSync(), fs.ErrQuota)
			if r.losses.Has(other.ino) || r.losses.IsIncomplete(n.ino) != hasData || (n.pending != nil) != hasData {
				t.Errorf("the files %v have losses, and %+v is pending", r.losses.Inodes(), n.pending)
			}
		})
	}
}

func TestRefusedOperation_IsLostWithoutTheOnesBeforeIt(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, b := r.createSynced("a"), r.createSynced("b")
		r.rename(a, "a", "a2")
		r.rename(b, "b", "b2")
		fl := r.journal.current()
		r.dropRefused(fl, r.build(fl), &fs.TxResult{Err: fs.CodeQuota, Failed: 1})
		if _, cached := r.cache.Cached(b.ino); cached {
			t.Error("the next operation may rely on the lost one")
		}
		if r.wantErr(r.Sync(t.Context()), fs.ErrQuota); r.committed("a2").Ino != a.ino || r.committed("b").Ino != b.ino {
			t.Error("the wrong rename is lost")
		}
	})
}

func TestLostFlush_IsReportedForTheOperationsThatRelyOnIt(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, b := r.createSynced("a"), r.createSynced("b")
		must.Get(r.Do(t.Context(), renameOp("a", "a2")))
		r.delayOnce("flush.decide.before", errFinal)
		r.startAll()
		must.Get(r.Do(t.Context(), renameOp("b", "a2")))
		r.wantErr(r.Sync(t.Context()), errFinal)
		if !r.losses.Has(a.ino) || !r.losses.Has(b.ino) {
			t.Errorf("only the inodes %v have losses", r.losses.Inodes())
		}
	})
}
