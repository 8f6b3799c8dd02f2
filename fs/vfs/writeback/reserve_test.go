package writeback

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestWaitForSpace_GivesAMountThatIsBackItsTimeToFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wait reserveWait
		add := &fs.Addition{Usage: fs.Usage{Bytes: 1}}
		for _, reply := range []struct {
			after  time.Duration
			millis int64
			waits  bool
		}{{0, 4000, true}, {5 * time.Second, 30000, true}, {time.Second, 4000, true}, {3 * time.Second, 4000, true}, {2 * time.Second, 4000, false}} {
			time.Sleep(reply.after)
			if got := wait.shouldWait(add, &fs.Reservation{Wait: true, Left: 1, Millis: reply.millis}); got != reply.waits {
				t.Errorf("after the reply %+v it waits: %t", reply, got)
			}
		}
	})
}

func TestUnflushedChange_IsLateBeforeItsReservationExpires(t *testing.T) {
	for name, change := range map[string]func(*rig, *Inode){
		"in the journal": func(r *rig, n *Inode) { r.rename(n, "f", "g") },
		"in flight": func(r *rig, n *Inode) {
			r.write(n, blobData, 0)
			r.on("flush.prepare.before", func() error { return fs.ErrUnavailable })
			r.startAll()
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			change(r, r.createSynced("f"))
			if time.Sleep(fs.ReservationLate + time.Millisecond); !r.IsLate() {
				t.Error("the leader may give the space to another mount")
			}
		})
	}
}

func TestReservations_EndWithTheSession(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		add := r.create("f").addition(1)
		if !r.space.table.LearnAndTake(add, &fs.Reservation{Tree: 1, Bytes: 10}, time.Now().Add(time.Hour)) {
			t.Fatal("there is no reservation")
		}
		if r.endSession(); r.space.table.Take(add) {
			t.Error("the next session uses the reservation")
		}
	})
}

func TestReservation_IsNotUsedIfAQuotaHasChangedDuringItsRequest(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		add := r.createSynced("f").addition(1)
		r.on("room", func() error { r.setQuota(); return nil })
		if _, granted, err := r.space.requestOnce(t.Context(), add, add, fs.Return{}); granted || err != nil {
			t.Errorf("granted: %t, %v", granted, err)
		}
	})
}

// Otherwise the old owner would pay for the write.
func TestWriteUnderLimits_ComesAfterAPendingChown(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.limit()
		r.write(n, []byte("x"), 0)
		if _, ok := n.deferSetattr(t.Context(), fs.Setattr{Ino: n.ino, Set: fs.SetUID, UID: 7}); !ok {
			t.Fatal("the chown is not pending")
		}
		if r.write(n, []byte("y"), 1); r.committed("f").UID != 7 {
			t.Error("the chown is not committed")
		}
	})
}
