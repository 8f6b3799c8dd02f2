// Package world carries out one plan: it runs the product's mounts on a simulated cluster, makes the
// calls, injects the faults, and checks the results. See test/sim/DESIGN.md.
//
// It runs under package seeded, where goroutines switch only when they block. So it has no locks, but
// any call of the product may let other goroutines run.
package world

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
	"dfs/test/knob"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/rules"
	"dfs/test/sim/internal/seeded"
	"dfs/test/sim/internal/storage"
)

// Config is the surroundings of a run.
type Config struct {
	Dir   string            // for rescued files
	Trace io.Writer         // may be nil
	Abort func(plan.Result) // is called at the first failure, and must end the process
}

// world is the state of one run.
type world struct {
	*cluster.Cluster
	cfg      Config
	plan     *plan.Plan
	timed    *plan.Plan // see plan.Result
	life     context.Context
	history  *model.History
	blocks   blockCodec
	stalls   *staller
	mounts   []*mount
	operator *cluster.Conn
	nodes    *storage.Nodes // nil: Store is the only one

	moment  model.Moment
	calls   []*call           // by their ids, from 1
	running map[uint64]*call  // by goroutine
	stamps  map[fs.Time]*call // the call that has read each time from the wall clock
	wall    time.Time         // the last of these times
	appends int
	writes  map[fs.Ino]int

	mappedFile fs.Ino
	orphaned   map[fs.Ino]model.Moment // when each file lost its last name
	elected    model.Moment            // when the leader last changed
	deletions  []deletion
	linked     []fs.Ino // the files to which the log has added a name, also in the clone of a tree

	largest      uint64  // the most bytes that a file has used
	exiles       []exile // one for each inode
	mayHaveMoved bool    // this log entry has changed names, or deleted inodes

	treesChanged model.Moment            // when the log last changed a policy, or the files of a quota tree
	moved        map[fs.Ino]model.Moment // when each file last got a name in another directory

	faults      sync.WaitGroup
	limits      limitWatch
	limited     time.Time                     // until when a mount may be unaware of a new quota or policy
	sessions    map[fs.SessionID]*mount       // all that were opened
	ended       map[fs.SessionID]model.Moment // when the log has ended a session, or its process has died
	suspensions map[fs.SessionID]*suspension
	heirs       map[fs.SessionID]fs.SessionID // the session that has taken over its locks
	back        map[fs.SessionID]model.Moment // when its last absence has ended
	unproven    map[fs.Ino]bool               // directories with a change that no result of a transaction shows
	versions    map[fs.Ino]uint64             // in the last result, or ambiguous
	snapshots   map[string]*image
	claims      map[fs.Ino][]*claim
	lockTests   []lockTest

	entries      int // that the log has applied
	committedTxs map[fs.TxID]bool

	deliveries map[fs.TxID]bool // the transactions of backlogs
	changes    []foreignChange
	standIns   map[fs.Ino]bool // that a late delivery has made, in the place of the inodes that programs know
	renumbered map[fs.Ino]bool // new inodes that have arrived under another number

	endedByOperator []fs.SessionID
}

// Run carries out a plan, inside a synctest bubble.
func Run(p *plan.Plan, cfg Config) plan.Result {
	if p.Workout != "" {
		return runWorkout(p, cfg)
	}
	env := cluster.NewEnv(p.Seed, cfg.Trace)
	life, end := context.WithCancel(context.Background())
	w := &world{cfg: cfg, plan: p, life: life, history: model.New(), blocks: codecFor(p), timed: &plan.Plan{Seed: p.Seed}}
	w.stalls = &staller{env: env, plan: p, record: w.timed}
	knob.Limits = either(w, smallLimits, seeded.DrawLimits(env.Dice("limits")), nil)
	seeded.Start(p.Seed, w.stalls.beforeLock)
	defer seeded.Stop()
	if p.Has(inTurn) {
		defer time.Sleep(time.Hour)
		defer end()
		return w.takeTurns(env)
	}
	w.form(env)
	w.work()
	w.rest()
	for _, m := range w.mounts {
		m.describeLateness()
	}
	if err := w.history.Check(); err != nil {
		w.failf("%v", err)
	}
	w.checkLocks()
	w.checkReliance()
	w.checkTold()
	end()
	time.Sleep(time.Hour) // all messages arrive; synctest reports the goroutines that are left then
	return w.result("")
}

// takeTurns has package rules carry out the plan.
func (w *world) takeTurns(env *cluster.Env) plan.Result {
	for _, f := range w.plan.Features {
		env.Reached["feature "+string(f)]++
	}
	r := rules.Start(w.life, env, rules.Config{Trash: w.plan.Has(trash), WriteThrough: w.plan.Has(writeThrough),
		NoInline: w.plan.Has(noInline), ShortReplies: w.plan.Has(smallLimits),
		Failf: func(format string, args ...any) {
			w.cfg.Abort(plan.Result{Failure: fmt.Sprintf(format, args...), Digest: env.Digest, Reached: env.Reached})
		}})
	env.Slow, env.Late, w.stalls.on = either(w, slow, 0.15, 0), either(w, lateReplies, 0.2, 0), w.plan.Has(stalls)
	for _, s := range w.plan.Steps {
		time.Sleep(s.Pause)
		r.Take(s)
	}
	env.Slow, env.Late, w.stalls.on = 0, 0, false
	r.End()
	return plan.Result{Calls: r.Calls, Digest: env.Digest, Reached: env.Reached}
}

func (w *world) form(env *cluster.Env) {
	w.running, w.stamps, w.snapshots = map[uint64]*call{}, map[fs.Time]*call{}, map[string]*image{}
	w.writes, w.unproven, w.suspensions = map[fs.Ino]int{}, map[fs.Ino]bool{}, map[fs.SessionID]*suspension{}
	w.back, w.heirs = map[fs.SessionID]model.Moment{}, map[fs.SessionID]fs.SessionID{}
	w.versions, w.sessions, w.ended = map[fs.Ino]uint64{}, map[fs.SessionID]*mount{}, map[fs.SessionID]model.Moment{}
	w.claims, w.committedTxs, w.orphaned = map[fs.Ino][]*claim{}, map[fs.TxID]bool{}, map[fs.Ino]model.Moment{}
	w.moved = map[fs.Ino]model.Moment{}
	w.deliveries, w.standIns, w.renumbered = map[fs.TxID]bool{}, map[fs.Ino]bool{}, map[fs.Ino]bool{}
	for _, f := range w.plan.Features {
		if env.Reached["feature "+string(f)]++; f != stalls && f != plan.Timed {
			w.timed.Features = append(w.timed.Features, f)
		}
	}
	w.timed.Features = append(w.timed.Features, plan.Timed)
	w.formCluster(env)
	w.operator = w.Connect(&cluster.Link{Name: "op"})
	for i := range plan.Mounts {
		m := newMount(w, i)
		w.mounts = append(w.mounts, m)
		m.start()
		(&caller{mount: m, name: m.link.Name}).prepare()
	}
}

func (w *world) formCluster(env *cluster.Env) {
	cfg := cluster.Config{Trash: w.plan.Has(trash), SessionTimeout: w.sessionTimeout(),
		Level: either(w, oldLevel, 1+w.plan.Seed%(state.NewestLevel-1), state.NewestLevel), Applied: w.applied}
	cfg.Elects = func() { w.elected = w.tick() }
	cfg.LeaseBytes = either(w, smallCaches, int64(w.plan.Seed%3)*500, 0) // the default, or a few leases
	if !w.plan.Has(manyNodes) {
		w.Cluster = cluster.New(w.life, env, cfg)
		go retry.Every(w.life, 10*time.Second, func() { _ = w.Store.Collect() }) // transactions may be running
		return
	}
	w.nodes = w.newNodes()
	cfg.Nodes = w.nodes
	w.Cluster = cluster.New(w.life, env, cfg)
	w.nodes.Start(w.Cluster)
}

// either returns on if the run has a feature, and off otherwise.
func either[T any](w *world, f plan.Feature, on, off T) T {
	if w.plan.Has(f) {
		return on
	}
	return off
}

func (w *world) sessionTimeout() time.Duration {
	return either(w, shortSessions, 2*time.Second, 10*time.Second)
}

// work takes the steps of the plan, and returns when all calls and faults have ended.
func (w *world) work() {
	w.Notef("", "the plan begins")
	w.Slow, w.VerySlow, w.Lossy = either(w, slow, 0.15, 0), either(w, verySlow, 0.005, 0), either(w, lossy, 0.01, 0)
	w.stalls.on, w.Distance = w.plan.Has(stalls) || len(w.plan.Stalls) > 0, either(w, leisurely, 50*time.Millisecond, 0)
	w.Late, w.Store.Refusals = either(w, lateReplies, 0.2, 0), either(w, flakyStore, 0.15, 0)
	w.Denials = either(w, flakyLog, 0.1, 0)
	var callers sync.WaitGroup
	for n := range plan.Callers {
		c := &caller{mount: w.mounts[n/2], name: plan.CallerName(n)}
		c.mount.callers = append(c.mount.callers, c)
		callers.Go(func() {
			for _, s := range w.plan.Steps {
				if s.Caller == n && find(scenes, s.Kind) == nil {
					c.take(s)
				}
			}
		})
	}
	callers.Wait()
	w.faults.Wait()
	for _, s := range w.plan.Steps {
		if find(scenes, s.Kind) != nil {
			w.mounts[s.Caller/2].callers[s.Caller%2].take(s)
		}
	}
	for _, m := range w.mounts {
		for _, c := range m.callers {
			c.step = plan.Step{} // of the partners in scenes
		}
	}
}

// tick returns a new moment.
func (w *world) tick() model.Moment {
	for _, m := range w.mounts {
		m.watchLateness()
		m.watchRecovery()
	}
	w.moment++
	return w.moment
}

// fastClockGain is how many seconds a fast clock gains in each second.
const fastClockGain = 50

// now is the wall clock of all mounts. No time is returned twice, so the time in an operation tells
// which call has made it.
func (w *world) now() time.Time {
	if t := time.Now().Add(w.Elapsed() * either[time.Duration](w, fastClock, fastClockGain, 0)); t.After(w.wall) {
		w.wall = t
	} else {
		w.wall = w.wall.Add(1)
	}
	if k := w.running[seeded.Goroutine()]; k != nil {
		w.stamps[fs.TimeOf(w.wall)] = k
	}
	return w.wall
}

func (w *world) result(failure string) plan.Result {
	r := plan.Result{Failure: failure, Digest: w.Digest, Reached: w.Reached}
	if failure != "" {
		r.Timed = w.timed
	}
	for _, k := range w.calls {
		if k.step != "" {
			r.Calls++
		}
	}
	return r
}

// failf ends the run. The text begins with the name of a check and a colon.
func (w *world) failf(format string, args ...any) {
	w.cfg.Abort(w.result(fmt.Sprintf(format, args...)))
}

// must fails the run after an error that no fault can explain.
func (w *world) must(what string, err error) {
	if err != nil {
		w.failf("%s: %v", what, err)
	}
}
