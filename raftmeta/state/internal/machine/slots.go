package machine

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// The numbers of snapshots; see DESIGN.md, "Numbers and slots".

// slots is the distance between two numbers with the same slot.
const slots = fs.SnapshotList + 1

// advanceNumber raises LastSnapshot to the next number whose slot is free.
func (c *history) advanceNumber(existing []record.NumberedSnapshot) error {
	taken := map[fs.SnapshotID]bool{0: true, fs.SnapshotList: true, fs.Trash: c.n.Level >= record.LevelTrash}
	for _, s := range existing {
		taken[s.ID.Slot()] = true
	}
	highest := fs.SnapshotIDMax
	if c.n.Level >= record.LevelSnapshotSlots {
		highest = math.MaxUint32 - slots
	}
	for c.n.LastSnapshot < highest {
		c.n.LastSnapshot++
		key := record.SkippedKey(c.n.LastSnapshot)
		skipped, err := record.Has(c.KV, key)
		if skipped {
			err = c.KV.Delete(key)
		}
		if err != nil || !skipped && !taken[c.n.LastSnapshot.Slot()] {
			return err
		}
	}
	return record.Refuse(fs.ErrTooLarge)
}

// releaseSlot keeps the slot of a removed snapshot unused for at least half of a cycle through all
// slots, because mounts may still have inode numbers with it.
func (c *history) releaseSlot(removed fs.SnapshotID) error {
	next := removed + ((c.n.LastSnapshot-removed)/slots+1)*slots
	if c.n.Level < record.LevelSnapshotSlots || next-c.n.LastSnapshot > slots/2 {
		return nil
	}
	return c.Put(record.SkippedKey(next), &record.Empty{})
}
