package state

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// The part of a PolicyScan that looks at snapshots. See DESIGN.md, "Policies and snapshots".

// historyCursor is the position of a PolicyScan in the history. The scan takes the newest snapshot
// first, because values only move from newer histories to older ones.
type historyCursor struct {
	snapshot fs.SnapshotID // whose history is being read
	next     fs.SnapshotID // the snapshot after it; 0: the present
	key      []byte        // the next key to read, without the prefix of the history
	// The extents in [from, to) that the snapshot has must be read before the next key.
	from, to []byte
}

// readHistory reads up to limit records of the snapshot at the cursor, or of the next older one.
func (s *PolicyScan) readHistory(v View, limit, replicas int) error {
	list, err := record.Snapshots(v.r, 0)
	if err != nil {
		return err
	}
	n := len(list) - 1
	for n >= 0 && (list[n].Removed || list[n].ID > s.history.snapshot) {
		n--
	}
	if n < 0 {
		s.phase, s.written = scanResults, s.past
		return nil
	}
	then, later, next := newTreePolicies(inPast(v.r, list[n:]), v, replicas), newTreePolicies(v, v, replicas), fs.SnapshotID(0)
	if n+1 < len(list) {
		if list[n+1].Removed { // its values are moving to this history, so wait for that
			s.history = historyCursor{snapshot: list[n].ID}
			return nil
		}
		later.tree, next = inPast(v.r, list[n+1:]), list[n+1].ID
	}
	h := &s.history
	if h.key == nil || h.snapshot != list[n].ID || h.next != next {
		*h = historyCursor{snapshot: list[n].ID, next: next, key: []byte{record.KeyInode}}
	}
	for limit > 0 && err == nil && h.key != nil {
		if h.from != nil {
			limit, err = s.readRange(then, limit)
		} else {
			limit, err = s.readReplaced(v, then, later, limit)
		}
	}
	return err
}

// readReplaced reads the inodes and then the extents in the history of a snapshot. It returns what
// is left of limit. It stops at an inode whose policy differs in the next snapshot. The history lacks
// the extents that both snapshots share, so readRange must apply the older policy to those.
func (s *PolicyScan) readReplaced(v View, then, later *treePolicies, limit int) (int, error) {
	h := &s.history
	kind, more := h.key[0], true
	first, end := record.HistoryKey(h.snapshot, h.key), record.HistoryKey(h.snapshot, []byte{kind + 1})
	err := record.Scan(v.r, first, end, func(history, value []byte) (_ bool, err error) {
		key := history[9:]
		if kind == record.KeyExtent {
			err = s.coverPast(then, key, value)
		} else {
			h.from, h.to, err = movedExtents(then, later, key)
		}
		h.key = record.After(key)
		limit--
		more = limit > 0 && h.from == nil
		return more, err
	})
	switch {
	case !more:
	case kind == record.KeyInode:
		h.key = []byte{record.KeyExtent}
	default:
		*h = historyCursor{snapshot: h.snapshot - 1}
	}
	return limit, err
}

// movedExtents returns the range of the extents whose policy may differ between two trees because
// of the inode with a key; nil if there are none.
func movedExtents(then, later *treePolicies, key []byte) (from, to []byte, err error) {
	number, err := record.KeyNumber(key, 1)
	if err != nil {
		return nil, nil, err
	}
	ino := fs.Ino(number)
	i, err := record.ReadInode(then.tree.r, ino)
	if err != nil || i == nil || !i.IsDir() && i.Used == 0 && !i.Tail.Exists {
		return nil, nil, err
	}
	was, err := then.of(ino)
	if err != nil || !was.found && !was.keep {
		return nil, nil, err
	}
	is, err := later.of(ino)
	switch {
	case err != nil || is == was:
		return nil, nil, err
	case !i.IsDir():
		from = record.Key1(record.KeyExtent, number)
	case is == filePolicy{}: // the directory was removed, so its entries are in the history, too
		return nil, nil, nil
	default:
		from = []byte{record.KeyExtent}
	}
	return from, record.PrefixEnd(from), nil
}

// readRange reads the extents of the cursor's range as the snapshot has them, and returns what is
// left of limit.
func (s *PolicyScan) readRange(then *treePolicies, limit int) (int, error) {
	h := &s.history
	err := record.Scan(then.tree.r, bytes.Clone(h.from), h.to, func(key, value []byte) (bool, error) {
		h.from = record.After(key)
		limit--
		return limit > 0, s.coverPast(then, key, value)
	})
	if limit > 0 {
		h.from, h.to = nil, nil
	}
	return limit, err
}

// coverPast adds the policy of an extent's file in a snapshot to what its blob should have.
func (s *PolicyScan) coverPast(then *treePolicies, key, value []byte) error {
	e, err := record.DecodeExtent(key, value)
	at, found := s.wanted.find(e.Blob)
	if err != nil || !found {
		return err
	}
	ino, err := record.KeyNumber(key, 1)
	if err != nil {
		return err
	}
	p, err := then.of(fs.Ino(ino))
	before := s.wanted.get(at)
	s.wanted.join(at, p, then.replicas)
	s.heldBySnapshots = s.heldBySnapshots || before.found && before != s.wanted.get(at)
	return err
}

// HeldBySnapshots reports whether the scan has found a blob that needs a stronger policy because of
// a snapshot. If so, another scan is worthwhile after a snapshot was removed.
func (s *PolicyScan) HeldBySnapshots() bool { return s.heldBySnapshots }

// treePolicies finds the policies of inodes in a snapshot, or in the present tree: those that the
// directories above an inode have today. It is valid as long as its views are.
type treePolicies struct {
	tree, now View
	replicas  int
	known     map[fs.Ino]filePolicy
	dirs      map[fs.Ino]filePolicy // results of ofDir, also for directories without a name
}

func newTreePolicies(tree, now View, replicas int) *treePolicies {
	return &treePolicies{tree: tree, now: now, replicas: replicas, known: map[fs.Ino]filePolicy{},
		dirs: map[fs.Ino]filePolicy{}}
}

// of returns the policy of an inode. It is zero if the inode has no name in the tree.
func (t *treePolicies) of(ino fs.Ino) (p filePolicy, err error) {
	if p, ok := t.known[ino]; ok {
		return p, nil
	}
	i, err := record.ReadInode(t.tree.r, ino)
	if err != nil || i == nil || i.Nlink == 0 {
		return p, err
	}
	if i.IsDir() {
		p, err = t.ofDir(ino)
	} else {
		p, err = t.ofFile(i)
	}
	if err == nil {
		t.known[ino] = p
	}
	return p, err
}

// ofFile joins the policies of the directories that have a name of a file.
func (t *treePolicies) ofFile(i *record.Inode) (p filePolicy, err error) {
	parents, err := t.tree.ancestry().Parents(i, math.MaxInt)
	if err != nil {
		return p, err
	}
	for _, dir := range parents {
		one, err := t.of(dir)
		if err != nil {
			return p, err
		}
		p.add(one, t.replicas)
	}
	return p, nil
}

// ofDir goes up to the first directory whose policy is known, and computes those on the way back.
func (t *treePolicies) ofDir(dir fs.Ino) (p filePolicy, err error) {
	var path []*record.Inode
	for p.found = true; dir != 0; {
		if outer, ok := t.dirs[dir]; ok {
			p = outer
			break
		}
		d, err := t.tree.inode(dir)
		if err != nil {
			return p, err
		}
		t.dirs[dir] = filePolicy{keep: true} // ends the search in a broken tree
		path, dir = append(path, d), d.Above()
	}
	for _, d := range slices.Backward(path) {
		if p, err = t.inherit(d, p); err != nil {
			return p, err
		}
		t.dirs[d.Ino] = p
	}
	return p, nil
}

// inherit returns the policy of a directory, given that of its parent.
func (t *treePolicies) inherit(d *record.Inode, outer filePolicy) (filePolicy, error) {
	a, err := record.ReadAccount(t.now.r, record.TreeKey(d.Ino))
	if err != nil || outer.keep {
		return outer, err
	}
	if !a.Exists && d.Tree == d.Ino { // if the root of a quota tree is gone, so is its policy
		if exists, err := record.Has(t.now.r, record.InodeKey(d.Ino)); !exists {
			return filePolicy{keep: true}, err
		}
	}
	p, err := record.ResultingPolicy(func(fn func(*record.Account) error) error {
		return cmp.Or(fn(a), fn(&record.Account{Policy: outer.Policy}))
	})
	return filePolicy{Policy: p, found: true}, err
}
