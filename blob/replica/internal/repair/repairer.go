package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/fs"
)

const (
	refreshEvery = time.Second // how old the Topology gets during a round
	workersMax   = 3           // nodes that are tried for one step
)

// Repairer has replicas added, moved and removed until each blob is placed as it should be. Passes
// find the blobs, a queue orders them by urgency, and the nodes do the work. Only Relocation may be
// called concurrently with Round.
type Repairer struct {
	*Copier
	Examined int // records that all passes have read
	shown    atomic.Pointer[fs.Relocation]
	warnings rate.Sometimes
	repairTerm
}

// repairTerm is what a Repairer knows in one leader term. The next leader finds the work again.
type repairTerm struct {
	term      uint64
	nodes     Topology
	paused    bool
	key       string // summarizes the inputs of the passes
	passes    map[list]*pass
	queue     queue
	postponed postponed
	survey    survey
	balancer  balancer
	progress  progress
}

func NewRepairer(c *Copier) *Repairer {
	r := &Repairer{Copier: c, warnings: rate.Sometimes{First: 8, Interval: 10 * time.Second}}
	r.begin(0)
	return r
}

func (r *Repairer) begin(term uint64) {
	r.repairTerm = repairTerm{term: term, nodes: Topology{}, passes: map[list]*pass{}}
	r.shown.Store(&fs.Relocation{})
}

// Relocation returns the progress.
func (r *Repairer) Relocation() fs.Relocation { return *r.shown.Load() }

// Round keeps the nodes busy until the passes have ended, or the term has.
func (r *Repairer) Round(ctx context.Context) Result {
	term, leads := r.Meta.Leader()
	if !leads {
		return Idle
	}
	if r.term != term {
		r.begin(term)
	}
	before := r.progress.steps
	err := r.run(ctx)
	switch {
	case errors.Is(err, errNodesBehind):
	case err != nil:
		if ctx.Err() == nil && !errors.Is(err, fs.ErrNotLeader) {
			r.Log.Warn("the repair of blobs is interrupted; the next round tries again", "err", err)
		}
		return Blocked
	case r.progress.steps > before:
		return Progressed
	case r.Relocation().Stuck > 0:
		return Blocked
	}
	return Idle
}

func (r *Repairer) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	ended, inFlight := make(chan *order, queueMax), 0
	defer func() {
		for cancel(); inFlight > 0; inFlight-- {
			r.finish(ctx, <-ended)
		}
	}()
	for refreshed := (time.Time{}); ctx.Err() == nil; {
		if time.Since(refreshed) >= refreshEvery {
			if err := r.refresh(ctx); err != nil {
				return err
			}
			refreshed = time.Now()
		}
		read, scanErr := r.advancePasses()
		orders, err := r.dispatch()
		for _, o := range orders {
			inFlight++
			go func() {
				r.carryOut(ctx, o)
				r.diagnose(ctx, o)
				ended <- o
			}()
		}
		r.publish()
		if err := cmp.Or(scanErr, err); err != nil || inFlight == 0 && !read && r.haveEnded() {
			return err
		}
		if !read && (inFlight > 0 || !r.queue.isEmpty()) {
			select {
			case o := <-ended:
				inFlight--
				r.finish(ctx, o)
			case <-time.After(time.Until(refreshed.Add(refreshEvery))):
			}
		}
		for ; len(ended) > 0; inFlight-- {
			r.finish(ctx, <-ended)
		}
	}
	return ctx.Err()
}

// refresh reads the Topology, and begins the passes over the lists that are due.
func (r *Repairer) refresh(ctx context.Context) error {
	if err := checkTerm(r.Env, r.term); err != nil {
		return err
	}
	r.DropAbandoned(ctx)
	if err := r.readTopology(); err != nil {
		return err
	}
	r.Unreadable.Refresh()
	lists := r.nodes.lists()
	r.paused = r.Pacer.IsPaused()
	if key := fmt.Sprint(r.nodes.key(), r.nodes.down(), r.paused); key != r.key {
		r.key, r.progress.counted = key, false
		r.progress.restart()
		r.survey.pause = 0
		r.postponed = postponed{}
		for l := range r.passes {
			if slices.Contains(lists, l) {
				r.beginPass(l)
			} else if l.kind != allBlobs {
				r.endPass(l)
			}
		}
	}
	for _, l := range lists {
		if last := r.passes[l]; last == nil || last.isStale() {
			r.beginPass(l)
		}
	}
	r.endStaleSurvey()
	return nil
}

func (r *Repairer) beginPass(l list) {
	p := newPass(l)
	if last := r.passes[l]; last != nil {
		p.earlier = last.shown()
		r.endPass(l)
	}
	r.passes[l] = p
}

// endPass drops a pass and its waiting jobs. Those in flight go on.
func (r *Repairer) endPass(l list) {
	delete(r.passes, l)
	r.queue.remove(func(j *job) bool { return j.pass.list == l })
}

func (r *Repairer) haveEnded() bool {
	for _, p := range r.passes {
		if !p.hasEnded() {
			return false
		}
	}
	return true
}

// advancePasses reads some pages of each pass, and reports whether there were any.
func (r *Repairer) advancePasses() (read bool, err error) {
	r.beginDueSurvey()
	for _, p := range r.passes {
		for n, more := 0, true; more && n < passPages; n++ {
			if more, err = r.advance(p); err != nil {
				return read, fmt.Errorf("read the list of blobs: %w", err)
			}
			read = read || more
		}
	}
	return read, nil
}
