package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/dice"
	"dfs/test/harness"
)

const (
	diskBytes = 2 << 30
	// keptRounds is how many older rounds are checked again after each round.
	keptRounds = 2
)

// run is a cluster in which something fails in each round, while writers work on all mounts.
type run struct {
	t       *testing.T
	cluster *harness.Cluster
	nodes   []*harness.Node  // the members of the cluster
	mounts  []*harness.Mount // of the writers
	checker *harness.Mount   // mounted only while the files are checked
	chance  *rand.Rand
	pause   time.Duration // of the writers, after each acknowledged record

	crews []*crew // of the current round, one for each mount
	old   []*crew // of the last rounds; their files still exist
	notes string  // directory
	round int

	acked, failed int // records and operations, in all rounds
	lost          int // records that were never acknowledged
}

// mustRun makes a test that was asked for fail instead of being skipped, for example without root.
func mustRun(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		if *cycles > 0 && t.Skipped() {
			t.Error("nothing was tested; see above for what is missing")
		}
	})
}

func newRun(t *testing.T, c *harness.Cluster, mounts ...*harness.Mount) *run {
	t.Helper()
	chosen := *seed
	if chosen == 0 {
		chosen = dice.Rand().Uint64()
	}
	t.Logf("seed %d", chosen)
	r := &run{t: t, cluster: c, nodes: c.Nodes, mounts: mounts, chance: rand.New(rand.NewPCG(chosen, 0)),
		notes: filepath.Join(c.Dir, "notes")}
	if err := os.Mkdir(r.notes, 0o700); err != nil {
		t.Fatal(err)
	}
	r.checker = c.Mount()
	r.checker.Unmount()
	return r
}

// wait waits for a random time, so that a failure begins or ends at any moment of the writers' work.
func (r *run) wait(most time.Duration) { time.Sleep(time.Duration(r.chance.Int64N(int64(most)))) }

// during makes something fail, and mends it, while writers work. The writers must be able to go on
// after that. Then it checks on a new mount what is left of their records.
func (r *run) during(failure func()) {
	r.t.Helper()
	r.round++
	r.crews = nil
	for i, m := range r.mounts {
		r.crews = append(r.crews, startCrew(r.t, m.Dir, filepath.Join(r.notes, fmt.Sprintf("r%d-%d", r.round, i)), r.pause))
	}
	for _, c := range r.crews {
		c.waitForProgress()
	}
	r.mounts[0].SwitchTrashOff(filepath.Base(r.crews[0].notes)) // so that the failure also meets the deletion of blobs
	failure()
	r.cluster.WaitFormed(len(r.nodes))
	for _, c := range r.crews {
		c.waitForProgress()
	}
	for _, c := range r.crews {
		c.stop()
		acked, _, failed := c.read().count()
		r.acked += acked
		r.failed += failed
	}
	r.check()
}

func (r *run) check() {
	r.t.Helper()
	r.checker.Start(nil)
	for i, c := range r.crews {
		r.lost += r.judge(c.check(r.checker.Dir))
		r.judge(c.check(r.mounts[i].Dir)) // its caches must be right, too
	}
	for _, c := range r.old {
		r.judge(c.check(r.checker.Dir))
	}
	r.checker.Unmount()
	r.old = append(r.old, r.crews...)
	for len(r.old) > keptRounds*len(r.mounts) {
		r.mounts[0].Sh(waitMax, "rm -r "+filepath.Base(r.old[0].notes))
		r.old = r.old[1:]
	}
	if r.round%10 == 0 {
		r.mounts[0].EmptyTrash() // a long run would fill the disks
		r.t.Logf("round %d: %d records acknowledged so far", r.round, r.acked)
	}
}

// judge ends the test if something is wrong. Otherwise it returns the number of lost records.
func (r *run) judge(f *findings) int {
	r.t.Helper()
	if len(f.Wrong) > 0 {
		r.t.Fatalf("after round %d %d things are wrong:\n%s", r.round, len(f.Wrong),
			strings.Join(f.Wrong[:min(len(f.Wrong), 10)], "\n"))
	}
	return f.Lost
}
