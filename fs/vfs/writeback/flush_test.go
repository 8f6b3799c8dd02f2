package writeback

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/uplink"
)

func TestWaitForAFlush_EndsBySilenceNotBySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		w := &flusher{shared: &shared{cfg: Config{OpTimeout: limit}, uplink: uplink.New(0, func(int64) {})}}
		flowFor := func(d time.Duration) {
			for range d / (limit / 4) {
				time.Sleep(limit / 4)
				_, done := w.uplink.Stage(t.Context(), 1, 1, 1)
				done(nil)
			}
		}
		wait := func(d time.Duration) (took time.Duration, err error) {
			began := time.Now()
			err = w.waitWithProgress(t.Context(), func(ctx context.Context) error {
				select {
				case <-time.After(d - time.Since(began)):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			return time.Since(began), err
		}
		time.Sleep(2 * limit)
		if took, err := wait(time.Hour); !errors.Is(err, context.DeadlineExceeded) || took != limit {
			t.Errorf("nothing flows: %v after %v", err, took)
		}
		go flowFor(5 * limit)
		if took, err := wait(5 * limit); err != nil {
			t.Errorf("data flows all the time: %v after %v", err, took)
		}
		time.Sleep(2 * limit)
		go flowFor(3 * limit)
		if took, err := wait(time.Hour); !errors.Is(err, context.DeadlineExceeded) || took > 5*limit {
			t.Errorf("data flows no more: %v after %v", err, took)
		}
		go flowFor(2 * client.WaitsMax * limit)
		if took, err := wait(time.Hour); err == nil || took != client.WaitsMax*limit {
			t.Errorf("a trickle: %v after %v", err, took)
		}
		time.Sleep(2 * client.WaitsMax * limit)
	})
}

// The smallest operations that refusals may lead to must still fit in one transaction.
func TestFinestFlush_FitsOneTransaction(t *testing.T) {
	r := newRig(t)
	n, fl := r.Use(7), newFlush(r.client.Session())
	fl.spanMax = spanMin
	for off, data := uint64(0), make([]byte, fs.BlobMax-flushOpsMax); fl.fits(int64(len(data)), fs.BlobMax); data = data[:1] {
		n.dirty = dirty.Segments{{Off: off, Data: data}}
		n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
		off += uint64(len(data)) + 2*spanMin
	}
	if a := r.build(fl); len(a.ops) > fs.TxOpsMax || fl.ops != flushOpsMax {
		t.Fatalf("%d operations of %d segments", len(a.ops), fl.ops)
	}
}

func TestSyncThatGivesUp_LeavesAnEarlierLossToTheNext(t *testing.T) {
	for _, cause := range []error{fs.ErrUnavailable, fs.ErrNoSpace} {
		withRig(t, func(t *testing.T, r *rig) {
			r.write(r.createSynced("f"), blobData, 0)
			r.losses.Record(7, losses.OfData, errFinal)
			r.on("flush.prepare.before", func() error { return cause })
			r.startAll()
			time.Sleep(2 * (fullAfter + reclaimWait))
			r.wantErr(r.Sync(t.Context()), cause)
			r.steps.Clear()
			r.wantErr(r.Sync(t.Context()), errFinal)
		})
	}
}

func TestOldChange_IsFlushedDespiteNewerOnes(t *testing.T) {
	write := func(r *rig, n *Inode) { r.write(n, []byte("x"), 0) }
	chmod := func(r *rig, n *Inode) { r.chmod(n, 0o600) }
	for name, change := range map[string]func(*rig, *Inode){"write": write, "chmod": chmod} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.cfg.FlushAge = time.Second
			write(r, n)
			r.delayOnce("flush.decide.before", nil)
			r.startAll()
			change(r, n)
			time.Sleep(2 * r.cfg.FlushAge)
			change(r, n)
			r.flushOld()
			if synctest.Wait(); n.IsUnflushed() {
				t.Error("the change stays in memory")
			}
		})
	}
}

func TestDataInFlight_StillCountsAsUnflushed(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		r.packUnstarted(n)
		if flushes := r.Flushes(); n.IsFlushedForOthers() || r.FlushIfKnown(t.Context(), n.ino) != nil || r.Flushes() == flushes {
			t.Error("the file counts as flushed too early, or never")
		}
	})
}

// The data would undo the change later.
func TestChangeBehindData_FailsIfTheDataCannotBeFlushed(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.on("flush.prepare.before", func() error { return fs.ErrUnavailable })
		chmod := fs.Setattr{Ino: n.ino, Set: fs.SetMode}
		_, err := r.DoFlushed(t.Context(), n.ino, &chmod)
		r.wantErr(err, fs.ErrUnavailable)
		_, err = r.Setattr(t.Context(), chmod, false)
		r.wantErr(err, fs.ErrUnavailable)
	})
}
