package writeback

import (
	"context"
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
		"dirty":          func(r *rig, n *Inode) { r.write(n, []byte("x"), 0) },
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

func TestReservations_EndAtABarrier(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		add := r.create("f").addition(1)
		r.space.table.LearnAndTake(add, &fs.Reservation{Tree: 1, Bytes: 10}, time.Now().Add(time.Hour))
		if r.DropReservations(); r.space.table.Take(add) {
			t.Error("the reservation is used under a new quota")
		}
	})
}

// returnRecorder keeps what the last request for a reservation has returned, and reserves nothing.
type returnRecorder struct {
	fs.Meta
	back fs.Return
}

func (m *returnRecorder) Reserve(_ context.Context, _ fs.Session, _ fs.Addition, back fs.Return) (fs.Reservation, error) {
	m.back = back
	return fs.Reservation{}, fs.ErrUnavailable
}

func TestReturnedReservations_CoverWhatIsUnflushedAndNothingNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m returnRecorder
		r := newRigWith(t, func(inner fs.Meta) fs.Meta { m.Meta = inner; return &m })
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.space.table.LearnAndTake(n.addition(1), &fs.Reservation{Tree: 1, Bytes: 10}, time.Now().Add(time.Hour))
		r.create("g")
		r.once("flush.decide.before", 2*r.cfg.OpTimeout, nil)
		_, _, err := r.space.returnAndReserve(t.Context(), n.addition(0))
		if err != nil || m.back.Held.Bytes < uint64(len(blobData)) || m.back.Held.Inodes != 1 ||
			r.space.table.Take(n.addition(1)) {
			t.Errorf("the mount has returned %+v: %v", m.back, err)
		}
		time.Sleep(2 * r.cfg.OpTimeout)
	})
}

func TestGroup_PaysForWritesAndForAChgrp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, func(m fs.Meta) fs.Meta { return &returnRecorder{Meta: m} })
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		n.deferSetattr(t.Context(), fs.Setattr{Ino: n.ino, Set: fs.SetGID, GID: 8})
		if add := n.addition(1); *add.UID != 0 || *add.GID != 8 {
			t.Errorf("user %d and group %d pay", *add.UID, *add.GID)
		}
		if r.packUnstarted(n); !n.hasUnflushedChown() {
			t.Error("the chgrp is not in flight")
		}
		if r.limit(); n.reserveForChown(t.Context(), &fs.Setattr{Set: fs.SetGID, GID: 9}) {
			t.Error("a chgrp needs no reservation")
		}
	})
}

// countingLeader says that who pays for a reservation may still change.
type countingLeader struct{ fs.Meta }

func (countingLeader) Reserve(context.Context, fs.Session, fs.Addition, fs.Return) (fs.Reservation, error) {
	return fs.Reservation{Tree: 1, Bytes: 100, Millis: 10_000, Counting: true}, nil
}

func TestReservationDuringAQuotaScan_IsForOneFileOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, func(m fs.Meta) fs.Meta { return countingLeader{m} })
		add, other := r.createSynced("f").addition(1), r.createSynced("other").addition(1)
		r.limit()
		r.space.table.LearnAndTake(other, &fs.Reservation{Tree: 1, Bytes: 1}, time.Now().Add(time.Hour))
		if _, granted, err := r.space.requestOnce(t.Context(), add, add, fs.Return{}); !granted || r.space.table.Take(other) {
			t.Errorf("granted: %t, %v; or the other file uses it", granted, err)
		}
	})
}
