package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// chaos is a run with random faults.
type chaos struct {
	*run
	fabric *harness.Fabric
	deck   []fault // that will be injected next
	impact map[string]*impact

	// Nodes and mounts that no fault of the current round has hit yet.
	freeNodes  []*harness.Node
	freeMounts []int
}

// impact counts what a fault has done.
type impact struct{ times, acked, failed int }

func mountHost(mount int) string { return fmt.Sprintf("mount%d", mount) }

// TestChaos_LosesNothingSynced injects random faults, often two at a time.
func TestChaos_LosesNothingSynced(t *testing.T) {
	mustRun(t)
	if slices.ContainsFunc(chosenFaults(), func(f fault) bool { return f.name == clockJumps }) {
		harness.BuildJumpingPrograms(t)
	}
	t.Parallel()
	if len(chosenFaults()) == 0 {
		return // it may be the name of an operator's task
	}
	c, fabric := harness.StartNetnsClusterOnDisks(t, 3, diskBytes, "--garbage-grace", "1s", "--session-timeout", "3s",
		"--scrub-interval", "1s")
	x := &chaos{run: newRun(t, c, c.MountAt(mountHost(0)), c.MountAt(mountHost(1))), fabric: fabric, impact: map[string]*impact{}}
	for range cmp.Or(*cycles, 3) {
		faults := x.draw()
		x.during(func() { x.inject(faults) })
		if faults[0].alone {
			c.WaitSettled(3 * time.Minute) // before another disk may lose data
		}
	}
	t.Logf("%d records acknowledged, none of them lost; %d other records lost, %d operations failed", x.acked, x.lost, x.failed)
	for _, f := range everyFault() {
		if i := x.impact[f.name]; i != nil {
			t.Logf("%-28s %3d times, meanwhile %6d records acknowledged, %4d operations failed", f.name,
				i.times, i.acked, i.failed)
		}
	}
}

// chosenFaults returns the faults that the flag -fault selects.
func chosenFaults() []fault {
	return slices.DeleteFunc(everyFault(), func(f fault) bool { return !strings.Contains(f.name, *only) })
}

// draw returns the faults of the next round. They are shuffled like cards, so that each occurs equally
// often.
func (x *chaos) draw() []fault {
	for len(x.deck) < 2 {
		more := chosenFaults()
		x.chance.Shuffle(len(more), func(i, j int) { more[i], more[j] = more[j], more[i] })
		x.deck = append(x.deck, more...)
	}
	n := 1 + x.chance.IntN(2)
	if x.deck[0].alone || x.deck[1].alone {
		n = 1
	}
	drawn := x.deck[:n]
	x.deck = x.deck[n:]
	return drawn
}

// inject begins the faults, lets them last for some seconds, and ends them.
func (x *chaos) inject(faults []fault) {
	x.t.Helper()
	x.freeNodes, x.freeMounts = slices.Clone(x.nodes), []int{0, 1}
	acked, failed := x.count()
	var ends []func()
	for _, f := range faults {
		x.t.Logf("round %d: %s", x.round, f.name)
		ends = append(ends, f.begin(x))
	}
	x.wait(5 * time.Second)
	ackedNow, failedNow := x.count()
	for _, end := range slices.Backward(ends) {
		end()
	}
	for _, f := range faults {
		if x.impact[f.name] == nil {
			x.impact[f.name] = &impact{}
		}
		i := x.impact[f.name]
		i.times++
		i.acked += ackedNow - acked
		i.failed += failedNow - failed
	}
}

// count returns the acknowledged records and the failed operations of this round.
func (x *chaos) count() (acked, failed int) {
	x.t.Helper()
	for _, c := range x.crews {
		a, _, f := c.read().count()
		acked += a
		failed += f
	}
	return acked, failed
}

// node returns a random node that no fault of this round has hit yet.
func (x *chaos) node() *harness.Node { return take(x, &x.freeNodes) }

// mount returns the number of a random mount that no fault of this round has hit yet.
func (x *chaos) mount() int { return take(x, &x.freeMounts) }

func take[T any](x *chaos, free *[]T) T {
	i := x.chance.IntN(len(*free))
	taken := (*free)[i]
	*free = slices.Delete(*free, i, i+1)
	return taken
}
