package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// checkScope refuses an operation of a bound session with ErrAccess if one of its inodes does not
// exist or is out of the session's reach. It also refuses what the session's Squash does not permit.
// It runs right before the operation, so that it sees the effects of the earlier operations of the
// transaction.
func (c *change) checkScope(s *record.SessionRecord, op fs.Op) error {
	if !s.Bound() {
		return nil
	}
	e := op.Effects()
	for _, ino := range slices.Concat(e.Reads, e.Changes) { // inodes that it finds by name lie below these
		in, err := c.reachesThen(s, ino)
		if err != nil {
			return err
		}
		if !in {
			return record.Refuse(fs.ErrAccess)
		}
	}
	if !ownsIDs(s, op) {
		return record.Refuse(fs.ErrAccess)
	}
	rules := c.Squashed(s.Squash)
	if err := rules.Permit(op); err != nil || c.n.Level < record.LevelTrashOwners {
		return err
	}
	return rules.PermitTrashSetting(c.KV, op)
}

// reaches reports whether a path leads from the session's root to an inode, through directories that
// the session may search.
func (c *env) reaches(s *record.SessionRecord, ino fs.Ino) (bool, error) {
	t := c.ancestry()
	if s.Squash.On() {
		t.Enters = func(d *record.Inode) (bool, error) { return c.Squashed(s.Squash).MayUse(&d.Attr, posix.PermExecute) }
	}
	return t.Within(ino, s.Root)
}

// ownsIDs reports whether the session may use the new inode number and the blob ids in an
// operation. Another session's inode number could be in use soon, and another session's blob could
// hold data of files outside the subtree.
func ownsIDs(r *record.SessionRecord, op fs.Op) bool {
	// partial: the other operations contain no new inode number and no blob id
	switch o := op.(type) {
	case *fs.Create:
		return r.Allocated(o.Ino)
	case *fs.KeepContent:
		return r.Allocated(o.Copy)
	case *fs.Write:
		return !slices.ContainsFunc(o.Extents, func(e fs.Extent) bool { return !e.Inline() && e.Blob.Session != r.ID })
	case *fs.Remap: // it could put other bytes into a file that keeps its Version
		return false
	}
	return true
}
