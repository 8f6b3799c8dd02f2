package raftmeta

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

const (
	// stallMax is the promised time after which a leader that cannot commit gives way.
	stallMax = 30 * time.Second
	// electionMax is the time that tests allow for noticing a stall, and for the election after it.
	electionMax = 3 * time.Second
	// busyElectionMax is that time after the followers have raised their time-outs.
	busyElectionMax = 12 * time.Second
)

// stallWorld is a cluster with the default time-outs, in which chosen links lose large entries and
// snapshots. Padded heartbeats pass, unless the test says otherwise: they would reveal the fault early.
type stallWorld struct {
	*testCluster
	writer *testSession
	first  *Node   // the first leader
	others []*Node // its followers
	narrow atomic.Pointer[func(link) bool]
	broken atomic.Pointer[func(simnet.Message) bool]
	lost   atomic.Int64 // messages
	isMTU  atomic.Bool  // padded heartbeats and their replies are lost, too
}

func stallTest(t *testing.T, nodes int, test func(*stallWorld)) {
	stallTestWithTimeout(t, nodes, consensus.TransportTimeout, test)
}

// stallTestWithTimeout also sets how long a node waits for a reply.
func stallTestWithTimeout(t *testing.T, nodes int, timeout time.Duration, test func(*stallWorld)) {
	simnet.Test(t, func(t *testing.T) {
		w := &stallWorld{testCluster: emptyCluster(t, t.TempDir(), func(cfg *Config) {
			cfg.Timings, cfg.TrailingEntries = Timings{DiskHang: time.Hour}, 1
		})}
		w.net.Route, w.net.Timeout = w.route, timeout
		w.mend()
		init := testInit()
		init.SessionTimeout = 3_600_000 // the writer sends no keepalives
		w.found(nodes, init)
		w.writer, w.first = w.session(), w.leader()
		for _, id := range slices.DeleteFunc(w.ids(), func(id fs.NodeID) bool { return id == w.first.cfg.ID }) {
			w.others = append(w.others, w.node(id))
		}
		test(w)
	})
}

func (w *stallWorld) route(m simnet.Message) simnet.Fate {
	fate := w.testCluster.route(m)
	fate.Lost = w.isLarge(m) && (*w.narrow.Load())(link{nodeAt(m.From), nodeAt(m.To)}) || (*w.broken.Load())(m)
	if fate.Lost {
		w.lost.Add(1)
	}
	return fate
}

func (w *stallWorld) isLarge(m simnet.Message) bool {
	const jumboBytes = 8900
	switch body := m.Body.(type) {
	case *raft.AppendEntriesRequest:
		//lint:ignore SA1019 it has the padding
		isPadded := len(body.Leader) > jumboBytes
		return isPadded && w.isMTU.Load() ||
			slices.ContainsFunc(body.Entries, func(e *raft.Log) bool { return len(e.Data) > jumboBytes })
	case *raft.AppendEntriesResponse:
		return len(body.Addr) > jumboBytes && w.isMTU.Load()
	case *raft.InstallSnapshotRequest:
		return true
	}
	return false
}

func (w *stallWorld) dropLarge(on func(link) bool) { w.narrow.Store(&on) }

func (w *stallWorld) dropLargeFrom(n *Node) {
	w.dropLarge(func(l link) bool { return l.from == n.cfg.ID })
}

func (w *stallWorld) dropLargeTo(n *Node) { w.dropLarge(func(l link) bool { return l.to == n.cfg.ID }) }

func (w *stallWorld) dropAll(chosen func(simnet.Message) bool) { w.broken.Store(&chosen) }

func (w *stallWorld) mend() {
	w.dropLarge(func(link) bool { return false })
	w.dropAll(func(simnet.Message) bool { return false })
}

func (w *stallWorld) largeTx() *fs.Tx { return w.writer.tx(setBigXattr(fs.RootIno)) }

// propose makes the first leader log a large entry, and does not wait for the outcome.
func (w *stallWorld) propose() {
	ctx, cancel := context.WithTimeout(w.ctx(), 100*time.Millisecond)
	defer cancel()
	if _, err := w.first.Commit(ctx, w.largeTx()); err == nil {
		w.t.Fatal("the entry was committed at once")
	}
}

// commitWithin repeats a large transaction at any leader, as a mount does. It returns the node that
// has committed it.
func (w *stallWorld) commitWithin(limit time.Duration) *Node {
	w.t.Helper()
	tx := w.largeTx()
	for began := time.Now(); time.Since(began) < limit; time.Sleep(100 * time.Millisecond) {
		for _, id := range w.ids() {
			ctx, cancel := context.WithTimeout(w.ctx(), 200*time.Millisecond)
			r, err := w.node(id).Commit(ctx, tx)
			if cancel(); err == nil && r.Err == fs.CodeOK {
				return w.node(id)
			}
		}
	}
	w.t.Fatalf("nothing was committed for %v", limit)
	return nil
}

// staysFor fails the test if the term of the first leader ends within a time.
func (w *stallWorld) staysFor(d time.Duration) {
	w.t.Helper()
	term, _ := w.first.Leader()
	time.Sleep(d)
	if now, leads := w.first.Leader(); !leads || now != term {
		w.t.Fatalf("the leader of term %d has not stayed for %v", term, d)
	}
}

// holdAt blocks a step of some nodes until the returned function is called.
func (w *stallWorld) holdAt(step string, nodes ...*Node) (release func()) {
	ctx, release := context.WithCancel(w.ctx())
	for _, n := range nodes {
		w.onStep(n.cfg.ID, step, func() error { <-ctx.Done(); return nil })
	}
	return release
}

// replaceFirst cuts the first leader off until another node leads.
func (w *stallWorld) replaceFirst() {
	w.setCut(w.first.cfg.ID, true)
	must.Happen(w.t, waitMax, "the first leader steps down", func() bool { return !w.first.isRaftLeader() })
	w.leader()
	w.setCut(w.first.cfg.ID, false)
}

// electFirst makes the first leader win an election, without waiting until it serves.
func (w *stallWorld) electFirst() {
	time.Sleep(15 * time.Second) // longer than Raft's pause after failed messages
	w.leader().HandOverTo(w.first.cfg.ID)
	must.Happen(w.t, electionMax, "the first leader is elected again", w.first.isRaftLeader)
}

// leaveBehind makes a follower lack an entry, and returns when Raft's sender for that follower begins
// its longest pause, of ten seconds.
func (w *stallWorld) leaveBehind(n *Node) {
	w.dropLargeTo(n)
	w.must(w.first, w.largeTx())
	time.Sleep(2 * time.Minute)
	before := w.lost.Load()
	must.Happen(w.t, waitMax, "another message is lost", func() bool { return w.lost.Load() > before })
	time.Sleep(w.net.Timeout + time.Second)
}

func TestFailedHandOver_DoesNotStopALaterTerm(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.leaveBehind(w.others[0])
		w.first.HandOverTo(w.others[0].cfg.ID)
		w.mend()
		w.replaceFirst()
		w.electFirst()
		if n := w.commitWithin(electionMax); n != w.first {
			w.t.Fatalf("%s leads", n.cfg.ID)
		}
	})
}

// springTrap leaves the first leader's Raft in a transfer that never ends, and elects it again.
func (w *stallWorld) springTrap() {
	rf, next := w.first.raft.Load(), w.others[0]
	w.leaveBehind(next)
	for range 2 {
		if rf.LeadershipTransferToServer(next.server, raft.ServerAddress(next.cfg.Addr)).Error() == nil {
			w.t.Fatal("a follower that lacks entries has taken over")
		}
		time.Sleep(time.Millisecond)
	}
	w.mend()
	w.replaceFirst()
	w.electFirst()
	if err := rf.Barrier(0).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		w.t.Fatalf("a barrier ends with %v, so hashicorp/raft ends failed transfers now: see docs/dev/workarounds.md", err)
	}
}

func TestLibrary_StaysInAFailedTransfer(t *testing.T) {
	stallTest(t, 3, (*stallWorld).springTrap)
}

func TestStalledLeader_GivesWayIfRaftRefusesItsBarrier(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.springTrap()
		w.commitWithin(stallMax + electionMax)
	})
}

func TestStalledLeader_GivesWayIfItsEarlierTermDoesNotEnd(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		r, _ := w.first.leader.get()
		r.loops.Go(func() { <-w.ctx().Done() })
		w.replaceFirst()
		w.electFirst()
		w.commitWithin(stallMax + electionMax)
	})
}

func TestStalledLeader_GivesWayAfter30Seconds(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		stallTest(t, nodes, func(w *stallWorld) {
			w.dropLargeFrom(w.first)
			w.propose()
			w.staysFor(stallMax - time.Second)
			w.commitWithin(time.Second + electionMax)
			w.mend()
			w.converge()
		})
	}
}

// The stalled node gets all entries, so its log would let it win.
func TestStalledLeader_IsNotElectedAgain(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.dropLargeFrom(w.first)
		w.commitWithin(stallMax + electionMax)
		for range 12 {
			w.converge()
			old := w.leader().cfg.ID
			w.setCut(old, true)
			if w.leader() == w.first {
				w.t.Fatal("the stalled node has won an election")
			}
			w.setCut(old, false)
			time.Sleep(5 * time.Second)
			n := w.leader()
			if n.HandOverTo(w.first.cfg.ID); w.commitWithin(time.Second) != n {
				w.t.Fatal("a hand-over to the stalled node has ended the term")
			}
			if n.transferLeadership(); w.leader().cfg.ID != old {
				w.t.Fatal("a hand-over to any voter has not reached the sound one")
			}
		}
	})
}

// The large entry is not committed, but stands before the barrier of the next term.
func TestStalledLeader_GivesWayIfItsBarrierIsNotCommitted(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.dropLargeFrom(w.first)
		w.propose()
		w.setCut(w.others[0].cfg.ID, true)
		w.setCut(w.others[1].cfg.ID, true)
		must.Happen(w.t, waitMax, "it steps down", func() bool { return !w.first.isRaftLeader() })
		w.setCut(w.others[0].cfg.ID, false)
		must.Happen(w.t, waitMax, "it is elected again", w.first.isRaftLeader)
		w.setCut(w.others[1].cfg.ID, false)
		w.commitWithin(stallMax + busyElectionMax) // the followers have measured late heartbeats
	})
}

func TestStalledLeader_LeadsAgainIfNoOtherNodeCan(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.dropLargeFrom(w.first)
		next := w.commitWithin(stallMax + electionMax)
		w.mend()
		behind := w.others[1-slices.Index(w.others, next)]
		w.dropLargeTo(behind)
		w.commitWithin(15 * time.Second)
		w.stop(next.cfg.ID)
		w.mend()
		if n := w.commitWithin(busyElectionMax + electionMax); n != w.first {
			w.t.Fatalf("%s leads without the last entry", n.cfg.ID)
		}
	})
}

func TestStalledLeader_TakesOverAgainLater(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.dropLargeFrom(w.first)
		w.commitWithin(stallMax + electionMax)
		w.mend()
		time.Sleep(10 * time.Minute)
		w.electFirst()
		w.commitWithin(electionMax)
	})
}

func TestStalledServer_IsNotChosenByTheWitness(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		witness, server := w.others[0], w.others[1]
		w.joinAs(witness.cfg.ID, true)
		w.report(w.first, fs.Load{MetaFreeBytes: 2 << 40}) // so the witness prefers it
		w.report(server, fs.Load{MetaFreeBytes: 1 << 40})
		w.dropLargeFrom(w.first)
		w.commitWithin(stallMax + electionMax)
		time.Sleep(15 * time.Second)
		server.HandOverTo(witness.cfg.ID)
		time.Sleep(electionMax)
		if n := w.commitWithin(time.Second); n != server {
			w.t.Fatalf("%s leads, not the sound server %s", n.cfg.ID, server.cfg.ID)
		}
	})
}

func (w *stallWorld) report(n *Node, load fs.Load) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gossip[n.cfg.ID] = fs.NodeInfo{ID: n.cfg.ID, State: fs.NodeAlive, Load: load}
}

// A new leader could not commit its barrier, and so would not even serve reads.
func TestStalledLeader_StaysIfTheOthersCouldNotCommit(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		fault func(*stallWorld)
	}{
		"two voters": {2, func(w *stallWorld) { w.dropLargeFrom(w.first) }},
		"a follower is down": {3, func(w *stallWorld) {
			w.stop(w.others[0].cfg.ID)
			w.dropLargeFrom(w.first)
		}},
		"a follower's disk is full": {3, func(w *stallWorld) {
			w.dropLargeFrom(w.first)
			w.propose()
			w.report(w.others[0], fs.Load{MetaFull: true})
		}},
		"the followers' disks hang": {3, func(w *stallWorld) { w.holdAt("log.write", w.others...) }},
	} {
		t.Run(name, func(t *testing.T) {
			stallTest(t, c.nodes, func(w *stallWorld) {
				w.isMTU.Store(true)
				c.fault(w)
				w.propose()
				w.staysFor(3 * stallMax)
				must.Succeed(w.t, w.first.read(w.ctx(), func(*storage.ReadView) error { return nil }))
			})
		})
	}
}

// No entries wait, because the large requests of mounts do not arrive.
func TestLeaderWithoutLargePackets_GivesWayWhileIdle(t *testing.T) {
	for _, drop := range []func(*stallWorld, *Node){(*stallWorld).dropLargeFrom, (*stallWorld).dropLargeTo} {
		stallTest(t, 3, func(w *stallWorld) {
			w.isMTU.Store(true)
			drop(w, w.first)
			w.staysFor(stallMax - 6*time.Second)
			time.Sleep(6*time.Second + electionMax)
			if w.leader() == w.first {
				w.t.Fatal("it still leads")
			}
			w.first = w.leader()
			w.staysFor(3 * stallMax) // one follower without large packets is no reason to give way
		})
	}
}

// With TLS, such a leader loses its connections one by one.
func TestLeaderWithoutLargePackets_GivesWayIfOnlyGossipHearsAFollower(t *testing.T) {
	for _, isIdle := range []bool{false, true} {
		stallTest(t, 3, func(w *stallWorld) {
			w.isMTU.Store(isIdle)
			w.report(w.others[0], fs.Load{})
			w.dropLargeFrom(w.first)
			w.dropAll(func(m simnet.Message) bool {
				return nodeAt(m.From) == w.first.cfg.ID && nodeAt(m.To) == w.others[0].cfg.ID
			})
			if !isIdle {
				w.propose()
			}
			time.Sleep(stallMax)
			w.commitWithin(electionMax)
		})
	}
}

func TestLeaderWithoutHeartbeats_GivesWayAlthoughEntriesPass(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.dropAll(func(m simnet.Message) bool {
			req, ok := m.Body.(*raft.AppendEntriesRequest)
			return ok && req.PrevLogEntry == 0 && nodeAt(m.From) == w.first.cfg.ID
		})
		w.staysFor(stallMax / 2)
		time.Sleep(stallMax/2 + electionMax)
		if w.first.IsLeader() || w.leader() == w.first {
			w.t.Fatal("it still leads")
		}
	})
}

func TestLeaderWithoutLargePackets_StaysAfterShortFaults(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.isMTU.Store(true)
		for range 5 {
			w.dropLargeFrom(w.first)
			w.staysFor(stallMax / 2)
			w.mend()
			w.staysFor(stallMax / 3)
		}
	})
}

func TestClusterWithoutLargePackets_KeepsALeaderAfterEachHasTried(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.isMTU.Store(true)
		w.dropLarge(func(link) bool { return true })
		time.Sleep(3*(stallMax+electionMax) + busyElectionMax)
		w.first = w.leader()
		w.staysFor(6 * time.Minute)
		w.must(w.first, w.writer.tx(w.writer.create("small")))
	})
}

func TestStalledLeader_GivesWayWhenAMajorityReturns(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		w.stop(w.others[0].cfg.ID)
		w.dropLargeFrom(w.first)
		w.propose()
		w.staysFor(2 * stallMax)
		w.start(w.others[0].cfg.ID)
		w.commitWithin(stallMax + electionMax)
	})
}

func TestLeader_StaysWhileAFollowerInstallsASnapshot(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		late := w.others[0]
		w.setCut(late.cfg.ID, true)
		for range 4 {
			w.must(w.first, w.largeTx())
		}
		must.Succeed(w.t, w.first.raft.Load().Snapshot().Error())
		release := w.holdAt("restore.filled", late)
		w.setCut(late.cfg.ID, false)
		w.dropLargeTo(w.others[1])
		w.propose()
		w.staysFor(3 * stallMax)
		release()
		if n := w.commitWithin(stallMax); n != w.first {
			w.t.Fatalf("%s leads", n.cfg.ID)
		}
	})
}

// The followers reply to a probe before Raft sends the entries again.
func TestLeader_StaysWhenTheFollowersAreFreeAgain(t *testing.T) {
	for i := range 4 {
		stallTest(t, 3, func(w *stallWorld) {
			release := w.holdAt("log.write", w.others...)
			w.propose()
			w.staysFor(4*stallMax + time.Duration(i)*2900*time.Millisecond)
			release()
			w.staysFor(stallMax)
		})
	}
}

func TestHandOver_SucceedsUnderLoad(t *testing.T) {
	stallTest(t, 3, func(w *stallWorld) {
		next := w.others[0]
		w.onStep(next.cfg.ID, "log.write", func() error { time.Sleep(20 * time.Millisecond); return nil })
		term, _ := w.first.Leader()
		ended := make(chan error)
		go func() {
			var err error
			for err == nil {
				_, err = w.first.OpenSession(w.ctx(), fs.Mount{})
			}
			ended <- err
		}()
		time.Sleep(50 * time.Millisecond)
		w.first.HandOverTo(next.cfg.ID)
		if now, _ := w.leader().Leader(); w.leader() != next || now != term+1 {
			w.t.Fatalf("%s leads in term %d, after term %d", w.leader().cfg.ID, now, term)
		}
		if err := <-ended; !errors.Is(err, fs.ErrNotLeader) {
			w.t.Errorf("the call that waited: %v", err)
		}
	})
}

func TestLeader_StaysWhileCommitsAreSlow(t *testing.T) {
	stallTestWithTimeout(t, 3, stallMax, func(w *stallWorld) {
		for _, n := range w.others {
			w.onStep(n.cfg.ID, "log.write", func() error { return retry.Sleep(w.ctx(), stallMax-5*time.Second) })
		}
		for range 12 { // some entry waits all the time
			w.propose()
			w.staysFor(10 * time.Second)
		}
	})
}

func TestLeader_StaysDuringALongApply(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		stallTest(t, nodes, func(w *stallWorld) {
			release := w.holdAt("apply.after", w.first)
			entry := command.EncodeBatch(command.Batch{command.Encode(&command.OpenSession{})})
			for range 200 { // more than Raft queues for the state machine, so its main goroutine waits
				go w.first.raft.Load().Apply(entry, 0)
				go w.first.raft.Load().Apply(entry, 0)
				time.Sleep(time.Millisecond)
			}
			for range 18 {
				w.propose()
				w.staysFor(5 * time.Second)
			}
			release()
			w.commitWithin(electionMax)
		})
	}
}
