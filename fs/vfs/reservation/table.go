// Package reservation keeps account of the bytes and inodes that the leader has reserved for a
// mount.
//
// A reservation is good for all files of one owner and group in one quota tree, for a short time.
// The mount takes from it before it accepts a write or an operation that adds something. Package writeback
// asks the leader for more; DESIGN.md explains space accounting.
package reservation

import (
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// pruneMin is the least number of known trees at which old ones are removed.
const pruneMin = 4096

// Table is what a mount may still add without asking the leader. Its methods may be called from any
// goroutine, and under any lock. The UID of an Addition must not be nil.
type Table struct {
	mu      sync.Mutex
	left    map[payer][]share
	trees   map[fs.Ino]treeOf
	pruneAt int // the length of trees at which old entries are removed
}

// payer names the quotas that new data or a new file counts against: those of a user and of a group,
// the quota of a directory tree, and the quotas of all trees that contain this tree.
type payer struct {
	uid, gid uint32
	tree     fs.Ino // 0: none
}

func payerOf(add *fs.Addition, tree fs.Ino) payer {
	who := payer{uid: *add.UID, tree: tree}
	if add.GID != nil {
		who.gid = *add.GID
	}
	return who
}

// share is what is left of one reservation.
type share struct {
	fs.Usage
	until time.Time
}

// treeOf is the quota tree to which an inode is charged, and for a directory what is created in it.
// The leader has said that a moment ago. A quota scan may change it, so it is not known for long.
type treeOf struct {
	tree  fs.Ino
	until time.Time
	// counting: a quota scan is changing it, so the leader decides what is created here.
	counting bool
	class    string // of the disks for new data
}

// New returns a table without reservations.
func New() *Table {
	return &Table{left: map[payer][]share{}, trees: map[fs.Ino]treeOf{}, pruneAt: pruneMin}
}

// Take takes an addition from what is left. It returns false if the leader must be asked.
func (t *Table) Take(add *fs.Addition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.take(add, time.Now())
}

// PutBack undoes Take, for an operation that will take the addition itself. If ForgetTree came in
// between, the payer is unknown, and that part of its reservation stays unused.
func (t *Table) PutBack(add *fs.Addition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of, known := t.trees[add.Ino]
	if list := t.left[payerOf(add, of.tree)]; known && len(list) > 0 {
		s := &list[0] // the first to end, in case the addition was taken from a later one
		s.Bytes, s.Inodes = s.Bytes+add.Bytes, s.Inodes+add.Inodes
	}
}

// LearnAndTake records the leader's reply to a request for an addition, which may be used until a
// time. Then it does what Take does.
func (t *Table) LearnAndTake(add *fs.Addition, reply *fs.Reservation, until time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.learnTree(add.Ino, treeOf{reply.Tree, until, reply.Counting, reply.Class}, now)
	if got := (fs.Usage{Bytes: reply.Bytes, Inodes: reply.Inodes}); got != (fs.Usage{}) {
		who := payerOf(add, reply.Tree)
		t.left[who] = append(t.left[who], share{got, until})
	}
	return t.take(add, now)
}

// MayCover reports whether a reservation may cover an addition whose quota tree is not known.
func (t *Table) MayCover(add *fs.Addition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if _, known := t.tree(add.Ino, now); known {
		return false
	}
	for who := range t.left {
		if who == payerOf(add, who.tree) && t.covering(who, add.Usage, now) != nil {
			return true
		}
	}
	return false
}

// ClassOf returns the class of disks that the leader has last named for an inode; "": any, or unknown.
func (t *Table) ClassOf(ino fs.Ino) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.trees[ino].class
}

// TreeOf returns the quota tree of an inode, if the leader has named it a moment ago; 0: none.
func (t *Table) TreeOf(ino fs.Ino) (tree fs.Ino, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of, known := t.tree(ino, time.Now())
	return of.tree, known && !of.counting
}

// ForgetTree is called when an inode may have moved to another quota tree, and when its lease is
// released. Another mount may move it then.
func (t *Table) ForgetTree(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.trees, ino)
}

// Clear gives up all reservations.
func (t *Table) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.left)
}

// Reset is Clear that also forgets the quota trees of all inodes.
func (t *Table) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.left)
	clear(t.trees)
}

// Decided is called after the leader has decided operations, which take no reservation. A clone or
// a move may have used the reserved bytes, and a link can move an O_TMPFILE file under a quota. So
// the next write must ask the leader again.
func (t *Table) Decided(ops []fs.Op) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, op := range ops {
		if link, ok := op.(*fs.Link); ok {
			delete(t.trees, link.Ino)
		}
		if _, clones := op.(*fs.Clone); clones || op.Effects().MovesUsage {
			t.dropBytes()
		}
	}
}

func (t *Table) dropBytes() {
	for _, shares := range t.left {
		for i := range shares {
			shares[i].Bytes = 0
		}
	}
}

func (t *Table) take(add *fs.Addition, now time.Time) bool {
	of, known := t.tree(add.Ino, now)
	if !known || add.Usage == (fs.Usage{}) {
		return known
	}
	s := t.covering(payerOf(add, of.tree), add.Usage, now)
	if s == nil {
		return false
	}
	s.Bytes, s.Inodes = s.Bytes-add.Bytes, s.Inodes-add.Inodes
	return true
}

// covering returns a reservation that suffices, or nil. It removes those that are over.
func (t *Table) covering(who payer, want fs.Usage, now time.Time) *share {
	list := slices.DeleteFunc(t.left[who], func(s share) bool { return s.Usage == fs.Usage{} || !now.Before(s.until) })
	if len(list) == 0 {
		delete(t.left, who)
		return nil
	}
	t.left[who] = list
	i := slices.IndexFunc(list, func(s share) bool { return s.Bytes >= want.Bytes && s.Inodes >= want.Inodes })
	if i < 0 {
		return nil
	}
	return &list[i]
}

func (t *Table) tree(ino fs.Ino, now time.Time) (of treeOf, known bool) {
	of = t.trees[ino]
	return of, now.Before(of.until)
}

func (t *Table) learnTree(ino fs.Ino, of treeOf, now time.Time) {
	if len(t.trees) >= t.pruneAt {
		// An entry that has just ended stays, because a flush may still ask for its class.
		maps.DeleteFunc(t.trees, func(_ fs.Ino, old treeOf) bool { return now.Sub(old.until) >= fs.ReservationUse })
		t.pruneAt = max(pruneMin, 2*len(t.trees))
	}
	t.trees[ino] = of
}
