package writeback

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
	"dfs/test/must"
)

func TestFileWithLostData_GetsNoName(t *testing.T) {
	exchange := renameOp("other", "f")
	exchange.Flags = fs.RenameExchange
	for name, give := range map[string]func(context.Context, *rig, *Inode) ([]fs.Result, error){
		"with acquired leases": func(ctx context.Context, r *rig, _ *Inode) ([]fs.Result, error) {
			return r.DoAcquired(ctx, renameOp("f", "other"))
		},
		"at the leader": func(ctx context.Context, r *rig, _ *Inode) ([]fs.Result, error) {
			return r.transact(ctx, []fs.Op{renameOp("f", "other")})
		},
		"as the target of an exchange": func(ctx context.Context, r *rig, _ *Inode) ([]fs.Result, error) {
			return r.Do(ctx, exchange)
		},
		"as the source of an exchange": func(ctx context.Context, r *rig, _ *Inode) ([]fs.Result, error) {
			r.losses.Record(999, losses.OfData, errFinal) // so each name is checked
			op := renameOp("f", "other")
			op.Flags = fs.RenameExchange
			return r.Do(ctx, op)
		},
		"after its target is moved aside": func(ctx context.Context, r *rig, _ *Inode) ([]fs.Result, error) {
			return r.Do(ctx, renameOp("other", "aside"), renameOp("f", "other"))
		},
		"after a drain": func(ctx context.Context, _ *rig, n *Inode) ([]fs.Result, error) { return nil, n.DrainWhole(ctx) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n, _ := r.createSynced("f"), r.createSynced("other")
			r.startDoomedWrite(n)
			r.wantErr(n.Flush(t.Context()), errFinal)
			_, err := give(t.Context(), r, n)
			r.wantErr(err, errFinal)
		})
	}
}

func TestLink_IsNotCommittedIfTheDataInFlightIsLost(t *testing.T) {
	for name, atLeader := range map[string]bool{"in the journal": false, "at the leader": true} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.startDoomedWrite(n)
			needs := must.Get(r.PrepareName(t.Context(), n.ino))
			r.cfg.WriteThrough = atLeader
			_, err := r.DoAfter(t.Context(), needs, &fs.Link{Ino: n.ino, Parent: fs.RootIno, Name: "g", Time: 1})
			if r.wantErr(errors.Join(err, r.Sync(t.Context())), errFinal); r.committed("g").Ino != 0 {
				t.Error("the file has got the name")
			}
		})
	}
}

// A quota may refuse such data, and then the rename must fail.
func TestRename_WaitsForDataWithoutAReservation(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig, *Inode){
		"dirty":     func(r *rig, n *Inode) { r.write(n, []byte("reserved"), 0) },
		"in flight": func(r *rig, _ *Inode) { r.startAll() },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.write(n, blobData, 0)
			n.unreserved = true
			r.delayOnce("flush.prepare.before", fs.ErrQuota)
			meanwhile(r, n)
			_, err := r.PrepareName(t.Context(), n.ino)
			r.wantErr(err, fs.ErrQuota)
		})
	}
}

func TestLostOperations_CountAsTheWorstLossOfEachInode(t *testing.T) {
	got := kindsOfLoss([]fs.Op{&fs.Setattr{Ino: 5, Set: fs.SetSize}, &fs.Setattr{Ino: 5, Set: fs.SetMode},
		&fs.Setattr{Ino: 6, Set: fs.SetMode}, &fs.Unlink{Parent: 7, Name: "f"}})
	if got[5] != losses.OfData || got[6] != losses.OfMetadata || got[7] != losses.OfMetadata {
		t.Errorf("the kinds are %v", got)
	}
}

// Meanwhile the mount may have released its leases, and no revocation would drop the moved name.
func TestSlowRenameAtTheLeader_DropsTheKernelsNames(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.createSynced("f")
		r.cfg.WriteThrough = true
		var drops int32
		r.on("op.decide.after", func() error {
			time.Sleep(2 * renameHold)
			drops = r.kernel.names.Load()
			return nil
		})
		if must.Get(r.Do(t.Context(), renameOp("f", "g"))); r.kernel.names.Load() == drops {
			t.Error("the kernel keeps its names")
		}
	})
}

func TestRenames_AreAllDroppedIfTheirDataIsLostInSeveralFlushes(t *testing.T) {
	for name, do := range map[string]func(*rig, Data, fs.Op){
		"in the journal":       func(r *rig, needs Data, op fs.Op) { must.Get(r.DoAfter(r.t.Context(), needs, op)) },
		"with acquired leases": func(r *rig, needs Data, op fs.Op) { must.Get(r.doAcquired(r.t.Context(), needs, []fs.Op{op})) },
		"at the leader": func(r *rig, needs Data, op fs.Op) {
			r.cfg.WriteThrough = true
			_, err := r.DoAfter(r.t.Context(), needs, op)
			r.wantErr(err, errFinal)
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			names, files := []string{"a", "b"}, []*Inode{r.createSynced("a"), r.createSynced("b")}
			var needs []Data
			for i, n := range files {
				_, _, err := r.client.FetchName(t.Context(), fs.RootIno, names[i]+"2") // the journal needs this record
				r.wantErr(err, fs.ErrNotExist)
				r.write(n, blobData, 0)
				r.once("flush.prepare.before", time.Duration(1+i)*time.Second, errFinal)
				r.startAll()
				needs = append(needs, must.Get(r.PrepareName(t.Context(), n.ino)))
			}
			for i, name := range names {
				do(r, needs[i], renameOp(name, name+"2"))
			}
			if r.wantErr(r.Sync(t.Context()), errFinal); r.committed("a2").Ino != 0 || r.committed("b2").Ino != 0 {
				t.Error("a file has got its name without its data")
			}
		})
	}
}

func TestLostRename_IsALossOfBothDirectories(t *testing.T) {
	got := kindsOfLoss([]fs.Op{&fs.Rename{Parent: 5, Name: "f", NewParent: 6, NewName: "g"}})
	if got[5] != losses.OfMetadata || got[6] != losses.OfMetadata {
		t.Errorf("the kinds are %v", got)
	}
}
