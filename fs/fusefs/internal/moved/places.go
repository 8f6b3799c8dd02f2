package moved

import (
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// replyDelay is how long the kernel may take to process a reply. A reply that names an old parent
// may still move the directory back after a later one has moved it to the new parent.
const replyDelay = time.Second

// places records the parent that each directory has in the kernel's cache, according to the replies
// that the kernel has got. There ".." leads to this parent, because the kernel follows ".." without
// a request. After another mount has moved the directory, it is the wrong one. See DESIGN.md,
// "Moved directories".
type places struct {
	mu      sync.Mutex
	records ledger.Records[ledger.Place]
	dirs    map[uint64]*place // by node id; only directories in the kernel's cache
}

type place struct {
	*ledger.Place           // Unsure lasts until moved is called
	renames       uint64    // number of calls of renamed
	other         time.Time // the last time that a reply named another parent
	// standIns are the names under which threads have got a stand-in to rename, not the directory.
	standIns []lookedUp
}

// lookedUp is a LOOKUP by a thread in the directory parent.
type lookedUp struct {
	thread uint32
	parent uint64
}

// standInsMax limits place.standIns. Usually a thread renames at once what it has looked up.
const standInsMax = 64

// elsewhere reports whether the kernel has, or may have, the directory in another one than parent.
func (at *place) elsewhere(parent uint64) bool {
	return at.Parent != 0 && (at.Parent != parent || at.Unsure || time.Since(at.other) < replyDelay)
}

// replied records a reply that says that a directory is in parent; 0 if the reply does not
// contain the parent. It returns true if the kernel has, or may have, the directory elsewhere: the
// kernel moves the directory when it gets the reply, unless a lock is taken at that moment. toMover
// is true for the lookups of the mover's helper, because moved reports what they did.
func (p *places) replied(node, parent uint64, toMover bool) (elsewhere bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := p.dirs[node]
	if at == nil {
		if p.dirs == nil {
			p.dirs, p.records = make(map[uint64]*place), new(ledger.Table[ledger.Place])
		}
		at = &place{Place: ledger.AddPlace(p.records, node)}
		p.dirs[node] = at
	}
	at.Lookups++
	if parent == 0 {
		return false
	}
	if at.Parent == 0 {
		at.Parent = parent
	}
	if at.Parent != parent {
		at.Unsure = true
		if !toMover {
			at.other = time.Now()
		}
	}
	return at.elsewhere(parent)
}

// with calls fn under the lock, if the kernel has the directory.
func (p *places) with(node uint64, fn func(*place)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := p.dirs[node]; at != nil {
		fn(at)
	}
}

// gaveStandIn records that a thread that is renaming a directory has got a stand-in for it; see
// Tracker.StandIn.
func (p *places) gaveStandIn(node uint64, to lookedUp) {
	p.with(node, func(at *place) { at.standIns = append(at.standIns[max(0, len(at.standIns)+1-standInsMax):], to) })
}

// renamed records that a thread on this mount has renamed a directory to another parent. If it has
// got a stand-in, the kernel has probably renamed that, and still has the directory where it was. But
// the thread may have got the stand-in for an earlier rename, which failed.
func (p *places) renamed(node uint64, from lookedUp, to uint64) {
	p.with(node, func(at *place) {
		if at.Parent == from.parent && !slices.Contains(at.standIns, from) {
			at.Parent = to
		} else {
			at.Unsure = true
		}
		at.renames++
		at.standIns = slices.DeleteFunc(at.standIns, func(s lookedUp) bool { return s.thread == from.thread })
	})
}

// renamesOf returns a value for moved.
func (p *places) renamesOf(node uint64) (n uint64) {
	p.with(node, func(at *place) { n = at.renames })
	return n
}

// moved records that the kernel has moved a directory to parent, because the mover has looked it up.
// renames is what renamesOf returned before that: a thread that has renamed the directory since may
// have moved it on.
func (p *places) moved(node, parent, renames uint64) {
	p.with(node, func(at *place) {
		if at.renames == renames {
			at.Parent, at.Unsure = parent, false
		}
	})
}

// forget handles a FORGET: the kernel has dropped references to a directory.
func (p *places) forget(node, lookups uint64) {
	p.with(node, func(at *place) {
		if at.Lookups -= min(lookups, at.Lookups); at.Lookups == 0 {
			p.records.Remove(at.Place)
			delete(p.dirs, node)
		}
	})
}

// elsewhere reports whether the kernel has, or may have, a directory in another one than parent.
func (p *places) elsewhere(node, parent uint64) (is bool) {
	p.with(node, func(at *place) { is = at.elsewhere(parent) })
	return is
}

const failedMovesMax = 64

// failedMoves records the last LOOKUPs that found a directory which the kernel has under another
// parent. The kernel may fail to move the directory. Then it resolves the path a second time, and
// if that fails, too, the system call fails with ESTALE. See DESIGN.md, "Moved directories".
type failedMoves struct {
	mu    sync.Mutex
	moves [failedMovesMax]failedMove // the newest overwrites the oldest
	next  int
}

// failedMove is a LOOKUP by a thread that found the directory ino in the directory parent.
type failedMove struct {
	thread uint32
	parent uint64
	ino    fs.Ino
}

func (m *failedMoves) add(f failedMove) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moves[m.next] = f
	m.next = (m.next + 1) % len(m.moves)
}

// take removes the entry for the thread and parent, and returns its directory; 0 if there is none.
func (m *failedMoves) take(thread uint32, parent uint64) fs.Ino {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, f := range m.moves {
		if f.ino != 0 && f.thread == thread && f.parent == parent {
			m.moves[i] = failedMove{}
			return f.ino
		}
	}
	return 0
}
