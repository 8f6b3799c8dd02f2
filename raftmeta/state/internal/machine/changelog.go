package machine

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// The logs of the blobs that have got other zones or another compression. See DESIGN.md, "Change logs".

const (
	// A log keeps one in changeLogShare of the cluster's blobs, and changeLogMin at least.
	changeLogShare = 64
	changeLogMin   = 4096
	// changesMax bounds one record. A Raft entry that changes more blobs leaves a gap in the log.
	changesMax = 16384
)

// logChanges appends the blobs that this command has changed to a log. last points to the index of the
// last such command.
func (c *env) logChanges(log string, last *uint64, blobs []fs.BlobID) error {
	if len(blobs) == 0 {
		return nil
	}
	since := *last
	*last, c.policiesChanged = c.index, true
	if c.n.Level < record.LevelChangeLogs {
		return nil
	}
	var previous record.BlobChanges
	found, err := record.Get(c.KV, record.ChangesKey(log, since), &previous)
	if err != nil {
		return err
	}
	r := &record.BlobChanges{Since: since, Total: previous.Total + uint64(len(blobs)), Blobs: blobs}
	if found && since == c.index { // the commands of one Raft entry share a record
		r.Since, r.Blobs = previous.Since, append(previous.Blobs, blobs...)
	}
	if len(r.Blobs) > changesMax {
		r.Since, r.Blobs = c.index, nil
	}
	if err := c.trimChanges(log, r); err != nil {
		return err
	}
	return c.Put(record.ChangesKey(log, c.index), r)
}

// trimChanges deletes the oldest records of a log that is too long: up to about twice what is added.
func (c *env) trimChanges(log string, added *record.BlobChanges) error {
	keep, left := max(c.n.Stats.Blobs/changeLogShare, changeLogMin), 2*len(added.Blobs)
	var end uint64
	err := record.ScanChanges(c.KV, log, 0, func(index uint64, old *record.BlobChanges) bool {
		if added.Total-old.Total < keep {
			return false
		}
		end, left = index+1, left-max(len(old.Blobs), 1)
		return left > 0
	})
	if err != nil || end == 0 {
		return err
	}
	return c.deleteRange([]byte(log), record.ChangesKey(log, end))
}
