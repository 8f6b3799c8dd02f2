package machine

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// This file keeps the index of the history; see record/historyindex.go.

// isIndexed reports whether the history of an existing snapshot has an index.
func (c *history) isIndexed(s fs.SnapshotID) (bool, error) {
	if indexed, known := c.indexed[s]; known || c.n.Level < record.LevelHistoryIndex {
		return indexed, nil
	}
	var r record.Snapshot
	if _, err := record.Get(c.KV, record.SnapshotKey(s), &r); err != nil {
		return false, err
	}
	if c.indexed == nil {
		c.indexed = map[fs.SnapshotID]bool{}
	}
	c.indexed[s] = r.Indexed
	return r.Indexed, nil
}

// addToHistory stores an old value of a key in the history of a snapshot, and in its index.
func (c *history) addToHistory(holder fs.SnapshotID, key, value []byte) error {
	if err := c.KV.Set(record.HistoryKey(holder, key), value); err != nil {
		return err
	}
	if indexed, err := c.isIndexed(holder); err != nil || !indexed {
		return err
	}
	era, _ := record.SplitEra(value)
	var h record.Holder
	found, err := record.Get(c.KV, record.HolderKey(key, holder), &h)
	if err == nil && (!found || era < h.Oldest) {
		err = c.Put(record.HolderKey(key, holder), &record.Holder{Oldest: era})
	}
	if err != nil {
		return err
	}
	return c.countExtent(holder, key, value, +1)
}

// removeFromHistory is the reverse of addToHistory. The values must be removed in the order of
// their keys. next is the key of the following one, or nil.
func (c *history) removeFromHistory(holder fs.SnapshotID, key, value, next []byte) error {
	if err := c.KV.Delete(record.HistoryKey(holder, key)); err != nil {
		return err
	}
	if indexed, err := c.isIndexed(holder); err != nil || !indexed {
		return err
	}
	if !bytes.HasPrefix(next, record.InodePrefix(key)) {
		if err := c.KV.Delete(record.HolderKey(key, holder)); err != nil {
			return err
		}
	}
	return c.countExtent(holder, key, value, -1)
}

// countExtent adds the length of an extent to the KeptBytes of its era, or subtracts it. It ignores
// other records.
func (c *history) countExtent(holder fs.SnapshotID, key, value []byte, sign int64) error {
	if key[0] != record.KeyExtent {
		return nil
	}
	e, err := record.DecodeExtent(key, value)
	if err != nil {
		return err
	}
	era, _ := record.SplitEra(value)
	counter := record.KeptBytesKey(holder, era)
	var kept record.KeptBytes
	if _, err := record.Get(c.KV, counter, &kept); err != nil {
		return err
	}
	kept.Bytes += uint64(sign) * e.Len
	if kept.Bytes == 0 {
		return c.KV.Delete(counter)
	}
	return c.Put(counter, &kept)
}

// markWritten notes the regions of the extents that this command has written. The history must have
// the old values already. It marks all regions of an extent, because a later write may divide that
// anywhere.
func (c *history) markWritten(changes []record.Item) error {
	var last []byte
	for _, it := range changes {
		if it.Gone || it.Key[0] != record.KeyExtent {
			continue
		}
		ino, e, err := record.DecodeFileExtent(it.Key, it.Value)
		if err != nil {
			return err
		}
		for region := max(e.Off/record.RegionBytes, 1); region*record.RegionBytes < e.End(); region++ {
			mark := record.RegionKey(c.n.Newest, ino, region)
			if bytes.Equal(mark, last) {
				continue
			}
			last = mark
			if err := c.markRegion(c.n.Newest, ino, region); err != nil {
				return err
			}
		}
	}
	return nil
}

// markRegion notes that a region has changed after a snapshot, if that is indexed and has the file.
func (c *history) markRegion(s fs.SnapshotID, ino fs.Ino, region uint64) error {
	if indexed, err := c.isIndexed(s); err != nil || !indexed {
		return err
	}
	mark := record.RegionKey(s, ino, region)
	if found, err := record.Has(c.KV, mark); err != nil || found {
		return err
	}
	then := record.PastOf(c.KV, []record.NumberedSnapshot{{ID: s, Snapshot: record.Snapshot{Indexed: true}}})
	inode, err := then.Get(record.InodeKey(ino))
	if err != nil || inode == nil {
		return err
	}
	era, _ := record.SplitEra(inode)
	return c.KV.Set(mark, record.WithEra(era, record.Encode(&record.Empty{})))
}

// forgetRegion moves the mark of a region to the history of the next older snapshot; 0: there is none.
func (c *history) forgetRegion(history []byte, older fs.SnapshotID) error {
	region, err := record.KeyNumber(history, 18)
	if err != nil {
		return err
	}
	if err := c.KV.Delete(history); err != nil || older == 0 {
		return err
	}
	ino, _ := record.KeyNumber(history, 10) // it comes before the region
	return c.markRegion(older, fs.Ino(ino), region)
}
