package state

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Closing is a change that may put the files below a directory out of the reach of a Squash.
type Closing struct {
	dir   fs.Ino // its rights change, or a directory moves out of it
	into  fs.Ino // where that directory moves; 0 for a change of rights
	owner uint32 // of dir, after a change of rights
}

// ClosingBy is Partial.MayClose for the committed state. It leaves errors to the operation itself.
func (v View) ClosingBy(op fs.Op) (c Closing, ok bool) {
	i, err := v.inode(ChangesRightsOf(op))
	if err != nil || i.Entries+i.OrphanCount == 0 {
		return c, false
	}
	return Closing{dir: i.Ino, owner: attrAfter(op, i.Attr).UID}, mayClose(v.r, op, i.Attr)
}

// MayLoseFiles reports whether a Closing may put files out of the reach of a session with a Squash.
func (b ScopedView) MayLoseFiles(c Closing) bool {
	switch {
	case b.check(c.dir, PermExecute) != nil:
		return false
	case c.into != 0:
		return b.check(c.into, PermExecute) != nil
	}
	return !b.s.Squash.AllowsUser(c.owner)
}

// ClosedAbove returns the directories that keep a session with a Squash from an inode: those above the
// inode that the session can reach, but may not search. It leaves errors to the read that follows.
func (b ScopedView) ClosedAbove(ino fs.Ino) (closed []fs.Ino) {
	if snapshot, _ := ino.Snapshot(); snapshot != 0 || !b.s.Squash.On() {
		return nil
	}
	t := b.v.ancestry()
	t.Enters = func(d *record.Inode) (bool, error) {
		open, err := b.permits(b.v, d, PermExecute)
		if err == nil && !open {
			closed = append(closed, d.Ino)
		}
		return true, err
	}
	_, _ = t.Within(ino, 0) // no inode has that number, so the walk takes all paths to their ends
	return slices.DeleteFunc(closed, func(dir fs.Ino) bool { return b.CheckAccess(dir) != nil })
}
