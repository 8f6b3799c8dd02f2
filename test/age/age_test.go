package age

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/age/internal/team"
	"dfs/test/must"
)

const (
	dayLength = 30 * time.Second
	// filledAfter is the number of days after which the snapshots and the trash have stopped growing.
	filledAfter = 12
	growthMax   = 1.3
)

// trial has the clusters of a run. They begin each piece of work at the same moment, so they meet the
// same changes in the machine's speed.
type trial struct {
	*testing.T
	lives []*life // the old cluster, and from its first day the young one
	costs curve.Set
	day   int
	tenth int // of the run, in days
}

func TestOldCluster_CostsNoMoreThanAYoungOne(t *testing.T) {
	tenth := *days / 10
	if tenth < 6 { // the trash expires only under a leader that stays for a minute
		t.Fatalf("-days is %d, and must be at least 60", *days)
	}
	r := &trial{T: t, tenth: tenth}
	r.costs = curve.Set{GrowthMax: growthMax, Compared: curve.Span{From: *days - tenth, To: *days}}
	r.begin(curve.Old)
	for ; r.day < *days; r.day++ {
		if r.day == r.costs.Compared.From-filledAfter {
			r.begin(curve.Young)
		}
		r.liveOneDay()
		if *plot != "" {
			must.Succeed(t, os.WriteFile(*plot, r.costs.Plot(), 0o644))
		}
		// Disturb the old cluster last. Otherwise it would recover from the restart or election before
		// the next day's measurement begins, and would look cheaper than the young cluster.
		for _, l := range slices.Backward(r.lives) {
			switch (r.day + 1) % tenth {
			case 0:
				l.restart(l.cluster.Nodes[2])
			case tenth / 2:
				l.forceElection()
			}
			l.letFirstNodeLead()
		}
	}
	fmt.Print(r.costs.Table())
	for _, name := range r.costs.Grown() {
		t.Errorf("%s: the old cluster costs more than %v times as much as the young one", name, growthMax)
	}
	for _, l := range r.lives {
		l.checkContent()
		l.checkCopies()
	}
}

func (r *trial) isCompared() bool { return r.costs.Compared.Contains(r.day) }

func (r *trial) liveOneDay() {
	began := time.Now()
	mirrorRounds, scanRounds := curve.Rounds(len(team.Tasks)), curve.Rounds(len(team.Tasks)/2)
	r.measureDay(func() {
		for i, task := range team.Tasks {
			r.measureTask(task)
			done := i + 1
			last := done == len(team.Tasks)
			scans := last || r.isCompared() && done%2 == 0
			if scans {
				r.measureJob("looking around", scanRounds, (*life).lookAround)
				r.measureCopy("backup", scanRounds, (*life).backUp)
			}
			if last || r.isCompared() {
				r.measureCopy("mirror", mirrorRounds, (*life).updateMirror)
			}
			if scans && (r.isCompared() || r.day%r.tenth == 0) { // an old cluster has seen members come and go
				r.measureNewVoters()
			}
		}
		r.Logf("day %d: the work took %v", r.day, time.Since(began).Round(time.Second/10))
		time.Sleep(dayLength - time.Since(began)) // the night
	})
	for _, l := range r.lives {
		l.measureSizes()
		l.measureCopies()
	}
}
