// Package lifecycle is the state machine of one session at the leader, during one term.
//
// It does no I/O, takes no lock and reads no clock. The leader passes each [Event] to
// [Machine.Step], and carries out the [Effects] before the next step. DESIGN.md has the diagram.
package lifecycle

import (
	"time"

	"dfs/raftmeta/command"
)

// Phase is the state of a session. Only a courteous one leaves Present before it ends.
type Phase uint8

const (
	Present    Phase = iota // its mount may use its leases and locks
	Lapsed                  // its mount has stopped using them; a keepalive brings it back
	Away                    // it must attach again, and gives way if others need what it holds
	Suspending              // command.Suspend is being proposed
	Suspended               // it has lost its leases
	Resuming                // an Attach acquires the leases for its work, and compares the Versions
	Returning               // an Attach proposes that it is back
	Evicted                 // it will end, but its mount may still use its leases and locks
	Ending                  // command.EndSession is being proposed
	Ended
)

// Event is something that happens to a session. A phase without a transition for it ignores it.
type Event uint8

const (
	TakeOver       Event = iota // the term has begun; the first event after Inherited
	Lapse                       // the mount has been silent for longer than it uses its leases
	TimeOut                     // it has been silent for so long that another session would end
	Keepalive                   // one has arrived on the newest stream
	Attach                      // the mount asks for a stream
	Suspend                     // others need its leases
	SuspendApplied              // the command of ProposeSuspend is applied
	Resume                      // the mount knows of the suspension, and has sent its work
	Resumed                     // the work can be kept
	ResumeFailed                // it cannot, or the leader could not find out
	Evict                       // the session must end, although its mount may be at work
	Expire                      // the session must end, and its mount uses no leases
	Remove                      // the replicated state no longer has the session
	markApplied                 // see Machine.MarkApplied
)

// Effects is the set of things that the leader must do after a step.
type Effects uint16

const (
	SetSilent      Effects = 1 << iota // tell the lease manager that the mount uses no leases
	ClearSilent                        // undo that, and let the session's time-out begin anew
	EndStream                          // no keepalive may be acknowledged any more
	TakeLeases                         // remove all its leases
	AwaitLocks                         // grant no lock until it has reported its own
	ExcuseLocks                        // grant locks again; see Machine.MayHideLocks
	ProposeAway                        // command.MarkAbsence with Machine.Mark
	ProposeSuspend                     // command.Suspend with Machine.Mark, until it is applied
	ProposeEnd                         // command.EndSession, until it is applied
)

type transition struct {
	to      Phase
	effects Effects
}

var transitions = [Ended + 1]map[Event]transition{
	Present: {
		TakeOver: {Present, AwaitLocks},
		Lapse:    {Lapsed, SetSilent},
		Evict:    {Evicted, EndStream},
		Expire:   {Ending, EndStream | ProposeEnd},
	},
	Lapsed: {
		Keepalive: {Present, ClearSilent},
		Attach:    {Present, ClearSilent},
		TimeOut:   {Away, EndStream | ProposeAway},
		Suspend:   {Suspending, EndStream | ProposeSuspend},
		Expire:    {Ending, EndStream | ProposeEnd},
	},
	Away: {
		TakeOver: {Away, SetSilent | AwaitLocks},
		Attach:   {Returning, ClearSilent},
		Suspend:  {Suspending, ProposeSuspend},
		Expire:   {Ending, ProposeEnd},
	},
	Suspending: {
		SuspendApplied: {Suspended, TakeLeases | ExcuseLocks},
		Expire:         {Ending, ProposeEnd},
	},
	Suspended: {
		TakeOver: {Suspended, SetSilent | TakeLeases},
		Suspend:  {Suspended, TakeLeases}, // one of its old requests has got a lease since
		Resume:   {Resuming, TakeLeases | AwaitLocks},
		Expire:   {Ending, AwaitLocks | ProposeEnd}, // the end may be lost with the term
	},
	Resuming: {
		Resumed:      {Returning, ClearSilent},
		ResumeFailed: {Suspended, TakeLeases | ExcuseLocks},
		Expire:       {Ending, ProposeEnd},
	},
	Returning: {
		markApplied: {Present, 0},
		Lapse:       {Away, SetSilent | ProposeAway},
		Expire:      {Ending, ProposeEnd},
	},
	Evicted: {
		Evict:   {Evicted, 0},
		TimeOut: {Ending, ProposeEnd},
		Expire:  {Ending, ProposeEnd},
	},
}

// Machine is the state of one session. It is not safe for concurrent use.
type Machine struct {
	phase    Phase
	mark     command.AbsenceMark
	reported bool
	outdated bool          // it has lost its leases since its last report
	spared   time.Duration // see Spare; 0: not yet in this absence
}

// Opened returns the state of a session that was opened in this term.
func Opened() Machine { return Machine{reported: true} }

// Inherited returns the state of a session of an earlier term, from its replicated record.
func Inherited(mark command.AbsenceMark, suspended bool) Machine {
	switch {
	case suspended:
		return Machine{phase: Suspended, mark: mark}
	case mark.Away():
		return Machine{phase: Away, mark: mark}
	}
	return Machine{phase: Present, mark: mark}
}

// Step makes the transition for an event, if there is one.
func (m *Machine) Step(e Event) Effects {
	if e == Remove {
		*m = Machine{phase: Ended}
		return EndStream
	}
	t, ok := transitions[m.phase][e]
	if !ok && e == Evict { // in the other phases, the mount uses no leases
		t, ok = transitions[m.phase][Expire]
	}
	if !ok {
		return 0
	}
	m.phase = t.to
	m.outdated = m.outdated || t.effects&TakeLeases != 0
	if away := Away <= t.to && t.to <= Resuming; away != m.mark.Away() && t.to != Ending {
		m.mark, m.spared = m.mark+1, 0
	}
	if m.reported { // its locks are in the leader's table, and stay there
		return t.effects &^ (AwaitLocks | ExcuseLocks)
	}
	return t.effects
}

// MarkApplied says that command.MarkAbsence with a mark is applied. Only the latest mark counts.
func (m *Machine) MarkApplied(mark command.AbsenceMark) {
	if mark == m.mark {
		m.Step(markApplied)
	}
}

// Report says that the session has told this leader all its pins and locks.
func (m *Machine) Report() { m.reported, m.outdated = true, false }

// Spare keeps a session that is away from giving way until some time, so that it can attach. That
// works once in each absence, and Spare reports whether it has.
func (m *Machine) Spare(until time.Duration) bool {
	if !m.IsAway() || m.spared != 0 {
		return false
	}
	m.spared = until
	return true
}

// Phase returns the session's phase.
func (m *Machine) Phase() Phase { return m.phase }

// Mark counts the session's departures and returns. It orders the commands about them.
func (m *Machine) Mark() command.AbsenceMark { return m.mark }

// HasReported reports whether the leader knows all pins and locks of the session.
func (m *Machine) HasReported() bool { return m.reported }

// HasOutdatedPins reports whether the leader's list of the mount's open files may be out of date.
func (m *Machine) HasOutdatedPins() bool { return m.outdated }

// IsEnding reports whether this leader has decided to end the session, which still exists.
func (m *Machine) IsEnding() bool { return m.phase == Evicted || m.phase == Ending }

// IsServed reports whether the session gets replies to reads, transactions and lock calls.
func (m *Machine) IsServed() bool { return m.phase <= Away || m.phase == Returning }

// IsAway reports whether the session has gone away, and has not begun to return.
func (m *Machine) IsAway() bool { return m.mark.Away() }

// IsSilent reports whether it is certain that the mount uses no leases.
func (m *Machine) IsSilent() bool { return m.phase == Lapsed || m.IsAway() }

// GivesWay reports whether the session is away, and not about to come back.
func (m *Machine) GivesWay(now time.Duration) bool { return m.IsAway() && now >= m.spared }

// MayHideLocks reports whether others get locks although the session's own are unknown. The leader
// must then record each file in the replicated state first.
func (m *Machine) MayHideLocks() bool { return m.phase == Suspended && !m.reported }
