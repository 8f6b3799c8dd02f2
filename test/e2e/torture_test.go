package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/torture"
)

var (
	tortureOps = flag.Int("torture.ops", 0,
		"number of operations (200000 take about half an hour); 0: inject each fault once")
	tortureSeed = flag.Uint64("torture.seed", 0,
		"repeat the operations and faults of a run that has printed this seed (default: random)")
	tortureFault = flag.String("torture.fault", "",
		"inject only faults whose names contain this, and skip rounds without a fault")
	torturePublished = flag.Bool("torture.published", false,
		"expect other mounts to see only fsynced changes, instead of behaving like one machine")
)

// The parameters of a round. Its phases are: before a fault, during it, at its end, and after it.
const (
	tortureSession  = 3 * time.Second // session timeout of the cluster
	torturePhases   = 4
	torturePerPhase = 15 // operations of each worker
	// tortureBeforeEnd is how long before the end of a fault the workers get more operations.
	tortureBeforeEnd = 100 * time.Millisecond
	tortureRoundsMax = 12 // a planted bug must be found within so many rounds
)

// torment is a cluster with two mounts, each on its own host, and the workers on them.
type torment struct {
	t        *testing.T
	cluster  *harness.Cluster
	fabric   *harness.Fabric
	mounts   [torture.Mounts]*harness.Mount
	crew     *torture.Crew
	plan     torture.Plan
	chance   *rand.Rand
	rounds   int
	faults   map[string]int
	replaced *harness.Node // the node whose disk was replaced last
	lost     disk          // its disk before that
	result   torture.Result
	reported int                 // number of violations that were reported
	pending  chan torture.Result // result of the last round, which is checked during the current one
}

func newTorment(t *testing.T) *torment {
	seed := *tortureSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	promise := torture.Coherent
	if *torturePublished {
		promise = torture.Published
	}
	t.Logf("-torture.seed %d", seed)
	return &torment{t: t, plan: torture.Plan{Seed: seed, Promise: promise}, chance: rand.New(rand.NewPCG(seed, 1<<32)),
		faults: map[string]int{}}
}

func mountHost(mount int) string { return fmt.Sprintf("mount%d", mount) }

// staff starts the workers. They end before the mounts do.
func (s *torment) staff() {
	s.t.Helper()
	crew, err := torture.NewCrew([torture.Mounts]string{s.mounts[0].Dir, s.mounts[1].Dir}, s.plan.Promise)
	if err != nil {
		s.t.Fatal(err)
	}
	s.crew = crew
	s.t.Cleanup(func() {
		if err := crew.Close(); err != nil {
			s.t.Error(err)
		}
	})
}

func TestTorture_TwoMountsAreAsOneMachine(t *testing.T) {
	s := newTorment(t)
	s.cluster, s.fabric = harness.StartNetnsCluster(t, 3, "--session-timeout", tortureSession.String())
	for m := range s.mounts {
		s.mounts[m] = s.cluster.MountAt(mountHost(m))
	}
	s.staff()
	began := time.Now()
	faults := slices.DeleteFunc(everyFault(), func(f fault) bool { return !strings.Contains(f.name, *tortureFault) })
	for i := 0; *tortureOps == 0 && i < len(faults) || s.result.Total() < *tortureOps; i++ {
		s.round(faults[i%len(faults)])
		s.report()
	}
	s.collect()
	took := time.Since(began)
	s.result.CheckAgain()
	s.report()
	t.Logf("%d operations in %s, %.0f per second, %d rounds; %d calls returned ESTALE, %d calls have an unknown outcome, %d histories were not checked in time", s.result.Total(), took.Round(time.Millisecond),
		float64(s.result.Total())/took.Seconds(), s.rounds, s.result.Stale, s.result.InDoubt, len(s.result.Undecided()))
	t.Logf("operations: %v", s.result.Ops)
	t.Logf("faults: %v", s.faults)
	t.Logf("violations: %d", len(s.result.Violations))
	for _, h := range s.result.Undecided() {
		t.Errorf("not checked in time: %s", h)
	}
	if s.result.Stale > s.result.Total()/50 {
		t.Errorf("%d calls have returned ESTALE, more than 2%%", s.result.Stale)
	}
}

// round runs one round with a fault.
func (s *torment) round(f fault) {
	s.t.Helper()
	s.faults[f.name]++
	s.rounds++
	dir := fmt.Sprintf("r%d", s.rounds)
	s.must(s.crew.Make(dir))
	s.must(s.crew.Enter(dir))
	round := s.play(f)
	looks, err := s.crew.Look()
	s.must(err)
	round.Records = append(round.Records, looks...)
	s.must(s.crew.Leave())
	if f.begin != nil {
		s.cluster.WaitFormed(len(s.cluster.Nodes))
	}
	s.check(round)
}

// play makes the workers execute their operations, and injects the fault meanwhile.
func (s *torment) play(f fault) *torture.Round {
	s.t.Helper()
	mount := s.chance.IntN(torture.Mounts)
	round := &torture.Round{Number: s.rounds, Fault: torture.Fault{Name: f.name, Ends: -1}}
	if f.ends {
		round.Fault.Ends = mount
	}
	phases := s.plan.Round(s.rounds, torturePhases, torturePerPhase)
	round.Records = s.done(s.crew.Start(phases[0]))
	shifts := []*torture.Shift{s.crew.Start(phases[1])}
	mend := func() {}
	if f.begin != nil {
		round.Fault.From = torture.Now()
		mend = f.begin(s, mount)
		time.Sleep(f.lasts) // the duration of the fault; the test does not wait for anything here
	}
	shifts = append(shifts, s.crew.Start(phases[2]))
	if f.begin != nil {
		time.Sleep(tortureBeforeEnd) // the same
		round.Fault.To = torture.Now()
	}
	mend()
	for _, shift := range append(shifts, s.crew.Start(phases[3])) {
		round.Records = append(round.Records, s.done(shift)...)
	}
	return round
}

func (s *torment) done(shift *torture.Shift) []torture.Record {
	s.t.Helper()
	records, err := shift.Wait()
	s.must(err)
	return records
}

func (s *torment) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("round %d: %v", s.rounds, err)
	}
}

// check starts to check a round. The check runs during the next round.
func (s *torment) check(round *torture.Round) {
	s.collect()
	pending := make(chan torture.Result, 1)
	s.pending = pending
	go func() { pending <- torture.Check(s.plan.Promise, round) }()
}

// collect waits until the last round has been checked.
func (s *torment) collect() {
	if s.pending != nil {
		s.result.Add(<-s.pending)
		s.pending = nil
	}
}

// report reports new violations, and ends the test after ten of them.
func (s *torment) report() {
	s.t.Helper()
	for ; s.reported < len(s.result.Violations); s.reported++ {
		s.t.Error(s.result.Violations[s.reported])
	}
	if s.reported >= 10 {
		s.t.Fatal("the test ends after ten violations")
	}
	if s.rounds%200 == 0 {
		s.t.Logf("round %d, %d operations", s.rounds, s.result.Total())
	}
}

func TestTorture_FindsStaleCaches(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 1)
	s := newTorment(t)
	s.cluster = c
	s.mounts[0] = c.Mount()
	s.mounts[1] = c.MountBy("/proc/self/exe", []string{staleEnv + "=1"})
	s.staff()
	for len(s.result.Violations) == 0 && s.rounds < tortureRoundsMax {
		s.round(fault{name: "none"})
		s.collect()
	}
	if len(s.result.Violations) == 0 {
		t.Fatalf("%d operations on a mount that does not invalidate the kernel's cache, but no violation was found",
			s.result.Total())
	}
	t.Logf("found in round %d:\n%s", s.rounds, s.result.Violations[0])
}
