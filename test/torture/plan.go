package torture

import "math/rand/v2"

// Promise is what the filesystem must guarantee.
type Promise int

const (
	// Published: other mounts see what was fsynced, and all changes of names immediately. So each
	// change of content includes an fsync, only one process per mount uses file contents, and only
	// one mount appends to files.
	Published Promise = iota
	// Coherent: two mounts behave like two processes on one machine. If the session of a mount
	// ends, its latest changes may be lost, unless they were fsynced or another mount has seen
	// them.
	Coherent
)

// Worker w is on mount w % Mounts.
const (
	Mounts          = 2
	workersPerMount = 2
	Workers         = Mounts * workersPerMount
)

// The files of a round. Each consists of slots of eight bytes. Slots are stride bytes apart, with
// holes between them.
const (
	narrow = iota // slots are eight bytes apart: all in one page, and stored in the metadata
	wide          // spread over several pages, and too large for the metadata
	log           // only appended to
	cutLog        // appended to and truncated
	files
)

const (
	slots     = 6    // in narrow and wide
	slotsRead = 256  // the most slots that a read of a whole file may find
	wideApart = 1504 // distance of the slots in wide, in bytes
)

func stride(file int) int64 {
	if file == wide {
		return wideApart
	}
	return 8
}

// Plan makes random operations.
type Plan struct {
	Seed    uint64
	Promise Promise
}

// Round returns the operations of a round, as a list for each phase and worker. They depend only on
// the plan and the number of the round. At first the operations of phase 1 mostly change content.
func (p Plan) Round(number, phases, opsPerPhase int) [][Workers][]Op {
	chance := rand.New(rand.NewPCG(p.Seed, uint64(number)))
	g := &generator{Rand: chance, promise: p.Promise, appender: chance.IntN(Mounts)}
	all := make([][Workers][]Op, phases)
	for phase := range all {
		for w := range Workers {
			for i := range opsPerPhase {
				g.busy = phase == 1 && i < busyOps
				all[phase][w] = append(all[phase][w], g.next(w))
			}
		}
	}
	return all
}

type generator struct {
	*rand.Rand
	promise  Promise
	appender int // the mount that appends, if only one may
	// busy is set when a fault begins. Then most operations change content, because only changes
	// can be lost.
	busy   bool
	values uint32
}

func (g *generator) next(worker int) Op {
	switch {
	case g.promise == Published && worker >= Mounts:
		return g.onNames()
	case g.busy && g.IntN(8) > 0:
		for range busyTries {
			if op := g.onContent(worker % Mounts); op.changes() {
				return op
			}
		}
	case g.IntN(2) == 0:
		return g.onNames()
	}
	return g.onContent(worker % Mounts)
}

const (
	// busyOps is how many operations at the beginning of phase 1, when the fault happens, mostly
	// change content, for each worker. With more of them, a worker would overwrite changes that
	// were lost before another one could read them.
	busyOps   = 5
	busyTries = 4 // attempts to find an operation that changes something
)

// pick returns a random choice, according to the weights.
func pick[T any](g *generator, choices []weighted[T]) T {
	sum := 0
	for _, c := range choices {
		sum += c.weight
	}
	n := g.IntN(sum)
	for _, c := range choices {
		if n -= c.weight; n < 0 {
			return c.of
		}
	}
	panic("pick: no choice has a weight")
}

type weighted[T any] struct {
	of     T
	weight int
}

func (g *generator) onNames() Op {
	op := Op{Name: g.name(), To: g.name(), Kind: pick(g, []weighted[Kind]{
		{Create, 10}, {Open, 10}, {Stat, 22}, {Unlink, 12}, {Mkdir, 6}, {Rmdir, 6}, {Rename, 12}, {NoReplace, 5}, {Exchange, 5},
		{Link, 6}, {List, 6}, {SyncDir, 2},
	})}
	for op.To == op.Name {
		op.To = g.name()
	}
	switch op.Kind {
	case Rename, NoReplace, Exchange, Link:
	default:
		op.To = Name{}
	}
	return op
}

func (g *generator) name() Name { return Name{Dir: g.IntN(dirs), Name: g.IntN(namesPerDir)} }

func (g *generator) onContent(mount int) Op {
	op := Op{File: g.IntN(files)}
	mayAppend := g.promise == Coherent || mount == g.appender
	switch op.File {
	case narrow, wide:
		op.Slot = g.IntN(slots)
		op.Kind = pick(g, []weighted[Kind]{{Write, 30}, {Truncate, 8}, {Read, 22}, {ReadAll, 8}, {ReadMap, 10},
			{Size, 14}, {Sync, 4}, {Reopen, 4}})
	case log:
		op.Kind = pick(g, []weighted[Kind]{{Append, 50}, {Read, 15}, {ReadAll, 15}, {Size, 12}, {Sync, 4}, {Reopen, 4}})
		op.Slot = g.IntN(4 * slots)
	case cutLog:
		op.Kind = pick(g, []weighted[Kind]{{Append, 45}, {Truncate, 10}, {Read, 15}, {Size, 22}, {Sync, 4}, {Reopen, 4}})
		op.Slot = g.IntN(slots)
	}
	if !mayAppend && op.File >= log && op.changes() {
		op.Kind = Size
	}
	if op.Kind == Size || op.Kind == Append || op.Kind == Sync || op.Kind == Reopen || op.Kind == ReadAll {
		op.Slot = 0
	}
	if op.Kind == Write || op.Kind == Append {
		g.values++
		op.Value = g.values
	}
	op.Sync = op.changes() && (g.promise == Published || g.IntN(5) == 0)
	return op
}
