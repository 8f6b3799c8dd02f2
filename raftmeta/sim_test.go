package raftmeta

// The simulation runs whole nodes in fake time, under faults that a seed chooses. See
// consensus/DESIGN.md, "The simulation".

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/storage"
	"dfs/test/must"
	"dfs/test/tier"
)

var (
	simSeed  = flag.Uint64("raft.seed", 1, "the first seed of the simulation")
	simSeeds = flag.Uint64("raft.seeds", 8, "the number of seeds")
	simTrace = flag.Bool("raft.trace", false, "add all messages and the logs of the nodes to the transcript")
)

const (
	simLength  = 6 * time.Second // of the time with faults
	simWriters = 2
)

func TestSimulation_LosesNothingAcknowledged(t *testing.T) {
	tier.Slow.Test(t)
	simulate(t, drawFaults)
}

// Among all other faults, a pause rarely meets a valid read lease and a majority that can elect.
func TestSimulation_PausedLeadersAnswerNothingOld(t *testing.T) {
	tier.Slow.Test(t)
	simulate(t, func(*rand.Rand) []fault { return []fault{(*simulation).pauseLeader} })
}

func simulate(t *testing.T, draw func(*rand.Rand) []fault) {
	for i := range *simSeeds {
		seed := *simSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				s := newSimulation(t, seed)
				s.injectFaults(draw)
				s.recover()
				s.checkAtRest()
			})
		})
	}
}

// simulation is one run.
type simulation struct {
	c     *testCluster
	seed  uint64
	began time.Time
	calls sync.WaitGroup // callers, and faults that go on in the background

	mountClock callerClock

	// Only the test's own goroutine uses these.
	rng *rand.Rand
	all []fs.NodeID // the nodes that were ever started

	mu         sync.Mutex
	rates      faultRates
	blocked    map[link]bool
	chances    map[link]*rand.Rand           // see chance
	leaders    map[uint64]string             // server ids by term
	states     map[uint64]storage.Checkpoint // by log index
	acked      []string                      // names of the files whose creation was acknowledged
	violation  string                        // the first one
	transcript strings.Builder
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{seed: seed, began: time.Now(), rng: rand.New(rand.NewPCG(seed, 0)), blocked: map[link]bool{},
		chances: map[link]*rand.Rand{}, leaders: map[uint64]string{}, states: map[uint64]storage.Checkpoint{}}
	s.mountClock = newCallerClock()
	t.Cleanup(s.report)
	nodes, trailing, noLease := pick(s.rng, 3, 3, 3, 5), pick[uint64](s.rng, 1, 1, 2, 16), pick(s.rng, false, false, true)
	s.logf("%d nodes, %d trailing entries, NoLease %v", nodes, trailing, noLease)
	s.c = emptyCluster(t, t.TempDir(), func(cfg *Config) {
		cfg.TrailingEntries, cfg.NoLease, cfg.Timings.Commit = trailing, noLease, 50*time.Millisecond
		cfg.segmentSize, cfg.stateTableSize = 64<<10, 1<<20
		cfg.Faults = func(step string) error { s.atStep(cfg.ID, step); return s.c.fault(cfg.ID, step) }
		if *simTrace {
			cfg.Logger = slog.New(slog.NewTextHandler(s, nil))
		}
	})
	s.c.net.Route = s.route
	init := testInit()
	init.SessionTimeout = 600_000 // the callers send no keepalives
	s.c.found(nodes, init)
	s.all = s.c.ids()
	return s
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// upTo returns a positive duration of at most limit.
func upTo(rng *rand.Rand, limit time.Duration) time.Duration {
	return 1 + time.Duration(rng.Int64N(int64(limit)))
}

// injectFaults injects faults while callers write and read.
func (s *simulation) injectFaults(draw func(*rand.Rand) []fault) {
	ctx, stop := context.WithCancel(s.c.ctx())
	defer s.calls.Wait()
	defer stop()
	for range simWriters {
		session, rng := s.c.session(), rand.New(rand.NewPCG(s.seed, s.rng.Uint64()))
		s.calls.Go(func() { s.write(ctx, session, rng) })
	}
	s.calls.Go(func() { retry.Every(ctx, fast.Heartbeat/5, func() { s.read(ctx) }) })
	mount := s.c.session().Session
	s.calls.Go(func() { s.keepAlive(ctx, mount) })
	faults := draw(s.rng)
	s.setRates(drawRates(s.rng))
	for time.Since(s.began) < simLength {
		time.Sleep(upTo(s.rng, pick(s.rng, fast.Heartbeat/10, fast.Heartbeat, 4*fast.Heartbeat)))
		s.check()
		// Each fault has its own generator, so that its effects do not change the later choices.
		pick(s.rng, faults...)(s, rand.New(rand.NewPCG(s.seed, s.rng.Uint64())))
	}
}

// running returns the nodes that are open.
func (s *simulation) running() (nodes []*Node) {
	for _, id := range s.c.ids() {
		if n := s.c.node(id); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// leading returns the nodes that believe that they lead.
func (s *simulation) leading() []*Node {
	return slices.DeleteFunc(s.running(), func(n *Node) bool { return !n.IsLeader() })
}

// write creates files until ctx ends.
func (s *simulation) write(ctx context.Context, session *testSession, rng *rand.Rand) {
	for retry.Sleep(ctx, upTo(rng, fast.Heartbeat/2)) == nil {
		leaders := s.leading()
		if len(leaders) == 0 {
			continue
		}
		name := fmt.Sprint("f", session.next)
		tx := session.tx(session.create(name))
		tx.Done = tx.ID.Seq
		attempt, cancel := context.WithTimeout(ctx, fast.Heartbeat) // then another leader gets a chance
		r, err := pick(rng, leaders...).Commit(attempt, tx)
		cancel()
		if err == nil && r.Err == fs.CodeOK {
			s.mu.Lock()
			s.acked = append(s.acked, name)
			s.mu.Unlock()
		}
	}
}

func (s *simulation) acknowledged() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acked
}

// read asks all leaders for the newest acknowledged file, with and without a send time. They may
// fail, but must not deny the file.
func (s *simulation) read(ctx context.Context) {
	acked := s.acknowledged()
	for _, name := range acked[max(len(acked)-1, 0):] {
		for _, n := range s.leading() {
			for _, sent := range []fs.SendTime{s.mountClock.now(), {}} {
				s.calls.Go(func() {
					if errors.Is(n.read(fs.WithSendTime(ctx, sent), lookUp(name)), fs.ErrNotExist) {
						s.violated("%s does not find %s, which was acknowledged; sent at %+v", n.cfg.ID, name, sent)
					}
				})
			}
		}
	}
}

// keepAlive attaches a session to one leader after the other, until ctx ends.
func (s *simulation) keepAlive(ctx context.Context, session fs.Session) {
	for retry.Sleep(ctx, fast.Heartbeat/5) == nil {
		for _, n := range s.leading() {
			if r, _ := n.leader.get(); r != nil {
				s.sendKeepalives(ctx, r, session)
			}
		}
	}
}

// sendKeepalives returns when the stream ends. A leader must not acknowledge a keepalive that was
// sent after the election of a newer leader, because the newer one counts the time-out from then.
func (s *simulation) sendKeepalives(ctx context.Context, r *leaderTerm, session fs.Session) {
	attaching, cancel := context.WithTimeout(ctx, fast.Heartbeat)
	defer cancel()
	stream, err := r.leader.Attach(attaching, session, fs.Held{})
	if err != nil {
		return
	}
	defer stream.Close()
	for seq := uint64(1); retry.Sleep(ctx, fast.Heartbeat/5) == nil; seq++ {
		newest := s.newestTerm()
		if stream.Send(fs.Keepalive{Seq: seq, Sent: s.mountClock.now()}) != nil {
			return
		}
		if newest > r.term {
			s.violated("%s acknowledges a keepalive in term %d, although term %d had a leader", r.n.cfg.ID, r.term, newest)
		}
	}
}

// newestTerm returns the highest term whose leader has sent a message.
func (s *simulation) newestTerm() (newest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for term := range s.leaders {
		newest = max(newest, term)
	}
	return newest
}

func lookUp(name string) func(*storage.ReadView) error {
	return func(v *storage.ReadView) error {
		_, err := v.Lookup(fs.RootIno, name)
		return err
	}
}

// agree records the first value for a key of a table, and checks all later ones against it.
func agree[V comparable](s *simulation, what string, table map[uint64]V, key uint64, value V) {
	s.mu.Lock()
	first, known := table[key]
	if !known {
		table[key] = value
	}
	s.mu.Unlock()
	if known && first != value {
		s.violated("%s %d is both %+v and %+v", what, key, first, value)
	}
}

// calm ends all faults.
func (s *simulation) calm() {
	s.setRates(faultRates{})
	s.heal(nil)
	s.restart(nil)
}

// catchUp pauses the faults until all members have applied the log. Without such pauses, the next
// snapshot or restart would hide that a follower is stuck.
func (s *simulation) catchUp(*rand.Rand) {
	defer s.setRates(s.rates)
	s.calm()
	s.awaitCommit()
	index := s.c.leader().store.State.Applied()
	for _, n := range s.running() {
		must.Happen(s.c.t, waitMax, fmt.Sprintf("%s has applied entry %d", n.cfg.ID, index), func() bool {
			s.check()
			return n.store.State.Applied() >= index || !s.isMember(n.cfg.ID)
		})
	}
}

func (s *simulation) isMember(id fs.NodeID) bool {
	return slices.ContainsFunc(s.c.leader().adapter.Servers(), func(m raft.Server) bool { return consensus.NodeOf(m.ID) == id })
}

// recover ends all faults, and stops the nodes that are no members.
func (s *simulation) recover() {
	s.calm()
	s.awaitCommit() // it also decides the changes of members that are in doubt
	for _, id := range s.all {
		must.Happen(s.c.t, waitMax, fmt.Sprintf("%s is a member, or removed", id), func() bool {
			s.check()
			_, err := s.c.leader().Join(s.c.ctx(), s.c.info(id, ""), "test-cluster")
			return err == nil || errors.Is(err, fs.ErrRemoved)
		})
	}
	for _, id := range s.all {
		if !s.isMember(id) {
			s.c.stop(id)
		}
	}
}

// awaitCommit waits until a leader commits a new entry. Late messages may still cause elections.
func (s *simulation) awaitCommit() {
	must.Happen(s.c.t, waitMax, "a leader commits", func() bool {
		s.check()
		_, err := s.c.leader().OpenSession(s.c.ctx(), fs.Mount{})
		return err == nil
	})
}

// checkAtRest checks that all members have the same state, with all acknowledged files.
func (s *simulation) checkAtRest() {
	s.awaitCommit()
	leader := s.c.leader()
	s.c.converge()
	for _, name := range s.acked {
		if err := leader.local(lookUp(name)); err != nil {
			s.violated("%s was acknowledged: %v", name, err)
		}
	}
	s.check()
	s.c.t.Logf("%d files were acknowledged; the last term is %d, after %v", len(s.acked), leader.raft.Load().CurrentTerm(),
		time.Since(s.began).Round(time.Second))
}

// check ends the test after a violation. No fault of the simulation justifies that a node stops.
func (s *simulation) check() {
	for _, n := range s.running() {
		if len(n.Failed()) > 0 {
			s.violated("%s has stopped: %v", n.cfg.ID, <-n.Failed())
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.violation != "" {
		s.c.t.Fatal(s.violation)
	}
}

func (s *simulation) violated(format string, args ...any) {
	s.logf("VIOLATION: "+format, args...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.violation == "" {
		s.violation = fmt.Sprintf(format, args...)
	}
}

func (s *simulation) logf(format string, args ...any) { fmt.Fprintf(s, format+"\n", args...) }

// Write adds a line to the transcript.
func (s *simulation) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(&s.transcript, "%8.4f %s", time.Since(s.began).Seconds(), line)
	return len(line), nil
}

func (s *simulation) report() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.c.t.Failed() {
		s.c.t.Logf("transcript:\n%sfor details: go test ./raftmeta -run TestSimulation -raft.seed %d -raft.seeds 1 "+
			"-raft.trace -count 100 -failfast", &s.transcript, s.seed)
	}
}
