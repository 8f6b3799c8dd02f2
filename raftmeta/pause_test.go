package raftmeta

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// pause is a time in which the clock of a node stands still.
type pause struct {
	from, to time.Time // to is zero while the pause lasts
}

// since is time.Since by the clock of a node.
func (c *testCluster) since(id fs.NodeID, t time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := time.Since(t)
	for _, p := range c.pauses[id] {
		length := min(time.Since(p.from), time.Since(t))
		if !p.to.IsZero() {
			length -= time.Since(p.to)
		}
		elapsed -= max(length, 0)
	}
	return elapsed
}

// pause imitates the pause of a leader's virtual machine. The caller must cut the node off. Fake
// time has only one clock, so the clock of the read lease stops, and Raft's main goroutine hangs
// instead of noticing its time-outs. A call during the pause stands for one that arrives just after
// its end.
func (c *testCluster) pause(n *Node) (resume func()) {
	id, p, resumed := n.cfg.ID, &pause{from: time.Now()}, make(chan struct{})
	c.mu.Lock()
	c.pauses[id] = append(c.pauses[id], p)
	c.mu.Unlock()
	c.onStep(id, "log.store", func() error { <-resumed; return nil })
	go n.raft.Load().Apply(command.EncodeBatch(command.Batch{command.Encode(&command.OpenSession{})}), 0)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.to = time.Now()
		close(resumed)
	}
}

// callerClock is the clock of a mount's machine.
type callerClock struct {
	id    uint64
	began time.Time
}

var callerClocks atomic.Uint64

func newCallerClock() callerClock { return callerClock{callerClocks.Add(1), time.Now()} }

func (c callerClock) now() fs.SendTime { return fs.SendTime{Clock: c.id, At: time.Since(c.began)} }

// sent returns the context of a call that is sent now.
func (c callerClock) sent(ctx context.Context) context.Context { return fs.WithSendTime(ctx, c.now()) }

// By its own clock, a leader that resumes still has its read lease.
func TestPausedLeader_DoesNotAnswerFromThePast(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Timings.Operation = time.Second })
		s, old, busy := c.session(), c.leader(), newCallerClock()
		stream := c.attach(s.Session)
		must.Do(beat(stream, 1))
		for range 3 {
			must.Get(old.Getattr(busy.sent(c.ctx()), fs.RootIno))
			must.Get(old.Getattr(c.ctx(), fs.RootIno))
		}
		c.setCut(old.cfg.ID, true)
		defer c.pause(old)()
		c.must(c.leader(), s.tx(s.create("new")))
		lookUp := func(ctx context.Context) error { _, err := old.Lookup(ctx, fs.RootIno, "new"); return err }
		for _, call := range []struct {
			what string
			do   func() error
		}{
			{"a read of a mount that was busy", func() error { return lookUp(busy.sent(c.ctx())) }},
			{"its next read", func() error { return lookUp(busy.sent(c.ctx())) }},
			{"a read of another mount", func() error { return lookUp(newCallerClock().sent(c.ctx())) }},
			{"a read without a send time", func() error { return lookUp(c.ctx()) }},
			{"the list of locks", func() error { _, err := old.Locks(c.ctx(), 0, 1); return err }},
			{"a keepalive", func() error { return stream.Send(fs.Keepalive{Seq: 2, Sent: busy.now()}) }},
		} {
			if !old.IsLeader() {
				t.Fatal("the paused leader has noticed: this tests nothing")
			}
			if err := call.do(); !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("%s: %v", call.what, err)
			}
		}
	})
}

func TestBusyMount_RarelyWaitsForHeartbeats(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Timings.Heartbeat = 600 * time.Millisecond })
		n, clock, stream := c.leader(), newCallerClock(), c.attach(c.session().Session)
		waited := 0
		for seq := range uint64(1000) { // a second, so three read leases
			time.Sleep(time.Millisecond)
			began := time.Now()
			if seq%2 == 0 {
				must.Do(stream.Send(fs.Keepalive{Seq: seq + 1, Sent: clock.now(), Unpins: []fs.Ino{2}}))
			} else {
				must.Get(n.Getattr(clock.sent(c.ctx()), fs.RootIno))
			}
			if time.Since(began) > 0 {
				waited++
			}
		}
		if waited > 3*2 {
			t.Errorf("%d calls have waited", waited)
		}
	})
}

// The keepalives of a stream are handled in order. So one that waits for regular heartbeats would
// delay the release of a lease.
func TestIdleMounts_ShareHeartbeatsAndGetRepliesSoon(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const heartbeat, mounts = 600 * time.Millisecond, 100
		c := emptyCluster(t, t.TempDir(), func(cfg *Config) { cfg.Timings.Heartbeat = heartbeat })
		var heartbeats atomic.Int64
		c.net.Route = func(m simnet.Message) simnet.Fate {
			if req, ok := m.Body.(*raft.AppendEntriesRequest); ok && req.PrevLogEntry == 0 {
				heartbeats.Add(1)
			}
			return c.route(m)
		}
		c.found(3, testInit())
		var streams []fs.Stream
		for range mounts {
			stream := c.attach(must.Get(c.leader().OpenSession(c.ctx(), fs.Mount{})))
			must.Do(beat(stream, 1))
			streams = append(streams, stream)
		}
		heartbeats.Store(0)
		var sending sync.WaitGroup
		for _, stream := range streams {
			time.Sleep(time.Millisecond)
			sending.Go(func() {
				began := time.Now()
				if err := beat(stream, 2); err != nil || time.Since(began) > heartbeat/25 {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		}
		sending.Wait()
		if rounds := heartbeats.Load() / 2; rounds > mounts/4 {
			t.Errorf("%d keepalives have caused %d rounds of heartbeats", mounts, rounds)
		}
	})
}
