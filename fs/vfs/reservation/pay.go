package reservation

import (
	"time"

	"dfs/fs"
)

// Pay takes from the reservations what operations add. attr returns the attributes of an inode, if
// the mount knows them. If paid is false, ask is what the leader must be asked for, or nil if the
// leader must decide the operations.
func (t *Table) Pay(ops []fs.Op, attr func(fs.Ino) (fs.Attr, bool)) (ask *fs.Addition, paid bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, op := range ops {
		add, ok := t.additionOf(op, attr, now)
		if !ok {
			return nil, false
		}
		if add == nil {
			continue
		}
		of, known := t.tree(add.Ino, now)
		if known && of.counting {
			return nil, false
		}
		if !t.take(add, now) {
			return add, false
		}
		if create, is := op.(*fs.Create); is && create.Parent != 0 { // it belongs to the tree of its directory
			t.learnTree(create.Ino, of, now)
		}
	}
	return nil, true
}

// additionOf returns what an operation adds, nil for nothing. ok is false if only the leader can
// tell.
func (t *Table) additionOf(op fs.Op, attr func(fs.Ino) (fs.Attr, bool), now time.Time) (add *fs.Addition, ok bool) {
	// partial: the leader decides any other operation that moves usage
	switch op := op.(type) {
	case *fs.Create:
		add = &fs.Addition{Ino: max(op.Parent, op.Near), UID: &op.UID, GID: &op.GID, Usage: fs.Usage{Inodes: 1}}
		dir, known := attr(add.Ino)
		if dir.Mode&fs.ModeSetgid != 0 {
			add.GID = new(dir.GID)
		}
		return add, known
	case *fs.Setattr:
		if op.Set&(fs.SetUID|fs.SetGID) == 0 {
			return nil, true
		}
		a, known := attr(op.Ino)
		return OfChown(a, op), known
	case *fs.Link:
		return t.additionOfMove(op.Ino, op.Parent, now)
	case *fs.Rename:
		return t.additionOfMove(op.Parent, op.NewParent, now)
	}
	return nil, !op.Effects().MovesUsage
}

// OfChown returns what s adds to the quotas of a file's new owner or group, and nil if both stay.
func OfChown(a fs.Attr, s *fs.Setattr) *fs.Addition {
	after := a
	if s.Apply(&after); after.UID == a.UID && after.GID == a.GID {
		return nil
	}
	if a.Type == fs.TypeRegular { // its holes may count; see fs.Promise
		a.Used = max(a.Used, a.Size)
	}
	return &fs.Addition{Ino: s.Ino, UID: new(after.UID), GID: new(after.GID), Usage: fs.Usage{Bytes: a.Used, Inodes: 1}}
}

// additionOfMove is additionOf for a link or a rename, which adds nothing within one quota tree. If
// a tree is unknown, the addition is empty: the leader's reply to it says which tree that is.
func (t *Table) additionOfMove(from, to fs.Ino, now time.Time) (add *fs.Addition, ok bool) {
	if from == to {
		return nil, true
	}
	for _, ino := range [...]fs.Ino{from, to} {
		if _, known := t.tree(ino, now); !known {
			return &fs.Addition{Ino: ino, UID: new(uint32)}, true
		}
	}
	return nil, t.trees[from].tree == t.trees[to].tree && !t.trees[from].counting
}
