package consensus

import (
	"os"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

func TestDelays_TimeoutsFollowTheWorstForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		d := newDelays(600 * ms)
		for _, c := range []struct {
			name  string
			after time.Duration
			late  time.Duration
			extra time.Duration
		}{
			{"an idle machine", 0, 50 * ms, 0},
			{"delays that come near to the time-out", 0, 250 * ms, 450 * ms}, // four times 250 ms, in steps of 150 ms
			{"shorter ones change nothing", time.Second, 20 * ms, 450 * ms},
			{"a very busy machine", time.Second, 2 * time.Second, 2400 * ms},
			{"it is remembered in the next period", delayPeriod, 0, 2400 * ms},
			{"and forgotten after that", 2 * delayPeriod, 0, 0},
			{"a machine that was suspended", 0, time.Hour, 0},
		} {
			time.Sleep(c.after)
			d.add(c.late)
			if got := d.extra(); got != c.extra {
				t.Errorf("%s: time-outs are longer by %v, not %v", c.name, got, c.extra)
			}
		}
	})
}

func TestDelays_AMendedLinkIsNoSignOfLoad(t *testing.T) {
	d, h, now := newDelays(600*time.Millisecond), heartbeatState{}, time.Now()
	late := heartbeatReply{resp: raft.AppendEntriesResponse{Success: true}, sent: now.Add(-time.Second), at: now}
	h.finish(heartbeatReply{err: os.ErrDeadlineExceeded}, d)
	if h.finish(late, d); d.extra() != 0 {
		t.Errorf("the first reply after a failure adds %v to the time-outs", d.extra())
	}
	if h.finish(late, d); d.extra() == 0 {
		t.Error("the second late reply does not count")
	}
}

// A timer that fires late is how a process notices that it gets no processor.
func TestDelays_SleepNoticesLateTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelays(600 * time.Millisecond)
		d.sleep(t.Context(), 60*time.Millisecond)
		if d.worst[0] != 0 {
			t.Errorf("a timer on time counts as %v late", d.worst[0])
		}
	})
}

// If all messages are late, a leader that is silent for a few times as long is not dead, and does not
// step down. With constant time-outs, each round of this test would end the leader's term.
func TestBusyMachine_SilentLeaderKeepsLeading(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const heartbeat = 600 * time.Millisecond
		c := newCluster(t, 3, heartbeat)
		leader := c.leader()
		term := leader.raft.Load().CurrentTerm()
		busy := func() {
			for _, m := range c.members {
				m.delays.add(heartbeat)
				must.Happen(t, waitMax, "the time-outs have grown", func() bool {
					return m.raft.Load().ReloadableConfig().ElectionTimeout >= delayFactor*heartbeat
				})
			}
		}
		for range 3 {
			busy()
			c.setCut(leader, true)
			time.Sleep(2 * heartbeat) // the silence itself
			c.setCut(leader, false)
			c.leader()
		}
		if r := leader.raft.Load(); r.State() != raft.Leader || r.CurrentTerm() != term {
			t.Errorf("%s is %v in term %d; it led in term %d", leader.id, r.State(), r.CurrentTerm(), term)
		}

		busy()
		c.setCut(leader, true) // for good
		began := time.Now()
		c.leader()
		if took, most := time.Since(began), 4*timeoutMax*heartbeat; took > most {
			t.Errorf("a dead leader was replaced after %v, later than %v", took, most)
		}
	})
}

// Raft is told that silent followers have replied. That must prove nothing, and must end.
func TestBusyMachine_SilentFollowersProveNothing(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const heartbeat = 600 * time.Millisecond
		c := newCluster(t, 3, heartbeat)
		leader := c.leader()
		r := leader.raft.Load()
		term := r.CurrentTerm()
		leader.delays.add(heartbeat)
		sent := fs.SendTime{Clock: 1} // of a caller whose clock stands still
		must.Happen(t, waitMax, "the leader has a read lease", func() bool { return leader.HasReadLease(term, sent) })
		c.setCut(leader, true)
		cut := time.Now()
		time.Sleep(2 * heartbeat)
		if r.State() != raft.Leader {
			t.Errorf("the leader is %v", r.State())
		}
		if at, _ := leader.FollowedAt(term); at.After(cut) || leader.HasReadLease(term, sent) {
			t.Errorf("followed %v after the cut; read lease: %v", at.Sub(cut), leader.HasReadLease(term, sent))
		}
		if got := r.ReloadableConfig().HeartbeatTimeout; got != heartbeat {
			t.Errorf("the leader sends heartbeats in every tenth of %v", got)
		}
		must.Happen(t, waitMax, "the leader steps down", func() bool { return r.State() != raft.Leader })
	})
}

// Adapter.heartbeat need not excuse silent servers any more when this test fails.
func TestLibrary_CannotReloadTheLeaderLease(t *testing.T) {
	if _, ok := reflect.TypeFor[raft.ReloadableConfig]().FieldByName("LeaderLeaseTimeout"); ok {
		t.Error("hashicorp/raft can reload LeaderLeaseTimeout: set it in setTimeouts")
	}
}

// A leader of an older version sends only one heartbeat a second if all replies have NoRetryBackoff.
func TestHeartbeatReply_DoesNotLetAnOlderLeaderPause(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, testHeartbeat)
		leader, follower := c.leader(), c.follower()
		req := &raft.AppendEntriesRequest{Term: leader.raft.Load().CurrentTerm(), RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.id), Addr: []byte(addrOf(leader.id))}}
		reply := leader.sendHeartbeat(follower.id, addrOf(follower.id), req)
		if reply.err != nil || !reply.resp.Success || reply.resp.NoRetryBackoff {
			t.Errorf("the reply is %+v", reply)
		}
	})
}

// Our messages need not travel in fields of Raft's own when a new field can take them.
func TestLibrary_HasNoFieldForOurMessages(t *testing.T) {
	for message, fields := range map[reflect.Type]int{
		reflect.TypeFor[raft.RPCHeader]():              3,
		reflect.TypeFor[raft.AppendEntriesRequest]():   7,
		reflect.TypeFor[raft.AppendEntriesResponse]():  5,
		reflect.TypeFor[raft.InstallSnapshotRequest](): 10,
	} {
		if message.NumField() != fields {
			t.Errorf("%v has %d fields, not %d: see whether one is for the application", message, message.NumField(), fields)
		}
	}
}
