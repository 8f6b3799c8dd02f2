package machine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// history keeps the snapshots, and the old values that they need.
type history struct {
	*env
	blobs *blobTable
	// For the inodes that leave the trash: the newest snapshot that may have them. 0: none.
	holders   map[fs.Ino]fs.SnapshotID
	snapshots []record.NumberedSnapshot // set together with holders
	indexed   map[fs.SnapshotID]bool    // caches isIndexed

	knownAnchors *record.Anchors // caches anchors
	copies       []copiedExtent  // by this command, in present files
}

// onlyUpTo notes that the snapshots after era do not have an inode. Its extents and attributes are
// older than these snapshots, but must not stay for them.
func (c *history) onlyUpTo(ino fs.Ino, era fs.SnapshotID) error {
	if c.n.Newest <= era {
		return nil
	}
	if c.holders == nil {
		list, err := record.Snapshots(c.KV, 0)
		if err != nil {
			return err
		}
		c.holders, c.snapshots = map[fs.Ino]fs.SnapshotID{}, list
	}
	c.holders[ino] = 0
	for _, s := range c.snapshots {
		if s.ID <= era && !s.Removed {
			c.holders[ino] = s.ID
		}
	}
	return nil
}

// keepHistory moves old values that a snapshot has to the history, before this command replaces them.
func (c *history) keepHistory() error {
	if c.n.Newest == 0 {
		return nil
	}
	changes := record.Changes(c.KV, record.InHistory)
	var extents []replacedExtent
	for _, it := range changes {
		old, err := c.Stored.Get(it.Key)
		if err != nil {
			return fmt.Errorf("read key %x: %w", it.Key, err)
		}
		ino, _ := record.KeyNumber(it.Key, 1) // all keys of the tree have it
		holder, ok := c.holders[fs.Ino(ino)]
		if !ok {
			holder = c.n.Newest
		}
		if era, _ := record.SplitEra(old); old != nil && era < holder {
			var e fs.Extent
			if it.Key[0] == record.KeyExtent && c.n.Level >= record.LevelMovedHistory {
				e, err = record.DecodeExtent(it.Key, old)
			}
			if !e.Inline() {
				extents = append(extents, replacedExtent{fs.Ino(ino), e, era, holder})
			} else if err == nil {
				err = c.keepValue(holder, it.Key, old)
			}
			if err != nil {
				return err
			}
		}
		if it.Gone {
			continue
		}
		if err := c.KV.Set(it.Key, record.WithEra(c.n.Newest, it.Value)); err != nil {
			return err
		}
	}
	if len(extents) > 0 {
		var err error
		if changes, err = c.keepExtents(extents, changes); err != nil {
			return err
		}
	}
	return c.markWritten(changes)
}

// keepValue adds the old value of a key to the history of the newest snapshot that has it.
func (c *history) keepValue(holder fs.SnapshotID, key, old []byte) error {
	if key[0] == record.KeyExtent { // it goes on using its blob
		e, err := record.DecodeExtent(key, old)
		if err != nil {
			return err
		}
		if err := c.blobs.AddReference(nil, &e); err != nil {
			return err
		}
		if !e.Inline() {
			c.n.HistoryBytes += e.Len
		}
	}
	return c.addToHistory(holder, key, bytes.Clone(old))
}

func (c *history) makeSnapshot(m *command.MakeSnapshot) error {
	if c.n.Level < record.LevelSnapshotOrigins {
		return record.Refuse(fs.ErrNotSupported)
	}
	if m.Origin != fs.OriginManual && !m.Origin.Automatic() {
		return record.Refuse(fs.ErrInvalid)
	}
	return c.createSnapshot(&record.Snapshot{Name: m.Name, Time: m.Time, Origin: m.Origin, By: m.By})
}

// createSnapshot makes a snapshot of the present tree. Nothing is copied: from now on, changes keep the
// old values.
func (c *history) createSnapshot(r *record.Snapshot) error {
	if c.n.Level < record.LevelSnapshots {
		return record.Refuse(fs.ErrNotSupported)
	}
	if err := cmp.Or(record.CheckName(r.Name), c.checkWholeRound(r)); err != nil {
		return err
	}
	return c.addSnapshot(r)
}

func (c *history) addSnapshot(r *record.Snapshot) error {
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(s record.NumberedSnapshot) bool { return s.Name == r.Name && !s.Removed }) {
		return record.Refuse(fs.ErrExist)
	}
	if len(list) >= fs.SnapshotsMax {
		return record.Refuse(fs.ErrTooLarge)
	}
	if err := c.advanceNumber(list); err != nil {
		return err
	}
	c.n.Newest, r.Indexed = c.n.LastSnapshot, c.n.Level >= record.LevelHistoryIndex
	return c.Put(record.SnapshotKey(c.n.Newest), r)
}

// removeSnapshot marks a snapshot as removed. forgetHistory does the rest.
func (c *history) removeSnapshot(m *command.RemoveSnapshot) error {
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	found := false
	c.n.Newest = 0
	for _, s := range list {
		switch {
		case s.Removed:
		case s.Name != m.Name:
			c.n.Newest = s.ID
		case s.Held:
			return record.Refuse(fs.ErrBusy)
		default:
			found, s.Removed = true, true
			if err := c.Put(record.SnapshotKey(s.ID), &s.Snapshot); err != nil {
				return err
			}
		}
	}
	if !found {
		return record.Refuse(fs.ErrNotExist)
	}
	return nil
}

// setHold refuses a temporary snapshot, which must end with its stage.
func (c *history) setHold(m *command.SetSnapshotHold) error {
	if c.n.Level < record.LevelHolds {
		return record.Refuse(fs.ErrNotSupported)
	}
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	for _, s := range list {
		if s.Name == m.Name && !s.Removed && s.Origin != fs.OriginTemporary {
			s.Held = m.Held
			return c.Put(record.SnapshotKey(s.ID), &s.Snapshot)
		}
	}
	return record.Refuse(fs.ErrNotExist)
}

// forgetHistory goes through the history of the oldest removed snapshot. What an older snapshot has,
// too, moves to the history of the newest of these; the rest is deleted.
func (c *history) forgetHistory(m *command.ForgetHistory) error {
	if m.Records < 1 {
		return record.Refuse(fs.ErrInvalid)
	}
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	var older, removed fs.SnapshotID
	for _, s := range list {
		if s.Removed {
			removed = s.ID
			break
		}
		older = s.ID
	}
	if removed == 0 {
		return nil
	}
	var found []record.Item
	prefix := record.Key1(record.KeyHistory, uint64(removed))
	err = c.KV.Scan(prefix, record.PrefixEnd(prefix), func(key, value []byte) bool {
		found = append(found, record.Item{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		return len(found) <= m.Records // one more, for removeFromHistory
	})
	if err != nil {
		return err
	}
	for n, it := range found[:min(len(found), m.Records)] {
		var next []byte
		if n+1 < len(found) {
			next = found[n+1].Key[9:]
		}
		if it.Key[9] == record.KeyRegion {
			err = c.forgetRegion(it.Key, older)
		} else {
			err = cmp.Or(c.removeFromHistory(removed, it.Key[9:], it.Value, next), c.forgetValue(it.Key[9:], it.Value, older))
		}
		if err != nil {
			return err
		}
	}
	if len(found) < m.Records {
		return cmp.Or(c.releaseSlot(removed), c.KV.Delete(record.SnapshotKey(removed)))
	}
	return nil
}

// forgetValue handles a value from the history of a removed snapshot. If the next older snapshot
// has the value, too, it moves to that history. Otherwise an extent gives up its reference to its
// blob.
func (c *history) forgetValue(key, value []byte, older fs.SnapshotID) error {
	if era, _ := record.SplitEra(value); era < older {
		return c.addToHistory(older, key, value)
	}
	if key[0] != record.KeyExtent {
		return nil
	}
	e, err := record.DecodeExtent(key, value)
	if err != nil || e.Inline() {
		return err
	}
	c.n.HistoryBytes -= e.Len
	return c.blobs.DropReference(&e)
}

func (c *history) scheduleSnapshots(m *command.ScheduleSnapshots) error {
	if c.n.Level < record.LevelSnapshots {
		return record.Refuse(fs.ErrNotSupported)
	}
	if m.Hourly < 0 || m.Daily < 0 || m.Hourly+m.Daily > fs.SnapshotsMax/2 {
		return record.Refuse(fs.ErrInvalid)
	}
	return c.Put([]byte(record.KeySchedule), &record.Schedule{SnapshotSchedule: m.SnapshotSchedule})
}

// expireSnapshot removes an automatic snapshot, and records why. It refuses to remove any other:
// the name may belong to a manual snapshot by now.
func (c *history) expireSnapshot(m *command.ExpireSnapshot) error {
	if c.n.Level < record.LevelSnapshotOrigins {
		return record.Refuse(fs.ErrNotSupported)
	}
	list, err := record.Snapshots(c.KV, 0)
	if err != nil {
		return err
	}
	due := func(s record.NumberedSnapshot) bool { return s.Name == m.Name && s.IsAutomatic() && !s.Removed }
	if !slices.ContainsFunc(list, due) {
		return record.Refuse(fs.ErrNotExist)
	}
	if err := c.removeSnapshot(&command.RemoveSnapshot{Name: m.Name}); err != nil {
		return err
	}
	var r record.Expiries
	if _, err := record.Get(c.KV, []byte(record.KeyExpiries), &r); err != nil {
		return err
	}
	r.Add(m.ExpiredSnapshot)
	return cmp.Or(c.Put([]byte(record.KeyExpiries), &r), c.noteExpiry(&m.ExpiredSnapshot))
}
