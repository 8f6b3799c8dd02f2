package torture

import (
	"errors"
	"fmt"
	"time"

	"dfs/test/dice"
)

// Injection is a fault that Play injects. Without Begin there is none.
type Injection struct {
	Name   string
	Lasts  time.Duration
	Effect Effect // on the mount Script.Victim
	// NoRedo says that this mount is of release 0.5.0, which loses its unsynced work with its
	// session or its worker.
	NoRedo         bool
	SessionTimeout time.Duration // of the cluster; for Restarts
	// Begin and End run on the goroutine that calls Play. After a crash, End mounts again on the same
	// directory.
	Begin, End func()
}

// Effect is what a fault does to a mount.
type Effect int

const (
	Harmless    Effect = iota // no call may fail, and nothing may be lost
	EndsSession               // the mount's calls may fail, and its unsynced changes arrive late
	Crashes                   // they may be lost, and calls may fail until it is mounted again
	Restarts                  // Begin kills its worker and waits for the next one; only changes in flight may fail
	Absents                   // it is away while the other mounts only read its files, which must be harmless
)

// beforeEnd is how long before the end of a fault the workers get more operations.
const beforeEnd = 100 * time.Millisecond

// Play runs a round in a new directory, and removes the directory afterwards. It returns an error if
// a worker hangs or dies, or if a call fails that is not an operation of the script.
func (c *Crew) Play(s *Script, fault Injection) (*Round, error) {
	p := &play{crew: c, script: s, dir: fmt.Sprint("r", s.Number),
		round: &Round{Number: s.Number, Focus: s.Focus, Fault: fault.expected(s)}}
	first, last := s.Number%Workers, (s.Number+1)%Workers
	p.tell("make", only(first))
	p.tell("enter", everybody)
	p.wait(p.start(before, everybody))
	p.wait(p.start(alone, everybody))
	switch {
	case p.err != nil:
	case fault.Effect == Restarts:
		p.restart(fault)
	case fault.Effect == Absents:
		p.absent(fault)
	default:
		p.inject(fault)
	}
	// After the loss of a lock, open files fail for good.
	if (fault.Effect == EndsSession || p.round.Fault.Late) && s.Locks {
		p.tell("reenter", p.isVictim)
	}
	for w := range Workers {
		p.wait(p.start(look, only(w)))
	}
	p.tell("leave", everybody)
	p.tell("collect", only(first))
	p.tell("remove", only(last))
	p.tell("miss", everybody)
	return p.round, p.err
}

// expected returns what the checker must know of the fault, apart from its times.
func (i Injection) expected(s *Script) Fault {
	if i.Effect == Harmless || i.Effect == Absents {
		return Fault{Name: i.Name, Ends: -1}
	}
	return Fault{Name: i.Name, Ends: s.Victim, Crashed: i.Effect == Crashes, Locks: s.Locks,
		Late: i.Effect == EndsSession && !i.NoRedo, Resumed: i.Effect == Restarts && !i.NoRedo}
}

// play is a round that is running. After the first error it gives the workers no more tasks.
type play struct {
	crew   *Crew
	script *Script
	dir    string
	round  *Round
	err    error
}

// inject runs the phases during and after a fault.
func (p *play) inject(fault Injection) {
	shifts := []*shift{p.start(during, everybody)}
	if fault.Begin == nil {
		p.wait(append(shifts, p.start(ending, everybody), p.start(after, everybody))...)
		return
	}
	p.round.Fault.From = now()
	fault.Begin()
	time.Sleep(fault.Lasts)
	shifts = append(shifts, p.start(ending, func(w int) bool { return fault.Effect != Crashes || !p.isVictim(w) }))
	time.Sleep(beforeEnd)
	p.round.Fault.To = now()
	p.round.Fault.Back = p.round.Fault.To
	fault.End()
	if fault.Effect == Crashes {
		p.tell("reenter", p.isVictim)
		p.round.Fault.To = now()
	}
	p.wait(append(shifts, p.start(after, everybody))...)
}

// restart is inject for a crash of the victim's worker process. The victim goes on with its old
// descriptors; without a redo log, for only one more phase.
func (p *play) restart(fault Injection) {
	first := p.start(during, everybody)
	time.Sleep(dice.N(headStart))
	p.round.Fault.From = now()
	fault.Begin()
	p.round.Fault.To = now()
	p.round.Fault.allowAbsence(fault.SessionTimeout)
	second := p.start(ending, everybody)
	if fault.NoRedo {
		p.tell("recover", p.isVictim)
		p.round.Fault.Reopened = now()
	}
	p.wait(first, second, p.start(after, everybody))
}

// allowAbsence expects late work if the next worker has taken so long that the session may have
// timed out. Its last keepalive is older than the crash.
func (f *Fault) allowAbsence(sessionTimeout time.Duration) {
	if f.Resumed && time.Duration(f.To-f.From) >= sessionTimeout/2 {
		f.Resumed, f.Late, f.Back = false, true, f.From
		f.Name += ", next one slow"
	}
}

// absent is inject for a mount that keeps its work. While it is away, the others fill their caches with
// the state before that work, and change another directory. They go on when it is back.
func (p *play) absent(fault Injection) {
	others := func(w int) bool { return !p.isVictim(w) }
	aside := p.dir + "-aside"
	p.tell("leave", others)
	p.wait(p.start(during, p.isVictim))
	fault.Begin()
	waiting := p.start(ending, p.isVictim)
	over := time.After(fault.Lasts)
	p.tell("enter", others)
	outdated, err := p.start(look, others).wait()
	p.round.Outdated, p.err = outdated, errors.Join(p.err, err)
	p.tellIn(aside, "make", only(p.script.Victim+1))
	p.tellIn(aside, "remove", only(p.script.Victim+2))
	<-over
	fault.End()
	p.wait(waiting)
	// A mount that was cut off may have answered all that from its cache. This needs the leader.
	p.tellIn(aside, "miss", p.isVictim)
	p.wait(p.start(during, others), p.start(ending, others), p.start(after, everybody))
}

func everybody(int) bool { return true }

func only(worker int) func(int) bool { return func(w int) bool { return w == worker } }

func (p *play) isVictim(worker int) bool { return worker%Mounts == p.script.Victim }

// tell gives some workers a task without operations, and waits for them.
func (p *play) tell(do string, chosen func(worker int) bool) { p.tellIn(p.dir, do, chosen) }

func (p *play) tellIn(dir, do string, chosen func(worker int) bool) {
	if p.err == nil {
		p.wait(p.crew.start(chosen, func(int) task { return task{Do: do, Round: dir} }))
	}
}

// start makes some workers execute their operations of a phase, after those that they got before.
func (p *play) start(ph phase, chosen func(worker int) bool) *shift {
	if p.err != nil {
		return &shift{}
	}
	return p.crew.start(chosen, func(w int) task { return task{Do: "run", Ops: p.script.ops[ph][w]} })
}

func (p *play) wait(shifts ...*shift) {
	for _, s := range shifts {
		records, err := s.wait()
		p.round.Records, p.err = append(p.round.Records, records...), errors.Join(p.err, err)
		for _, r := range s.reports {
			if r != nil {
				p.round.Copies = append(p.round.Copies, r.Copies...)
			}
		}
	}
}
