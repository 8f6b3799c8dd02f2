package rpc

import (
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/test/must"
	"dfs/test/tier"
)

// A blob on a slow link may take longer than messageTimeout.
func TestSlowRequest_IsAcceptedWhileItsBytesArrive(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	const limit = 2 * time.Second
	h := newTestServer(t, func(in *admission) { in.messageTimeout = limit })
	slow := newBadClient(t, h.peer(t, pki.RoleMount, "slow"), h.tr.Addr())
	id := slow.open(stageMethod)
	blob := message(4<<20, append([]byte("\x0a\xfb\xff\xff\x01"), make([]byte, 4<<20-5)...))
	pause := time.NewTicker(limit / 8)
	defer pause.Stop()
	for len(blob) > 0 {
		n := min(len(blob), 256<<10)
		slow.send(id, blob[:n])
		blob = blob[n:]
		<-pause.C
	}
	slow.finish(id)
	must.Happen(t, 10*time.Second, "the blob is staged", func() bool { return h.staged.Load() == 1 })
}

func TestProgressTimeout_IsExtendedALimitedNumberOfTimes(t *testing.T) {
	var moved int64
	expired := make(chan struct{})
	newProgressTimeout(time.Millisecond, func() int64 { moved += minProgressBytes; return moved }, func() { close(expired) })
	select {
	case <-expired:
	case <-time.After(10 * time.Second):
		t.Fatal("the timeout never expires: a slow peer could hold memory for ever")
	}
}
