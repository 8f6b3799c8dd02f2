package torture

import (
	"fmt"
	"math/rand/v2"
	"path"
)

// generator makes the operations of one round.
type generator struct {
	*rand.Rand
	*Script
	plan      Plan
	guard     Guard
	disjoint  bool         // each mount writes only its own slots, and nobody truncates them
	paged     [Mounts]bool // some reads of the mount use the page cache. It then writes only under a lease
	leisurely bool         // the workers pause between operations
	favorite  int          // 0 or 1: the file or directory of the focus, if there are two

	values       uint32 // the last one that was used
	largeAppends int
	trees        int
}

// largeAppendsMax limits the size of the file large.
const largeAppendsMax = 6

func newGenerator(chance *rand.Rand, s *Script, p Plan) *generator {
	g := &generator{Rand: chance, Script: s, plan: p}
	g.guard = Guard{Call: LockCall(g.IntN(int(lockCalls))), Apart: g.oneIn(2)}
	g.disjoint, g.leisurely, g.favorite = g.oneIn(3), g.oneIn(2), g.IntN(2)
	for m := range g.paged {
		g.paged[m] = g.oneIn(2)
	}
	return g
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// reserve returns the first of n values that no other operation writes.
func (g *generator) reserve(n int) uint32 {
	g.values += uint32(n)
	return g.values - uint32(n) + 1
}

type weighted[T any] struct {
	of     T
	weight int
}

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

func (g *generator) next(worker int) Op {
	mount := worker % Mounts
	focus, which := g.Focus, func() int { return g.favorite }
	// An operation on a tree has dozens of steps, so these are fewer.
	if focus == onAnything || g.oneIn(4) || focus == onTrees && g.oneIn(2) {
		focus = pick(g, []weighted[Focus]{{onNames, 44}, {onSlots, 23}, {onLogs, 23}, {onLarge, 4}, {onCounter, 5}, {onTrees, 1}})
		which = func() int { return g.IntN(2) }
	}
	switch focus {
	case onSlots:
		return g.onContent(narrow+which(), mount)
	case onLogs:
		return g.onContent(log+which(), mount)
	case onLarge:
		return g.onContent(large, mount)
	case onCounter:
		if g.Locks && !g.oneIn(4) {
			return g.count()
		}
		return g.onContent(counter, mount)
	case onTrees:
		return g.onTree()
	default:
		return g.onNames(which(), which(), mount)
	}
}

func (g *generator) onNames(dir, toDir, mount int) Op {
	op := Op{Name: Name{dir, g.IntN(namesPerDir)}, Kind: pick(g, []weighted[Kind]{
		{Create, 10}, {Open, 10}, {Stat, 22}, {Unlink, 12}, {Mkdir, 6}, {Rmdir, 6}, {Rename, 12}, {NoReplace, 5}, {Exchange, 5},
		{Link, 6}, {List, 6}, {SyncDir, 2}, {Bring, 5}, {Take, 5}, {Peek, 10},
	})}
	staysInDir := g.plan.Absence && mount == g.Victim
	if staysInDir && (op.Kind == Bring || op.Kind == Take) {
		op.Kind = NoReplace
	}
	if staysInDir && op.Kind != Link {
		toDir = dir
	}
	// Open and Link are left to root, because sysctls may restrict them further.
	if g.plan.Users && op.changes() && op.Kind != Open && op.Kind != Link && !g.oneIn(4) {
		op.User = users[g.IntN(len(users))]
	}
	switch op.Kind {
	case Bring, Take:
		op.Value = g.reserve(1)
	case Rename, NoReplace, Exchange, Link:
		for op.To = op.Name; op.To == op.Name; {
			op.To = Name{toDir, g.IntN(namesPerDir)}
		}
	}
	return op
}

func (g *generator) onContent(file, mount int) Op {
	op := Op{File: file, Slot: g.IntN(slots)}
	switch file {
	case narrow, wide:
		op.Kind = pick(g, []weighted[Kind]{{Write, 30}, {Truncate, 8}, {Read, 22}, {ReadAll, 8}, {ReadMap, 10},
			{Size, 14}, {Sync, 4}, {Reopen, 4}})
	case log:
		op.Kind = pick(g, []weighted[Kind]{{Append, 50}, {Read, 15}, {ReadAll, 15}, {Size, 12}, {Sync, 4}, {Reopen, 4}})
		op.Slot = g.IntN(4 * slots)
	case cutLog:
		op.Kind = pick(g, []weighted[Kind]{{Append, 45}, {Truncate, 10}, {Read, 15}, {Size, 22}, {Sync, 4}, {Reopen, 4}})
	case large:
		op.Kind = pick(g, []weighted[Kind]{{Write, 36}, {Append, 2}, {Truncate, 4}, {Read, 32}, {ReadAll, 2}, {Size, 16},
			{Sync, 4}, {Reopen, 4}})
		op.Slot = g.IntN(largeSlots)
	case counter:
		op.Kind = pick(g, []weighted[Kind]{{ReadAll, 1}, {Size, 1}})
	}
	g.shape(&op, mount)
	switch op.Kind {
	case Size, Append, Sync, Reopen, ReadAll:
		op.Slot = 0
	}
	if op.Kind == Write || op.Kind == Append {
		op.Value = g.reserve(1 + op.More)
	}
	op.Sync = op.changes() && g.oneIn(5)
	return op
}

// shape fits an operation on content to the round, and chooses the length of a large write.
func (g *generator) shape(op *Op, mount int) {
	period := len(layouts[large].starts)
	switch {
	case op.Kind == ReadMap && !g.paged[mount]:
		op.Kind = Read
	case op.Kind == Read && g.paged[mount] && (op.File == log || g.disjoint && op.File != cutLog):
		// A cached read may return zeros after a truncation (docs/guarantees.md), and it reads each
		// page at another moment.
		l := layouts[op.File]
		op.Cached = g.oneIn(2) && l.offset(op.Slot)/pageSize == (l.end(op.Slot)-1)/pageSize
	case g.disjoint && op.changes() && op.File != log && op.File != cutLog:
		op.Kind, op.Slot = Write, op.Slot-op.Slot%Mounts+(mount+op.Slot/period)%Mounts
	case op.File != large:
	case op.Kind == Write && g.oneIn(5):
		op.More = 1 + g.IntN(period+2)
	case op.Kind == Append && g.largeAppends == largeAppendsMax:
		op.Kind = Write
	case op.Kind == Append: // a whole period, which ends at the border of a slot wherever it begins
		op.More = period - 1
		g.largeAppends++
	}
}

func (g *generator) count() Op {
	return Op{Kind: Count, File: counter, Guard: g.guard, Value: g.reserve(1), Sync: g.oneIn(2)}
}

// onTree returns an operation on one of the two newest trees.
func (g *generator) onTree() Op {
	kind := pick(g, []weighted[Kind]{{Build, 8}, {Walk, 20}, {Grep, 8}, {Remove, 7}, {Grow, 27}, {Add, 18}, {Prune, 12}})
	if kind == Build || g.trees == 0 {
		op := treeOp(Build, g.trees)
		op.Value = g.reserve(len(treeDirs) * treeFiles)
		g.trees++
		return op
	}
	op := treeOp(kind, max(0, g.trees-1-g.IntN(2)))
	dir := op.Path + treeDirs[g.IntN(len(treeDirs))]
	switch kind {
	case Add:
		op.Value = g.reserve(1)
		op.Path = path.Join(dir, fmt.Sprint("new", op.Value))
	case Grow:
		op.Path, op.Value = path.Join(dir, fileName(g.IntN(treeFiles))), g.reserve(1)
	case Prune:
		op.Path = path.Join(dir, fileName(g.IntN(treeFiles)))
	}
	return op
}

// treeOp returns an operation on a whole tree. The files of every other tree are stored in blobs.
func treeOp(kind Kind, tree int) Op {
	return Op{Kind: kind, Path: fmt.Sprintf("%s/%d", forest, tree), File: []int{log, leaf}[tree%2]}
}
