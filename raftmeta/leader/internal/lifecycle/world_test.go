package lifecycle

import (
	"fmt"
	"iter"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// markMax bounds the exploration: three absences and returns.
const markMax = 6

// record is what the replicated state says about the session.
type record struct {
	mark             command.AbsenceMark
	suspended, ended bool
}

// proposal is a command: its kind plus its mark.
type proposal uint8

const (
	absence    proposal = 0
	suspension proposal = 8
	end        proposal = 16
)

type proposals uint32

func (s proposals) has(p proposal) bool { return s&(1<<p) != 0 }

// replica applies proposals with the real state machine. It keeps one history for each record.
type replica struct {
	history map[record][]proposal
	results [end + 1]map[record]record
}

func newReplica() *replica {
	r := &replica{history: map[record][]proposal{{}: nil}}
	for p := range r.results {
		r.results[p] = map[record]record{}
	}
	return r
}

func (r *replica) apply(before record, p proposal) record {
	after, ok := r.results[p][before]
	if ok {
		return after
	}
	history := append(append([]proposal{}, r.history[before]...), p)
	after = replay(history)
	r.results[p][before] = after
	if _, ok := r.history[after]; !ok {
		r.history[after] = history
	}
	return after
}

func replay(history []proposal) record {
	kv, index := state.NewMemory(), uint64(0)
	apply := func(cmd command.Command) state.Reply {
		index++
		reply := must.Get(state.Apply(kv, index, cmd))
		must.Do(fs.FromCode(reply.Err))
		return reply
	}
	apply(&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, SessionTimeout: 1000})
	apply(&command.RaiseLevel{Level: state.LevelSuspensions})
	s := apply(&command.OpenSession{}).Session
	for _, p := range history {
		switch {
		case p == end:
			apply(&command.EndSession{Session: s.ID, Epoch: s.Epoch})
		case p >= suspension:
			apply(&command.Suspend{Session: s.ID, Epoch: s.Epoch, Mark: command.AbsenceMark(p - suspension)})
		default:
			apply(&command.MarkAbsence{Session: s.ID, Epoch: s.Epoch, Mark: command.AbsenceMark(p)})
		}
	}
	stored, live, err := state.NewView(kv).Session(s.ID)
	must.Do(err)
	return record{stored.Absence, stored.Suspended, !live}
}

// world is a session with its mount, its leader and the log.
type world struct {
	term
	record record
	uses   bool // the mount uses its leases and locks
	stale  bool // it has lost its leases, and its work has not been checked since
}

// term is the part of a world that is lost with the leader.
type term struct {
	m Machine
	// Each proposal may be applied at any time, and repeatedly. Its reply may come much later.
	proposed, applied proposals
	suspender         proposal // the suspension whose reply the leader waits for; 0: none

	stream, silent, awaitsLocks bool
	leases                      bool // calls of others wait for the session
}

func (w *world) step(e Event) {
	effects := w.m.Step(e)
	has := func(one Effects) bool { return effects&one != 0 }
	w.silent = has(SetSilent) || w.silent && !has(ClearSilent)
	w.awaitsLocks = has(AwaitLocks) || w.awaitsLocks && !has(ExcuseLocks)
	w.stream = w.stream && !has(EndStream)
	if has(TakeLeases) {
		w.leases, w.stale = false, true
	}
	if has(ProposeAway) {
		w.proposed |= 1 << w.latest(absence)
	}
	if has(ProposeSuspend) {
		w.suspender = w.latest(suspension)
		w.proposed |= 1 << w.suspender
	}
	if has(ProposeEnd) {
		w.proposed |= 1 << end
	}
}

func (w *world) latest(kind proposal) proposal { return kind + proposal(w.m.Mark()) }

// move is something that may happen in a world.
type move struct {
	name string
	may  func(*world) bool
	do   func(*world)
}

const failover = "the leader changes"

func always(*world) bool           { return true }
func isIdle(w *world) bool         { return !w.uses }
func in(p Phase) func(*world) bool { return func(w *world) bool { return w.m.Phase() == p } }
func event(e Event) func(*world)   { return func(w *world) { w.step(e) } }

// afterLateGrant is event for a session whose waiting request has just got a lease.
func afterLateGrant(e Event) func(*world) {
	return func(w *world) { w.leases = w.leases || w.m.Phase() == Suspended; w.step(e) }
}

func allMoves() []move {
	list := []move{
		{"the mount's time runs out", always, func(w *world) { w.uses = false }},
		{"lapse", isIdle, event(Lapse)},
		{"time-out", isIdle, event(TimeOut)},
		{"suspend", always, afterLateGrant(Suspend)},
		{"resume", always, afterLateGrant(Resume)},
		{"evict", always, event(Evict)},
		{"expire", isIdle, event(Expire)},
		{"a call", always, func(w *world) { w.m.Spare(1) }},
		{"the mount closes the session", always, func(w *world) { w.record, w.uses = record{ended: true}, false }},
		{"remove", func(w *world) bool { return w.record.ended }, event(Remove)},
		{"the work is valid", in(Resuming), func(w *world) { w.leases, w.stale = true, false; w.step(Resumed) }},
		{"the check fails", in(Resuming), func(w *world) { w.leases = true; w.step(ResumeFailed) }},
		{"attach begins", always, func(w *world) {
			w.step(Attach)
			if w.m.Phase() == Returning {
				w.proposed |= 1 << w.latest(absence)
			}
		}},
		{"attach ends", in(Present), func(w *world) { w.stream = true }},
		{"the stream breaks", always, func(w *world) { w.stream = false }},
		{"keepalive", func(w *world) bool { return w.stream }, func(w *world) {
			w.step(Keepalive)
			w.m.Report()
			w.uses, w.awaitsLocks = true, false
		}},
		{"reply to the suspension", func(w *world) bool { return w.suspender != 0 && w.applied.has(w.suspender) },
			func(w *world) { w.applied &^= 1 << w.suspender; w.suspender = 0; w.step(SuspendApplied) }},
		{failover, func(w *world) bool { return !w.record.ended }, func(w *world) {
			w.term = term{m: Inherited(w.record.mark, w.record.suspended), leases: true}
			w.step(TakeOver)
		}},
	}
	log := newReplica()
	for p := range end + 1 {
		isReturn := p < suspension && !command.AbsenceMark(p).Away()
		list = append(list, move{fmt.Sprint("apply ", p), func(w *world) bool { return w.proposed.has(p) }, func(w *world) {
			if !w.record.ended {
				w.record = log.apply(w.record, p)
			}
			if isReturn || p == w.suspender { // the leader does not act on other replies
				w.applied |= 1 << p
			}
		}})
		if isReturn {
			list = append(list, move{fmt.Sprint("reply to ", p), func(w *world) bool { return w.applied.has(p) },
				func(w *world) { w.m.MarkApplied(command.AbsenceMark(p)) }})
		}
	}
	return list
}

// successors yields the worlds after each possible move.
func (w *world) successors(moves []move) iter.Seq2[string, world] {
	return func(yield func(string, world) bool) {
		var next world
		for _, m := range moves {
			if !m.may(w) {
				continue
			}
			next = *w
			m.do(&next)
			if next != *w && next.m.Mark() <= markMax && !yield(m.name, next) {
				return
			}
		}
	}
}

// audit returns the invariant that is broken, or "".
func (w *world) audit() string {
	phase := w.m.Phase()
	switch {
	case (w.proposed.has(end) || phase == Ended) && (w.stream || w.m.IsServed()):
		return "a session gets replies although its end may be committed"
	case w.record.ended:
		return ""
	case w.uses && (w.m.IsSilent() || w.m.GivesWay(1) || w.stale):
		return "the mount uses leases that this leader may give to others"
	case w.uses && w.proposed.has(end):
		return "the mount uses leases that the end of its session gives to others"
	case w.stale && !w.m.HasOutdatedPins(), w.uses && w.m.HasOutdatedPins():
		return "the leader is wrong about which pins it can trust"
	case w.uses && w.record.mark.Away():
		return "the mount uses leases that the next leader may give to others"
	case w.stale && (!w.record.suspended || w.m.IsServed()):
		return "a session may commit or read after it has lost its leases"
	case !w.m.HasReported() && !w.awaitsLocks && !w.m.MayHideLocks():
		return "others may get its locks without a trace"
	case w.awaitsLocks && (w.m.HasReported() || phase == Suspended), w.leases && (phase == Suspended || phase == Resuming):
		return "others wait for nothing"
	case phase != Ending && w.silent != w.m.IsSilent():
		return "the lease manager is wrong about the mount's silence"
	case phase == Away && w.record.mark != w.m.Mark() && !w.proposed.has(w.latest(absence)):
		return "the next leader will wait for a session that is away"
	case phase == Ending && !w.proposed.has(end):
		return "the session never ends"
	case !w.m.IsAway() && w.m.spared != 0:
		return "it cannot be spared in its next absence"
	}
	return ""
}
