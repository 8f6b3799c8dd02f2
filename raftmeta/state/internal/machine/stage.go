package machine

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// Stages and their temporary snapshots; see DESIGN.md, "Stages".

func (c *change) createsStage(o *fs.Create) bool {
	return c.n.Level >= record.LevelTrash && o.Type == fs.TypeDir && o.Parent == 0 && o.Near != 0 && o.Pin
}

func (c *change) createStage(o *fs.Create) (posix.OpResult, error) {
	r, err := c.CreateStage(o)
	if err != nil {
		return r, err
	}
	return r, c.Put(record.StageKey(o.Ino), &record.Empty{})
}

// snapshotOfStage returns the name of a stage's snapshot. No other name contains a slash.
func snapshotOfStage(ino fs.Ino) string { return fmt.Sprintf("clone/%d", ino) }

// holdSnapshot implements fs.HoldSnapshot.
func (c *change) holdSnapshot(o *fs.HoldSnapshot) (posix.OpResult, error) {
	i, err := c.Inode(o.Ino)
	if err != nil {
		return posix.OpResult{}, err
	}
	if i == nil || !posix.IsStage(i) {
		return posix.OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return posix.OpResult{}, err
	}
	temporary := 0
	for _, s := range list {
		if s.Origin == fs.OriginTemporary {
			temporary++
		}
	}
	switch {
	case c.n.Level < record.LevelSnapshotSlots && c.n.LastSnapshot >= fs.SnapshotIDMax/2: // the rest is for the schedule
		return posix.OpResult{}, record.Refuse(fs.ErrTooLarge)
	case temporary >= fs.TemporarySnapshotsMax:
		return posix.OpResult{}, record.Refuse(fs.ErrBusy)
	}
	err = c.history.addSnapshot(&record.Snapshot{Name: snapshotOfStage(o.Ino), Time: o.Time, Origin: fs.OriginTemporary})
	return posix.OpResult{N: uint64(c.n.Newest.Slot())}, err
}

// endStage is called for a stage that no session pins. It removes the snapshot, and makes the stage a
// removed directory, which the leader empties.
func (c *change) endStage(i *record.Inode) error {
	err := c.history.removeSnapshot(&command.RemoveSnapshot{Name: snapshotOfStage(i.Ino)})
	if _, none := errors.AsType[record.Refusal](err); err != nil && !none {
		return err
	}
	i.Nameless, i.Dirty = false, true
	if err := c.KV.Delete(record.StageKey(i.Ino)); err != nil || i.Entries == 0 {
		return err
	}
	removal, err := c.trash.newRemoval(i.Ctime)
	if err != nil {
		return err
	}
	return c.Put(record.RemovalKey(i.Ino), removal)
}

// reachesThen is reaches for an inode that may be in a snapshot. The session must be allowed to read
// such an inode, as in state.ScopedView.
func (c *change) reachesThen(s *record.SessionRecord, ino fs.Ino) (bool, error) {
	snapshot, ino := ino.Snapshot()
	if snapshot == 0 {
		return c.reaches(s, ino)
	}
	if c.n.Level < record.LevelTrash {
		return false, nil
	}
	past, err := c.openSnapshot(snapshot)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	t := record.Ancestry{R: past, Left: &c.ancestorsLeft, Gaps: snapshot == fs.Trash,
		GivesUp: c.n.Level < record.LevelWholeSearches,
		Inode:   func(ino fs.Ino) (*record.Inode, error) { return record.ReadInode(past, ino) }}
	if s.Squash.On() {
		t.Enters = func(d *record.Inode) (bool, error) { return c.permitsThen(s, past, d, posix.PermExecute) }
		i, err := t.Inode(ino)
		if i == nil {
			return false, err
		}
		if ok, err := c.permitsThen(s, past, i, posix.PermRead); !ok || err != nil {
			return false, err
		}
		if c.n.Level >= record.LevelTrashOwners {
			if ok, err := posix.MayReadPast(c.KV, s.Squash, snapshot, &i.Attr); !ok || err != nil {
				return false, err
			}
		}
	}
	return t.Within(ino, s.Root)
}

// permitsThen reports whether a session's Squash had permissions for an inode in a snapshot, and has
// them today, if the inode still has a name.
func (c *change) permitsThen(s *record.SessionRecord, past record.Reader, i *record.Inode, want uint32) (bool, error) {
	if ok, err := posix.SquashedIn(past, s.Squash).MayUse(&i.Attr, want); !ok || err != nil {
		return false, err
	}
	now, err := c.Inode(i.Ino)
	if now == nil || now.Nlink == 0 {
		return true, err
	}
	return c.Squashed(s.Squash).MayUse(&now.Attr, want)
}

// openSnapshot is record.OpenSnapshot. It reads the list of snapshots only once for many clones. The
// result is valid until the next call.
//
// A snapshot is read from the state before the command, because the values that the command replaces
// reach the history only at its commit. The trash has no history, and shows the present.
func (c *change) openSnapshot(s fs.SnapshotID) (record.Reader, error) {
	if c.past == nil || c.pastID != s {
		c.past, c.search.Reader = nil, c.Stored
		if s == fs.Trash || c.n.Level < record.LevelSteadySnapshots {
			c.search.Reader = c.KV
		}
		open := record.OpenSnapshot
		if c.n.Level < record.LevelHistoryIndex {
			open = record.OpenSnapshotAfterAll
		}
		past, err := open(&c.search, s)
		if err != nil {
			return nil, err
		}
		c.past, c.pastID = past, s
	}
	return c.past, nil
}
