package repair

import (
	"fmt"
	"time"
)

// The pause between two surveys doubles from surveyPauseMin to surveyPauseMax while no step succeeds.
const (
	surveyPauseMin = 2 * time.Second
	surveyPauseMax = 15 * time.Minute
)

// survey decides when a pass over all blobs is due. Only that pass spreads replicas over zones and
// balances the nodes. It runs when the nodes or the zones of policies have changed, and when disk usage
// is uneven, and then again until it finds nothing.
type survey struct {
	placed uint64 // Raft index at which policies last changed the zones of blobs
	key    string // summarizes the inputs of the last survey
	pause  time.Duration
	again  bool // a step has failed, or a node is back, since the last survey began

	uneven bool // the last survey has tried to balance the nodes
	byZone bool // it has looked at each zone by itself
}

// endStaleSurvey drops the last survey if its inputs have changed, so that a new one is due.
func (r *Repairer) endStaleSurvey() {
	if key := fmt.Sprint(r.nodes.key(), r.survey.placed, r.paused); key != r.survey.key {
		r.survey.key = key
		r.endPass(list{kind: allBlobs})
	}
}

// beginDueSurvey waits for the other passes, because their steps change what the nodes store.
func (r *Repairer) beginDueSurvey() {
	all, s := list{kind: allBlobs}, &r.survey
	last := r.passes[all]
	if last != nil && !last.hasEnded() {
		return
	}
	r.nodes.stopBalancing()
	// The zones may forbid the moves that the shares in the whole cluster call for.
	zones := r.nodes.zones()
	inVain := last != nil && last.steps == 0 && s.uneven && !s.byZone && zones > 1
	if r.paused || !r.haveEnded() || last != nil && !inVain && !s.isDue(last, r.nodes) {
		return
	}
	if last == nil || last.steps > 0 {
		s.pause = 0
	}
	s.uneven, s.byZone = false, inVain || zones == r.Pool.Replicas
	s.pause, s.again = min(max(2*s.pause, surveyPauseMin), surveyPauseMax), false
	r.beginPass(all)
}

func (s *survey) isDue(last *pass, t Topology) bool {
	age := time.Since(last.began)
	if last.steps > 0 || s.again || last.tally != (tally{}) {
		return age >= max(s.pause, surveyPauseMin) && last.isStale()
	}
	return age >= surveyPauseMax && last.isStale() && t.hasUnevenDisks()
}
