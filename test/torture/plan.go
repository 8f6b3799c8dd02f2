package torture

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// Worker w is on mount w % Mounts.
const (
	Mounts          = 3
	workersPerMount = 2
	Workers         = Mounts * workersPerMount
)

// Focus says what most operations of a round are about. All mounts then change the same inodes all
// the time.
type Focus string

const (
	onAnything Focus = "anything"
	onSlots    Focus = "small writes"
	onLogs     Focus = "appends"
	onLarge    Focus = "large writes"
	onNames    Focus = "names"
	onCounter  Focus = "counter"
	onTrees    Focus = "trees"
)

// Focuses has each focus. The rounds take them in turn. The first is a mixture of the others.
var Focuses = []Focus{onAnything, onSlots, onLarge, onNames, onCounter, onLogs, onTrees}

// phase is a part of a round; see DESIGN.md.
type phase int

const (
	before phase = iota
	alone
	during
	ending
	after
	look
	phases
)

const (
	opsPerPhase = 15 // of each worker

	// In the phase alone, each worker of one mount does aloneOps operations. All but the last
	// opsPerPhase of them are spread over Plan.AloneFor, in which the mount gets its leases back.
	aloneOps = 25

	// pauseMax is the longest pause before an operation in a leisurely round. Busy mounts take turns
	// with a lease. These pauses make turns useless, so that the mounts do without the lease.
	pauseMax = 20 * time.Millisecond

	// headStart is how long a mount that has worked alone goes on before the others join it. So a
	// fault finds it with leases and unsynced changes.
	headStart = 50 * time.Millisecond
	// thinking is how long a mount holds the lock between its read and its write when a fault begins.
	thinking = 100 * time.Millisecond

	// busyOps is how many operations at the beginning of a fault mostly change something, for each
	// worker: only changes can be lost. With more of them, a worker would overwrite changes that
	// were lost before another one could read them.
	busyOps   = 5
	busyTries = 4 // attempts to find an operation that changes something
)

// Plan makes random operations.
type Plan struct {
	Seed  uint64
	Focus Focus // of all rounds; empty: each in turn
	// AloneFor is how long a mount works alone, in the rounds in which one does.
	AloneFor time.Duration
	// Users says that two users change the names, besides root. That needs root, and mounts with allow_other.
	Users bool
	// Absence says that the victim must keep its work while it is away. It then renames only within a
	// directory: if the reply to another rename is lost, the leader cannot prove that nothing has changed.
	Absence bool
}

// Script has the operations of a round.
type Script struct {
	Number int
	Focus  Focus
	Victim int  // the mount that works alone, and that a fault of a mount hits
	Locks  bool // some operations take a lock
	ops    [phases][Workers][]Op
}

// Round returns the script of a round. It depends only on the plan and the number.
func (p Plan) Round(number int) *Script {
	chance := rand.New(rand.NewPCG(p.Seed, uint64(number)))
	focus := cmp.Or(p.Focus, Focuses[(p.Seed+uint64(number))%uint64(len(Focuses))])
	s := &Script{Number: number, Focus: focus, Victim: chance.IntN(Mounts), Locks: chance.IntN(2) == 0 || focus == onCounter}
	g := newGenerator(chance, s, p)
	g.fill(before)
	worksAlone := g.oneIn(2)
	if worksAlone {
		g.fillAlone(p.AloneFor)
	}
	g.fill(during)
	g.fill(ending)
	g.fill(after)
	if s.Locks {
		g.holdLock()
	}
	for w := range Workers {
		if worksAlone && w%Mounts != s.Victim {
			s.ops[during][w][0].Wait = headStart
		}
		s.ops[look][w] = g.everything(w)
	}
	return s
}

// fill makes the operations of a phase, in about the order in which they will run.
func (g *generator) fill(ph phase) {
	for i := range opsPerPhase {
		for w := range Workers {
			op := g.next(w)
			if ph == during && i < busyOps && !g.oneIn(8) {
				for try := 0; try < busyTries && !op.changes(); try++ {
					op = g.next(w)
				}
			}
			if g.leisurely {
				op.Wait = time.Duration(g.Int64N(int64(pauseMax)))
			}
			g.ops[ph][w] = append(g.ops[ph][w], op)
		}
	}
}

func (g *generator) fillAlone(lasts time.Duration) {
	const slow = aloneOps - opsPerPhase
	for i := range aloneOps {
		for w := g.Victim; w < Workers; w += Mounts {
			op := g.next(w)
			if i < slow {
				op.Wait = lasts / slow
			}
			g.ops[alone][w] = append(g.ops[alone][w], op)
		}
	}
}

// holdLock lets one worker of the victim hold the lock when the fault begins, and one worker of
// another mount wait for it.
func (g *generator) holdLock() {
	holder, waiter := g.count(), g.count()
	holder.Think, holder.Sync, waiter.Wait = thinking, true, headStart
	for w, op := range map[int]Op{Mounts + g.Victim: holder, Mounts + (g.Victim+1)%Mounts: waiter} {
		g.ops[during][w] = append([]Op{op}, g.ops[during][w]...)
	}
}

// everything returns operations that read the whole content of a round. Of the workers of a mount,
// only one reads what is large.
func (g *generator) everything(worker int) []Op {
	var ops []Op
	for f := range files {
		ops = append(ops, Op{Kind: Size, File: f})
		if f != large || worker < Mounts {
			ops = append(ops, Op{Kind: ReadAll, File: f})
		}
	}
	for d := range dirs {
		ops = append(ops, Op{Kind: List, Name: Name{Dir: d}})
		for n := range namesPerDir {
			ops = append(ops, Op{Kind: Stat, Name: Name{d, n}}, Op{Kind: Peek, Name: Name{d, n}})
		}
	}
	for t := range g.trees {
		if worker < Mounts {
			ops = append(ops, treeOp(Walk, t))
		} else if t%Mounts == worker%Mounts {
			ops = append(ops, treeOp(Grep, t))
		}
	}
	return ops
}
