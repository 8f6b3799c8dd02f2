package consensus

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

const testHeartbeat = 150 * time.Millisecond

// loneReceiver returns a receiver that believes every leader, and gets messages only from the test.
func loneReceiver(current func() *Raft, d *delays, hold time.Duration) *receiver {
	return newReceiver(&Adapter{}, &voter{raft: current, out: make(inbox), restored: &restored{}, delays: d, hold: hold}, nil)
}

type syncingNode struct {
	localNode
	wait func() error
}

func (n syncingNode) waitSynced() error { return n.wait() }

// receiveVote passes a request for a vote through a receiver, and returns it as Raft gets it.
func receiveVote(t *testing.T, g *receiver, m *raft.RequestVoteRequest) *raft.RequestVoteRequest {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() { defer close(done); g.receive(ctx, raft.RPC{Command: m}) }()
	rpc := <-g.out
	<-done
	return rpc.Command.(*raft.RequestVoteRequest)
}

func header(id raft.ServerID) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(addrOf(id))}
}

func TestReceiver_AcceptsTransfersOnlyDirectlyAfterAMarkedTerm(t *testing.T) {
	g := loneReceiver(func() *Raft { return nil }, newDelays(time.Second), time.Second)
	if receiveVote(t, g, &raft.RequestVoteRequest{Term: 6, LeadershipTransfer: true}).LeadershipTransfer {
		t.Error("a transfer was accepted although no leader hands over")
	}
	g.voter.readMark(markHandover(&raft.AppendEntriesRequest{Term: 5}))
	m := &raft.RequestVoteRequest{Term: 6, LeadershipTransfer: true}
	if !receiveVote(t, g, m).LeadershipTransfer {
		t.Error("the transfer from the leader of term 5 was not accepted")
	}
	if receiveVote(t, g, &raft.RequestVoteRequest{Term: 7, LeadershipTransfer: true}).LeadershipTransfer {
		t.Error("a transfer was accepted in the term after the successor's")
	}
	g.voter.readMark(markHandover(&raft.AppendEntriesRequest{Term: 4}))
	if !receiveVote(t, g, m).LeadershipTransfer {
		t.Error("an older mark replaced a newer one")
	}
}

func TestReceiver_RefusesALateTimeoutNow(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, testHeartbeat)
		leader, f := c.leader(), c.follower()
		term := f.raft.Load().CurrentTerm()
		err := leader.network.TimeoutNow(f.id, addrOf(f.id), &raft.TimeoutNowRequest{RPCHeader: header(leader.id)},
			&raft.TimeoutNowResponse{})
		if !errors.Is(err, fs.ErrStale) {
			t.Fatalf("a transfer although the leader does not hand over: %v", err)
		}
		if got := f.raft.Load().CurrentTerm(); got != term {
			t.Errorf("the term went from %d to %d", term, got)
		}
	})
}

// A node that has left its leader must not answer as if it still followed the leader.
func TestReceiver_WithholdsTheAnswerOfACandidate(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, testHeartbeat)
		f := c.follower()
		heartbeat := func(term uint64) error {
			reply := make(chan raft.RPCResponse, 1)
			f.voter.heartbeat(raft.RPC{RespChan: reply, Command: &raft.AppendEntriesRequest{
				RPCHeader: header("n9"), Term: term}}, func(rpc raft.RPC) {
				rpc.Respond(&raft.AppendEntriesResponse{Term: term, Success: true}, nil)
			}, f.annotateHeartbeat)
			return (<-reply).Error
		}
		term := f.raft.Load().CurrentTerm()
		if err := heartbeat(term); err != nil {
			t.Errorf("a follower's answer in its term: %v", err)
		}
		if err := heartbeat(term - 1); err == nil {
			t.Error("a success in an older term was passed on")
		}
		c.setCut(f, true)
		must.Happen(t, waitMax, "it is a candidate", func() bool { return f.raft.Load().State() == raft.Candidate })
		if err := heartbeat(f.raft.Load().CurrentTerm()); err == nil {
			t.Error("a candidate's success was passed on")
		}
	})
}

// Raft panics if a heartbeat finds its store closed.
func TestAwaitHeartbeats_OutlastsOneThatIsBeingHandled(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		f := newCluster(t, 3, testHeartbeat).follower()
		began, isHandled := make(chan struct{}), new(atomic.Bool)
		go f.voter.heartbeat(raft.RPC{}, func(raft.RPC) {
			close(began)
			for range 1000 {
				runtime.Gosched()
			}
			isHandled.Store(true)
		}, nil)
		<-began
		f.AwaitHeartbeats()
		if !isHandled.Load() {
			t.Error("the heartbeat is still being handled")
		}
	})
}

// A slow disk stores a vote while the old leader returns. This node must not answer its heartbeats as
// if it still followed it: two such answers would give it a read lease, beside the new leader that
// gets the vote.
func TestReceiver_AnswersNoHeartbeatWhileAVoteIsStored(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, testHeartbeat)
		leader, f := c.leader(), c.follower()
		other := c.members[0]
		for _, m := range c.members {
			if m != leader && m != f {
				other = m
			}
		}
		c.setCut(f, true)
		must.Happen(t, waitMax, "the follower is a candidate", func() bool { return f.raft.Load().State() == raft.Candidate })

		storing, stored := make(chan struct{}, 16), make(chan struct{})
		slow := func() { storing <- struct{}{}; <-stored }
		f.votes.beforeWrite.Store(&slow)
		term := f.raft.Load().CurrentTerm()
		voted := make(chan raft.RPCResponse, 1)
		go f.receiver.receive(t.Context(), raft.RPC{RespChan: voted, Command: &raft.RequestVoteRequest{
			RPCHeader: header(other.id), Term: term + 1, LastLogIndex: 1 << 30, LastLogTerm: term + 1}})
		<-storing

		replies := make(chan raft.RPCResponse, 2)
		for range 2 {
			go (*f.network.onHeartbeat.Load())(raft.RPC{RespChan: replies,
				Command: &raft.AppendEntriesRequest{RPCHeader: header(leader.id), Term: term}})
		}
		refused := func(reply raft.RPCResponse) {
			t.Helper()
			if m := reply.Response.(*raft.AppendEntriesResponse); reply.Error == nil && m.Success {
				t.Error("the node follows the old leader while, or after, it votes against it")
			}
		}
		select {
		case reply := <-replies:
			refused(reply)
			replies <- reply
		case <-time.After(50 * time.Millisecond): // no answer before the vote is stored, as it should be
		}
		close(stored)
		refused(<-replies)
		refused(<-replies)
		if reply := <-voted; !reply.Response.(*raft.RequestVoteResponse).Granted {
			t.Error("the vote was not granted, so this test shows nothing")
		}
	})
}

// Between the moment when Raft's main goroutine finds the leader silent and the moment when it leaves
// the leader, heartbeats may still be answered. These answers are promises, too.
func TestReceiver_KeepsAPromiseThatRaftDoesNotKnow(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, time.Second)
		f, leader := c.follower(), c.leader()
		ask := func(id raft.ServerID, hold time.Duration) (reached bool) {
			own := loneReceiver(f.raft.Load, f.delays, hold)
			own.voter.promised.Store(f.voter.promised.Load())
			time.Sleep(time.Nanosecond) // the promise may have been made at this very moment
			reply := make(chan raft.RPCResponse, 1)
			done := make(chan struct{})
			go func() {
				defer close(done)
				own.receive(t.Context(), raft.RPC{RespChan: reply, Command: &raft.RequestVoteRequest{RPCHeader: header(id), Term: 1}})
			}()
			select {
			case rpc := <-own.out:
				rpc.Respond(&raft.RequestVoteResponse{}, nil)
				reached = true
			case <-done:
			}
			if m := (<-reply).Response.(*raft.RequestVoteResponse); m.Granted {
				t.Error("the vote was granted")
			}
			return reached
		}
		if ask("x", time.Hour) {
			t.Error("another node's request for a vote reached Raft directly after the leader's heartbeat")
		}
		if !ask(leader.id, time.Hour) {
			t.Error("the leader's own request was refused")
		}
		if !ask("x", time.Nanosecond) {
			t.Error("the promise does not end")
		}
		request := &raft.RequestVoteRequest{RPCHeader: header(f.id), Term: 1}
		err := f.RequestVote(leader.id, addrOf(leader.id), request, &raft.RequestVoteResponse{})
		if !errors.Is(err, fs.ErrBusy) {
			t.Errorf("the node is a candidate against a leader whose heartbeat it has just answered: %v", err)
		}
		request.LeadershipTransfer = true
		if err := f.RequestVote(leader.id, addrOf(leader.id), request, &raft.RequestVoteResponse{}); err != nil {
			t.Errorf("a leadership transfer: %v", err)
		}
	})
}

// A node with a promise refuses pre-votes without Raft, but remembers the candidate. The receiver
// under test gets no heartbeats, which would replace the promise.
func TestReceiver_RefusesPreVotesDuringAPromise(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		f := newCluster(t, 3, testHeartbeat).follower()
		own := loneReceiver(f.raft.Load, newDelays(time.Second), time.Second)
		own.preVotes, own.out = f.preVotes, make(inbox, 1)
		own.voter.promised.Store(&promise{"n9", time.Now().Add(time.Hour)})
		reply := make(chan raft.RPCResponse, 1)
		rpc := raft.RPC{RespChan: reply}
		own.preVote(t.Context(), rpc, candidate("x", 100))
		if len(own.out) > 0 {
			t.Fatal("it was left to Raft")
		}
		if resp, ok := (<-reply).Response.(*raft.RequestPreVoteResponse); !ok || resp.Granted ||
			resp.Term != f.raft.Load().CurrentTerm() {
			t.Errorf("answered %v", resp)
		}
		if !f.preVotes.hasBetterRival(rank{term: 4, index: 99}) {
			t.Error("it does not remember the candidate")
		}
		own.preVote(t.Context(), rpc, candidate("n9", 100))
		if len(own.out) == 0 {
			t.Error("the leader's own request was refused")
		}
	})
}

// A node that has led may still be writing entries. Its answer to a new leader's message says that
// it has them, so Raft must get the message only afterwards.
func TestReceiver_OfADeposedLeader_WaitsForItsOwnWrite(t *testing.T) {
	g := loneReceiver(func() *Raft { return nil }, newDelays(time.Second), time.Second)
	written := make(chan struct{})
	g.node = syncingNode{g.node, func() error { <-written; return nil }}
	go g.receive(t.Context(), raft.RPC{Command: &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 7, PrevLogTerm: 4}})
	select {
	case <-g.out:
		t.Error("Raft got the message while the node was still writing")
	case written <- struct{}{}:
		<-g.out
	}
	g.node = syncingNode{g.node, func() error { return fs.ErrNoSpace }}
	reply := make(chan raft.RPCResponse, 1)
	g.receive(t.Context(), raft.RPC{RespChan: reply, Command: &raft.AppendEntriesRequest{Term: 5,
		PrevLogEntry: 7, PrevLogTerm: 4}})
	if a := <-reply; !errors.Is(a.Error, fs.ErrNoSpace) {
		t.Errorf("after a failed write the answer is %v", a.Error)
	}
}

// hashicorp/raft handles heartbeats outside of its main goroutine. If that were still in its
// leader's loop when a heartbeat raises the term, it would store the next command in the term of
// the new leader. The new leader's own entry at this index would then count as a duplicate, and the
// states would differ.
func TestLeader_DeposedByAHeartbeat_StoresNoCommandInTheNewTerm(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, time.Second)
		leader, f := c.leader(), c.follower()
		r := leader.raft.Load()
		term := r.CurrentTerm() + 1
		reply := make(chan raft.RPCResponse, 1)
		(*leader.network.onHeartbeat.Load())(raft.RPC{RespChan: reply,
			Command: &raft.AppendEntriesRequest{RPCHeader: header(f.id), Term: term}})
		<-reply
		_ = r.Apply([]byte("x"), 0).Error() // on a slow machine, this node may lead again, in a later term
		log := leader.votes.StableStore.(*raft.InmemStore)
		last, err := log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		for i := uint64(1); i <= last; i++ {
			var entry raft.Log
			if err := log.GetLog(i, &entry); err != nil || entry.Term == term {
				t.Errorf("entry %d is %+v, %v; another node leads in term %d", i, entry, err, term)
			}
		}
	})
}
