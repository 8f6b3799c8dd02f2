package lifecycle

import (
	"fmt"
	"testing"
)

// visit is a world that the exploration has reached.
type visit struct {
	world
	parent  *visit
	move    string
	sources []*visit // all that lead here within a term
	returns bool     // the mount can get to use the session in this term
}

func (v *visit) path() string {
	if v.parent == nil {
		return "open"
	}
	return v.parent.path() + "; " + v.move
}

// explore tries every order of moves. An error has the shortest way to a violation.
func explore(moves []move) ([]*visit, error) {
	all := []*visit{{world: world{term: term{m: Opened(), leases: true}, uses: true}}}
	seen := map[world]*visit{all[0].world: all[0]}
	for i := 0; i < len(all); i++ {
		v := all[i]
		if why := v.audit(); why != "" {
			return nil, fmt.Errorf("%s: %s", v.path(), why)
		}
		for name, w := range v.successors(moves) {
			next := seen[w]
			if next == nil {
				next = &visit{world: w, parent: v, move: name}
				seen[w], all = next, append(all, next)
			}
			if name != failover {
				next.sources = append(next.sources, v)
			}
		}
	}
	return all, findStuck(all)
}

func findStuck(all []*visit) error {
	for _, v := range all {
		if v.uses && v.stream && !v.record.ended {
			v.markReturns()
		}
	}
	for _, v := range all {
		if !v.returns && !v.record.ended && !v.m.IsEnding() {
			return fmt.Errorf("%s: the session can never come back", v.path())
		}
	}
	return nil
}

func (v *visit) markReturns() {
	if !v.returns {
		v.returns = true
		for _, source := range v.sources {
			source.markReturns()
		}
	}
}

func TestEveryOrderOfEvents_KeepsTheInvariants(t *testing.T) {
	all, err := explore(allMoves())
	if err != nil {
		t.Fatal(err)
	}
	phases := map[Phase]int{}
	for _, v := range all {
		phases[v.m.Phase()]++
	}
	t.Logf("%d states", len(all))
	if len(phases) != len(transitions) {
		t.Errorf("not all phases were reached: %v", phases)
	}
}

func TestExploration_FailsWithoutAnyOneEffect(t *testing.T) {
	moves := allMoves()
	for phase, row := range transitions {
		for e, whole := range row {
			for one := SetSilent; one <= ProposeEnd; one <<= 1 {
				if whole.effects&one == 0 {
					continue
				}
				row[e] = transition{whole.to, whole.effects &^ one}
				if _, err := explore(moves); err == nil {
					t.Errorf("phase %d, event %d: nothing needs effect %#x", phase, e, one)
				}
			}
			row[e] = whole
		}
	}
}

func TestSpare_WorksOnceInEachAbsence(t *testing.T) {
	m := Inherited(1, false)
	for range 2 {
		if !m.GivesWay(0) || !m.Spare(5) || m.Spare(9) || m.GivesWay(4) || !m.GivesWay(5) {
			t.Fatalf("%+v", m)
		}
		m.Step(Attach)
		m.Step(Lapse)
	}
}
