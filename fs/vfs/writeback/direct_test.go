package writeback

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestDirectWrite_ComesAfterTheUnflushedData(t *testing.T) {
	for name, direct := range map[string]func(*write, context.Context, []byte, uint64) (int, error){
		"contended": (*write).writeIfContended, "without a reservation": (*write).writeThrough,
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.write(n, blobData, 0)
			r.delayOnce("flush.prepare.before", nil)
			r.contend(n)
			r.on("op.decide.before", func() error {
				if n.IsUnflushed() {
					t.Error("the direct write overtakes older data")
				}
				return nil
			})
			if must.Get(direct(&write{n: n}, t.Context(), contendedData, 0)); n.Attr().Size != uint64(len(contendedData)) {
				t.Errorf("the size is %d", n.Attr().Size)
			}
		})
	}
}

func TestContendedFile_IsWrittenUnderALeaseIfItIsMapped(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.contend(n)
		r.cfg.Mappings.BeginRead(n.ino, 0)()
		if must.Get(n.WriteUncached(t.Context(), contendedData, 0, 0)); !n.IsUnflushed() {
			t.Error("the write was direct")
		}
	})
}

// A repetition could append twice.
func TestDirectWrite_WithAnUnknownOutcomeFailsAndIsNotRepeated(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.limit()
		r.on("room", func() error { // without a reservation, the write is direct
			time.Sleep(time.Second)
			return fs.ErrUnavailable
		})
		r.on("abort", func() error { return fs.ErrUnavailable })
		r.on("op.decide.after", func() error {
			_, done := r.uplink.Stage(t.Context(), 1, 1, 1) // other flushes make progress, so the write may wait longer
			done(nil)
			return fs.ErrUnavailable
		})
		_, err := n.Write(t.Context(), []byte("x"), 0, true, 0)
		if r.wantErr(err, fs.ErrUnavailable); r.committed("f").Size != 1 {
			t.Errorf("the size is %d", r.committed("f").Size)
		}
	})
}

func TestDirectWrite_ThatIsInterruptedInDoubtIsNotDeclined(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.on("op.decide.after", func() error { return fs.ErrUnavailable })
		r.on("abort", func() error { return fs.ErrUnavailable })
		ctx, cancel := n.op.Interruptible(t.Context())
		defer cancel()
		time.AfterFunc(time.Second, func() { must.Do(n.op.LockUrgently(t.Context())) })
		_, err := (&write{n: n}).writeDirect(ctx, []byte("x"), 0)
		if _, unchanged := errors.AsType[declined](err); err == nil || unchanged {
			t.Errorf("the error is %#v", err)
		}
	})
}

// After EINTR, the program would repeat an append that has taken effect.
func TestDirectWrite_ThatIsInterruptedInAnOutageWaitsForItsOutcome(t *testing.T) {
	for name, want := range map[string]error{"short outage": nil, "long outage": fs.ErrUnavailable} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n, began := r.createSynced("f"), time.Now()
			r.on("op.decide.after", func() error { return fs.ErrUnavailable })
			r.on("abort", func() error {
				if want != nil || time.Since(began) < 5*time.Second {
					return fs.ErrUnavailable
				}
				return nil
			})
			ctx, cancel := n.op.Interruptible(t.Context())
			defer cancel()
			time.AfterFunc(time.Second, func() { must.Do(n.op.LockUrgently(t.Context())) })
			_, err := (&write{n: n}).writeDirect(ctx, []byte("x"), 0)
			if !errors.Is(err, want) || errors.Is(err, context.Canceled) {
				t.Errorf("the error is %v after %v", err, time.Since(began))
			}
		})
	}
}

// contendedData is large enough for a direct write.
var contendedData = make([]byte, 256<<10)

// contend begins to release the lease of a file as for another writer.
func (r *rig) contend(n *Inode) {
	r.cache.Contention().Granted(n.ino, time.Now(), time.Second)
	r.cache.Contention().OtherWriter(n.ino)
	r.releaseLease(n)
}

func TestCommittedWrite_HasItsTimeAndClearsSetuidOnlyWithoutPrivilege(t *testing.T) {
	for name, commit := range map[string]func(*rig, *Inode, Privileges){
		"buffered": func(r *rig, n *Inode, removes Privileges) {
			must.Get(n.WriteUncached(r.t.Context(), []byte("x"), 0, removes))
			must.Succeed(r.t, n.Flush(r.t.Context()))
		},
		"direct": func(r *rig, n *Inode, removes Privileges) {
			must.Get((&write{n: n, removes: removes}).writeThrough(r.t.Context(), []byte("x"), 0))
		},
	} {
		for removes, mode := range map[Privileges]uint32{Capabilities: 0o4755, Capabilities | SetID: 0o755} {
			runRig(t, name, func(t *testing.T, r *rig) {
				n := r.createSynced("f")
				r.chmod(n, 0o4755)
				r.write(n, []byte("earlier"), 0)
				time.Sleep(time.Second)
				now := fs.TimeOf(time.Now())
				commit(r, n, removes)
				if a := r.committed("f"); a.Mode != mode || a.Mtime != now {
					t.Errorf("the mode is %o and the mtime %d, want %o and %d", a.Mode, a.Mtime, mode, now)
				}
			})
		}
	}
}
