package repair

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// The pause between two surveys doubles from surveyPauseMin to surveyPauseMax while no step succeeds.
const (
	surveyPauseMin = 2 * time.Second
	surveyPauseMax = 15 * time.Minute
)

// survey decides when a pass over all blobs is due. That pass spreads replicas over zones and
// balances the nodes. It runs when the nodes have changed, and when disk usage is uneven, and then again
// until it finds nothing. Blobs whose policies name other zones than before get a pass of their own.
// So do the blobs of stripes that have got a class which their nodes lack.
type survey struct {
	rezoned []fs.BlobID // the blobs for that pass, sorted
	placed  uint64      // Raft index up to which such changes are in rezoned, or dealt with

	root    fs.Policy     // of the root directory
	classes state.Classes // blobs from before a change of these may be missing in the list of misplaced ones

	key   string // summarizes the inputs of the last survey
	pause time.Duration
	again bool // since the last survey began, a step has failed, a node is back, or a class has room again

	uneven bool // the last survey has tried to balance the nodes
	byZone bool // it has looked at each zone by itself
}

// readRezoned refills rezoned. If it is unknown which blobs have changed, it makes a survey of all due.
func (s *survey) readRezoned(v state.View) error {
	placed, settled, err := v.Placed()
	if err != nil || placed == s.placed || len(s.rezoned) > 0 {
		return err
	}
	blobs, until, err := v.Rezoned(s.placed)
	switch {
	case err != nil:
	case s.key == "" || until == 0 && settled: // without a key, that survey is due anyway
		s.placed, s.key = placed, ""
	case until != 0:
		s.placed, s.rezoned = until, blobs
	}
	return err
}

func (s *survey) rezonedPage(v state.View, after fs.BlobID) (page []state.BlobRecord, _ error) {
	for _, id := range s.rezoned {
		if !after.Less(id) || len(page) == passPage {
			continue
		}
		b, found, err := v.BlobRecord(id)
		if err != nil {
			return nil, err
		}
		if found {
			page = append(page, b)
		}
	}
	return page, nil
}

// surveyRezoned repeats the pass over the rezoned blobs until it takes no step. No pass may be running.
func (r *Repairer) surveyRezoned() {
	l, s := list{kind: rezonedBlobs}, &r.survey
	if last := r.passes[l]; last != nil && last.steps == 0 {
		s.rezoned, s.again = nil, s.again || last.tally != (tally{})
		r.endPass(l)
	}
	if len(s.rezoned) > 0 {
		r.beginPass(l)
	}
}

// endStaleSurvey drops the last survey if its inputs have changed, so that a new one is due.
func (r *Repairer) endStaleSurvey() {
	if key := fmt.Sprint(r.nodes.key(), r.paused, r.survey.classes); key != r.survey.key {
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
	if !r.paused && r.haveEnded() {
		r.surveyRezoned()
	}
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
