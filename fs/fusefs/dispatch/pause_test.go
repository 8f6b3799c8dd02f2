package dispatch

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
	"dfs/test/must"
)

// SetLkw waits until it is interrupted.
func (r *rig) SetLkw(cancel <-chan struct{}, _ *fuse.LkIn) fuse.Status {
	r.waiting <- struct{}{}
	<-cancel
	return fuse.EINTR
}

func (r *rig) read() uint64 { return r.send(opRead, bytesOf(&fuse.ReadIn{Size: 1})) }

func TestPause_HoldsCallsBackButServesWhatTheyMayWaitFor(t *testing.T) {
	r := newRig(t)
	must.Succeed(r.t, r.server.Pause(t.Context(), PauseCalls))
	held := r.access(replyAtOnce)
	r.expect(r.read(), fuse.OK)
	r.server.Resume()
	r.expect(held, fuse.OK)
}

func TestPause_FailsWhileACallIsInFlight(t *testing.T) {
	r := newRig(t)
	r.access(announceAndWait)
	r.await(r.waiting)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := r.server.Pause(ctx, PauseCalls); !errors.Is(err, fs.ErrBusy) {
		t.Error(err)
	}
}

func TestStop_LeavesAWaitingLockAndLaterRequestsUnanswered(t *testing.T) {
	r := newRig(t)
	lock := r.send(opSetlkw, bytesOf(&fuse.LkIn{}))
	r.await(r.waiting)
	must.Succeed(r.t, r.server.Pause(t.Context(), PauseAll))
	r.expect(lock|interruptBit, fuse.EAGAIN) // the question whether a signal has come, and no EINTR
	read := r.read()
	r.server.Drain()
	r.server.Stop()
	r.await(r.server.ended)
	r.end()
	held := map[uint64]bool{}
	for _, m := range r.server.Held() {
		held[request(m).header().Unique] = true
	}
	if len(held) != 2 || !held[lock] || !held[read] {
		t.Errorf("held %v", held)
	}
}
