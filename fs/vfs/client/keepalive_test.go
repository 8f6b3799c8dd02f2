package client

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

// sentKeepalive is a stream that keeps the last keepalive.
type sentKeepalive struct {
	fs.Stream
	fs.Keepalive
}

func (s *sentKeepalive) Send(k fs.Keepalive) error {
	s.Keepalive = k
	return nil
}

// firstKeepalive returns what the client sends first on a new stream.
func firstKeepalive(c *Client) fs.Keepalive {
	var sent sentKeepalive
	must.Do(c.sendKeepalive(&stream{Stream: &sent, session: c.Session()}))
	return sent.Keepalive
}

func TestFirstKeepalive_ReportsAPinCallThatMayHaveReachedOnlyTheOldLeader(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		must.Succeed(t, c.Pins.Hold(t.Context(), 7))
		if got := firstKeepalive(c).Pins; !slices.Equal(got, []fs.Ino{7}) {
			t.Errorf("it pins %v", got)
		}
	})
}

func TestKeepalive_UnpinsAnInodeTogetherWithItsRelease(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		const last = 10_000 // more than one keepalive unpins
		for ino := fs.Ino(1); ino <= last; ino++ {
			c.Pins.HoldAgain(ino)
			c.Pins.Release(ino)
		}
		c.handleEvent(c.Session(), &fs.Event{Revocations: []fs.Revocation{{Ino: last, Seq: 1}}})
		if k := firstKeepalive(c); len(k.Releases) != 1 || !slices.Contains(k.Unpins, last) {
			t.Errorf("it releases %v, and unpins %d inodes", k.Releases, len(k.Unpins))
		}
	})
}

func TestMountUnderLimits_DropsItsReservationsAtABarrierAndReportsLateChanges(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		dropped := false
		c.hooks.DropReservations, c.hooks.Late = func() { dropped = true }, func() bool { return true }
		c.handleEvent(c.Session(), &fs.Event{Nodes: []fs.NodeInfo{}, Limits: true, Barrier: 1})
		if k := firstKeepalive(c); !dropped || !k.Late {
			t.Errorf("dropped: %t, late: %t", dropped, k.Late)
		}
	})
}

func TestAttach_IsRepeatedIfItsLeasesLapseMeanwhile(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		c.cfg.Mount.Courteous = true
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = c.serveStream(ctx, c.Session(), nil) }()
		synctest.Wait()
		must.Get(c.Getattr(t.Context(), fs.RootIno))
		stop()
		synctest.Wait()
		l.attach = func(fs.Held) { l.slept.Store(int64(time.Hour)) }
		if _, err := c.attach(t.Context(), c.Session(), nil); !errors.Is(err, fs.ErrTimeout) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestKeepalive_AnswersATidyOnlyWhenItIsDone(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		if c.handleEvent(c.Session(), &fs.Event{Tidy: 1}); firstKeepalive(c).Tidy != 0 {
			t.Error("the leader would take the deletions for committed")
		}
	})
}

func TestListOfNodes_ComesWithTheLeastNumberOfCopies(t *testing.T) {
	var n Nodes
	var got []int
	n.update(&fs.Event{Nodes: []fs.NodeInfo{}, MinReplicas: 2})
	n.OnChange(func(_ []fs.NodeInfo, minReplicas int) { got = append(got, minReplicas) })
	if n.update(&fs.Event{Nodes: []fs.NodeInfo{}, MinReplicas: 3}); !slices.Equal(got, []int{2, 3}) {
		t.Errorf("the store is told %v", got)
	}
}
