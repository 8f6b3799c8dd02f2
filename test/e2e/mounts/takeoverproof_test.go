package mounts

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/fs/fusefs"
	"dfs/test/dice"
	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/must"
)

var (
	takeoverUpgrades = flag.Int("takeover.upgrades", 2, "number of upgrades under load")
	takeoverKills    = flag.Int("takeover.kills", 2, "number of kills under load")
	takeoverEnds     = flag.Int("takeover.ends", 1, "number of ended sessions under databases")
	takeoverNodes    = flag.Int("takeover.nodes", 1, "number of nodes for these")
	takeoverPostgres = flag.Bool("takeover.postgres", false, "the load includes PostgreSQL with pgbench")
)

// An activity uses mount a in steps, and checks what it finds. Only one goroutine calls it.
type activity interface {
	// step does a small piece of work. After a step has failed, the next one first recovers as a
	// program would. The error is a breach if no ended session can explain it.
	step() error
	// finish checks the result of all steps. The last one has succeeded.
	finish() error
}

// breach is an error that breaks a promise even if the session has just ended.
type breach struct{ error }

func breachf(format string, args ...any) error { return breach{fmt.Errorf(format, args...)} }

// failedStepsMax is how many steps in a row one ended session may fail: one through the old
// descriptors, and two through errors that are reported once.
const failedStepsMax = 3

// proof runs activities while the worker of mount a is replaced again and again.
type proof struct {
	*scene
	// These count takeovers. Activities rest from their first success after one until the next is due.
	due, begun, ended atomic.Int64
	endedSessions     atomic.Int64 // only these excuse an error
	over              atomic.Bool
	runners           []*runner
	running           sync.WaitGroup
}

// runner repeats the steps of an activity.
type runner struct {
	name string
	// survived is the number of takeovers that had ended when the last successful step began; -1:
	// no step has succeeded.
	survived atomic.Int64
	steps    atomic.Int64
	failures atomic.Int64
	pause    atomic.Int64 // the longest call, as a time.Duration
}

func TestTakeoversUnderLoad(t *testing.T) {
	harness.Parallel(t)
	activities := makers{
		"untar": newUntar, "log": newFollowedLog, "mapping": newMappedFile,
		"flock": newContendedLock(flockKind, flockKind), "fcntl": newContendedLock(posixKind, ofdKind),
	}
	if *takeoverPostgres {
		activities["PostgreSQL"] = tinyPostgres.create
	}
	p := startProof(t, activities)
	defer p.end()
	p.repeat("upgrades", *takeoverUpgrades, func() { p.upgrade() })
	p.repeat("kills", *takeoverKills, p.a.KillWorker)
	if status := p.a.status(); strings.Contains(status, fusefs.LostPrefix) {
		t.Errorf("the mount reports a loss:\n%s", status)
	}
}

func TestDatabases_KeepEveryCommittedRow(t *testing.T) {
	harness.Parallel(t)
	activities := makers{"SQLite": newSQLite("delete"), "SQLite WAL": newSQLite("wal")}
	if *takeoverPostgres {
		activities["PostgreSQL"], activities["tiny PostgreSQL"] = usualPostgres.create, tinyPostgres.create
	}
	p := startProof(t, activities)
	defer p.end()
	p.repeat("kills", *takeoverKills, p.a.KillWorker)
	p.repeat("ended sessions", *takeoverEnds, func() {
		p.endedSessions.Add(1)
		p.a.EndSession()
	})
}

// makers make activities, by their names.
type makers map[string]func(*proof, *runner) activity

func startProof(t *testing.T, activities makers) *proof {
	// The default --flush-age lets a crash also find flushes in progress.
	p := &proof{scene: newScene(t, harness.StartCluster(t, *takeoverNodes), nil, "--flush-age=1s", "-o", "allow_other")}

	made := map[*runner]activity{}
	for name, create := range activities {
		r := &runner{name: name}
		r.survived.Store(-1)
		p.runners, made[r] = append(p.runners, r), create(p, r)
	}
	for r, a := range made {
		p.running.Go(func() {
			if err := p.drive(r, a); err != nil {
				t.Errorf("%s, after %d takeovers: %v", r.name, p.begun.Load(), err)
				p.over.Store(true)
			}
		})
	}
	return p
}

func (p *proof) end() {
	p.over.Store(true)
	p.running.Wait()
}

// repeat makes some takeovers. Between two of them, each activity must succeed once.
func (p *proof) repeat(name string, rounds int, takeOver func()) {
	if rounds == 0 {
		return
	}
	p.awaitProgress()
	for _, r := range p.runners {
		r.pause.Store(0)
		r.steps.Store(0)
	}
	descriptors := p.supervisorDescriptors()
	var longest time.Duration
	for range rounds {
		p.due.Add(1)
		time.Sleep(dice.N(500 * time.Millisecond)) // so that it hits any phase of the steps
		p.begun.Add(1)
		began := time.Now()
		takeOver()
		longest = max(longest, time.Since(began))
		p.ended.Add(1)
		p.awaitProgress()
	}
	p.t.Logf("%d %s; the longest took %s until the new worker served", rounds, name, longest.Round(time.Millisecond))
	for _, r := range p.runners {
		p.t.Logf("%-10s %6d steps, %3d failed; the longest pause was %s", r.name, r.steps.Load(), r.failures.Load(),
			time.Duration(r.pause.Load()).Round(time.Millisecond))
	}
	must.Eventually(p.t, agent.WaitMax, func() error {
		if now := p.supervisorDescriptors(); now > descriptors {
			return fmt.Errorf("the supervisor has %d descriptors, and had %d", now, descriptors)
		}
		return nil
	})
}

func (p *proof) supervisorDescriptors() int {
	all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.a.PID()))
	if err != nil {
		p.t.Fatal(err)
	}
	return len(all)
}

func (p *proof) awaitProgress() {
	p.t.Helper()
	must.Eventually(p.t, 3*agent.WaitMax, func() error {
		if p.over.Load() {
			p.t.FailNow() // the activity has said why
		}
		for _, r := range p.runners {
			if r.survived.Load() < p.ended.Load() {
				return fmt.Errorf("%s makes no progress after %d takeovers", r.name, p.ended.Load())
			}
		}
		return nil
	})
}

// drive repeats the steps of an activity until the proof is over, or a step fails without excuse.
func (p *proof) drive(r *runner, a activity) error {
	for failed := 0; !p.over.Load() || failed > 0; {
		if r.survived.Load() == p.due.Load() {
			time.Sleep(stepPause)
			continue
		}
		ended := p.ended.Load()
		err := a.step()
		r.steps.Add(1)
		if err == nil {
			failed = 0
			r.survived.Store(ended)
			continue
		}
		r.failures.Add(1)
		failed++
		mayFail := p.endedSessions.Load() > 0 && r.survived.Load() < p.begun.Load()
		if !mayFail || failed > failedStepsMax || errors.As(err, &breach{}) {
			return err
		}
		p.t.Logf("%s, after %d ended sessions: %.200q", r.name, p.endedSessions.Load(), err)
	}
	return a.finish()
}

// paused records how long a call has taken.
func (r *runner) paused(d time.Duration) {
	if int64(d) > r.pause.Load() {
		r.pause.Store(int64(d))
	}
}

// caller makes the calls of an activity on one mount. After the first error it makes no more.
type caller struct {
	place
	runner *runner // records the pauses; nil on mount b, where no call may fail
	err    error
}

// callers returns a caller for each mount, for one step.
func (p *proof) callers(r *runner) (a, b *caller) {
	return &caller{place: p.a, runner: r}, &caller{place: p.b}
}

// call makes a call, and returns what was read.
func (c *caller) call(r agent.Request) string {
	if c.err != nil {
		return ""
	}
	got, ok := c.start(r).Within(agent.WaitMax)
	switch {
	case !ok:
		c.err = breachf("%s %s%s hangs in %s", r.Do, r.Path, r.Handle, c.Dir)
	case got.Err != "":
		c.err = fmt.Errorf("%s %s%s in %s: %s", r.Do, r.Path, r.Handle, c.Dir, got.Err)
		if c.runner == nil || got.Errno != syscall.EIO && got.Err != agent.ErrFault.Error() {
			c.err = breach{c.err}
		}
	}
	if c.runner != nil && r.Do != "lock" && r.Do != "flock" { // which also wait for the other mount
		c.runner.paused(time.Duration(got.Ended - got.Began))
	}
	return string(got.Data)
}

// drop is call for closing a handle or a mapping, which it also does after an error.
func (c *caller) drop(r agent.Request) {
	earlier := c.err
	c.err = nil
	c.call(r)
	c.err = errors.Join(earlier, c.err)
}
