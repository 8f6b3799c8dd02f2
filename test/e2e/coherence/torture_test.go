package coherence

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/test/dice"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/torture"
)

var (
	tortureOps = flag.Int("torture.ops", 0,
		"number of operations (40000 take about five minutes); 0: inject each fault once")
	tortureSeed = flag.Uint64("torture.seed", 0,
		"repeat the operations and faults of a run that has printed this seed (default: random)")
	tortureFault = flag.String("torture.fault", "",
		"inject only faults whose names contain this, and skip rounds without a fault")
	tortureFocus   = flag.String("torture.focus", "", fmt.Sprintf("the focus of all rounds, one of %q", torture.Focuses))
	tortureRelease = flag.Bool("torture.release", false, "one of the three mounts is of the newest release")
)

const (
	tortureSession   = 3 * time.Second         // session timeout of the cluster
	tortureAlone     = 1200 * time.Millisecond // longer than a mount avoids the lease on a contended inode
	nameTortureOps   = 4000
	tortureRoundsMax = 12 // a planted bug must be found within so many rounds
)

// torment is a cluster with three mounts, each on its own host, and the workers on them.
type torment struct {
	t        *testing.T
	cluster  *harness.Cluster
	fabric   *harness.Fabric
	mounts   [torture.Mounts]*harness.Mount
	isOld    [torture.Mounts]atomic.Bool // the mount's worker is of the newest release
	crew     *torture.Crew
	plan     torture.Plan
	rounds   int
	absences int // rounds in which a mount has kept its work
	faults   map[string]int
	replaced *harness.Node // the node whose disk was replaced last
	lost     rig.Disk      // its disk before that
	result   torture.Result
	reported int                 // number of violations that were reported
	pending  chan torture.Result // result of the last round, which is checked during the current one
}

func newTorment(t *testing.T) *torment {
	seed := *tortureSeed
	if seed == 0 {
		seed = dice.Rand().Uint64()
	}
	t.Logf("-torture.seed %d", seed)
	plan := torture.Plan{Seed: seed, Focus: torture.Focus(*tortureFocus), AloneFor: tortureAlone}
	if plan.Focus != "" && !slices.Contains(torture.Focuses, plan.Focus) {
		t.Fatalf("-torture.focus %q: want one of %q", plan.Focus, torture.Focuses)
	}
	return &torment{t: t, plan: plan, faults: map[string]int{}}
}

// mountFlags make a mount serve metrics on its own host, and admit other users.
var mountFlags = []string{"--metrics", "127.0.0.1:7490", "-o", "allow_other"}

// directChanges returns how many changes each mount has made without a lease, since it was started.
// That depends on timing, so it is only logged.
func (s *torment) directChanges() (counts [torture.Mounts]float64) {
	for m := range counts {
		counts[m] = s.fabric.Metric(mountHost(m), mountFlags[1], "dfs_fuse_direct_changes_total")
	}
	return counts
}

func mountHost(mount int) string { return fmt.Sprintf("mount%d", mount) }

// startsOld reports whether a mount is of the newest release whenever it is mounted.
func startsOld(mount int) bool { return mount == 0 && *tortureRelease }

// staff starts the workers. They end before the mounts do.
func (s *torment) staff() {
	s.t.Helper()
	crew, err := torture.NewCrew([torture.Mounts]string{s.mounts[0].Dir, s.mounts[1].Dir, s.mounts[2].Dir})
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

func TestTorture_ThreeMountsAreAsOneMachine(t *testing.T) {
	s := newTorment(t)
	s.plan.Users = true
	s.cluster, s.fabric = harness.StartNetnsCluster(t, 3, "--session-timeout", tortureSession.String())
	for m := range s.mounts {
		s.isOld[m].Store(startsOld(m))
		if startsOld(m) {
			s.mounts[m] = harness.NewestRelease.MountAt(s.cluster, mountHost(m), mountFlags...)
		} else {
			s.mounts[m] = s.cluster.MountAt(mountHost(m), mountFlags...)
		}
	}
	s.staff()
	began := time.Now()
	faults := slices.DeleteFunc(tortureRounds(), func(f fault) bool {
		return !strings.Contains(f.name, *tortureFault)
	})
	for i := 0; *tortureOps == 0 && i < len(faults) || s.result.Total() < *tortureOps; i++ {
		s.round(faults[i%len(faults)])
		s.report()
	}
	s.collect()
	took := time.Since(began)
	s.result.CheckAgain()
	s.report()
	t.Logf("%d operations in %s and %d rounds; those on trees had %d steps", s.result.Total(), took.Round(time.Second),
		s.rounds, s.result.Steps)
	t.Logf("%d calls returned ESTALE, %d calls have an unknown outcome", s.result.Stale, s.result.InDoubt)
	t.Logf("%d conflict copies", s.result.Copies)
	t.Logf("operations: %v", s.result.Ops)
	t.Logf("faults: %v", s.faults)
	t.Logf("violations: %d", len(s.result.Violations))
	for _, h := range s.result.Undecided() {
		t.Errorf("not checked in time: %s", h)
	}
	if s.result.Stale > s.result.Total()/50 {
		t.Errorf("%d calls of failing mounts have returned ESTALE, more than 2%%", s.result.Stale)
	}
}

// tortureRounds returns the faults of the rounds. In a long run, a round without a fault comes before
// each.
func tortureRounds() (all []fault) {
	for _, f := range everyFault() {
		if *tortureOps > 0 {
			all = append(all, noFault)
		}
		all = append(all, f)
	}
	return all
}

// round runs one round with a fault.
func (s *torment) round(f fault) {
	s.t.Helper()
	s.rounds++
	s.plan.Absence = f.effect == torture.Absents
	script := s.plan.Round(s.rounds)
	injection := torture.Injection{Name: f.name, Lasts: f.lasts, Effect: f.effect, NoRedo: s.isOld[script.Victim].Load(),
		SessionTimeout: tortureSession}
	if f.aim != nil {
		injection.Begin, injection.End = f.aim(s, script.Victim)
	}
	began := time.Now()
	round, err := s.crew.Play(script, injection)
	s.faults[round.Fault.Name]++
	s.check(round)
	if errors.Is(err, torture.ErrHang) {
		harness.DescribeHang(s.mounts[:]...)
	}
	if err != nil {
		s.collect()
		s.report()
		s.t.Fatalf("round %d (%s; fault: %s): %v", s.rounds, script.Focus, f.name, err)
	}
	if *tortureOps > 0 {
		s.t.Logf("round %d (%s; fault: %s) took %s; slowest: %s; changes without a lease so far: %v", s.rounds,
			script.Focus, round.Fault.Name, time.Since(began).Round(time.Millisecond), round.Slowest(), s.directChanges())
	}
	if f.aim != nil {
		s.cluster.WaitFormed(len(s.cluster.Nodes))
	}
}

// check starts to check a round. The check runs during the next round.
func (s *torment) check(round *torture.Round) {
	s.collect()
	pending := make(chan torture.Result, 1)
	s.pending = pending
	go func() { pending <- torture.Check(round) }()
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
}

// This part of the torture needs no network namespaces, so it also runs on other kernels.
func TestNameTorture_TwoUsersAndFullDirectories(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	s := newTorment(t)
	s.cluster, s.plan.Focus, s.plan.Users, s.plan.AloneFor = c, "names", true, 0
	for m := range s.mounts {
		s.mounts[m] = c.Mount("-o", "allow_other")
	}
	s.staff()
	for s.result.Total() < max(*tortureOps, nameTortureOps) {
		s.rounds++
		round, err := s.crew.Play(s.plan.Round(s.rounds), torture.Injection{Name: noFault.name})
		s.result.Add(torture.Check(round))
		s.report()
		must.Succeed(t, err)
	}
	s.result.CheckAgain()
	s.report()
	for _, h := range s.result.Undecided() {
		t.Errorf("not checked in time: %s", h)
	}
	t.Logf("%d operations in %d rounds", s.result.Total(), s.rounds)
}

func TestTorture_FindsStaleCaches(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	s := newTorment(t)
	s.mounts[0], s.mounts[2] = c.Mount(), c.Mount()
	s.mounts[1] = c.MountBy("/proc/self/exe", []string{staleEnv + "=1"})
	s.staff()
	for len(s.result.Violations) == 0 && s.rounds < tortureRoundsMax {
		s.rounds++
		round, _ := s.crew.Play(s.plan.Round(s.rounds), torture.Injection{Name: noFault.name}) // the bug may also break the clean-up
		s.result.Add(torture.Check(round))
	}
	if len(s.result.Violations) == 0 {
		t.Fatalf("%d operations on a mount that does not invalidate the kernel's cache, but no violation was found",
			s.result.Total())
	}
	t.Logf("found in round %d:\n%s", s.rounds, s.result.Violations[0])
}
