package machine

import (
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// A command that removes something before its time also adds the event, so no election can lose it.
// The texts are a part of the state: changing one needs a feature level.

// purgeWindow is for how long early purges add up in one event. A cluster that stays nearly full purges
// all the time, and would push all other events out of the history.
const purgeWindow = 6 * 60 * minute

const minute fs.Time = 60e9

func (c *history) noteExpiry(e *fs.ExpiredSnapshot) error {
	if !e.Early || c.n.Level < record.LevelHistory {
		return nil
	}
	return c.noteHistory(&command.NoteHistory{Entries: []fs.HistoryEntry{{
		Time: e.Time, Kind: fs.HistoryRemoved, Name: "snapshot-removed-early", Subject: e.Name,
		Text: fmt.Sprintf("snapshot %s was removed early, because %.200s", e.Name, e.Reason)}}})
}

// notePurge records how many names and bytes a command has purged.
func (c *trash) notePurge(m *command.TendTrash, names, bytes uint64) error {
	if m.Reason == "" || names+bytes == 0 || c.n.Level < record.LevelHistory {
		return nil
	}
	t := c.state
	var e record.Event
	exists, err := record.Get(c.KV, record.EventKey(t.PurgeEvent), &e)
	if err != nil {
		return err
	}
	if !exists || m.Time < e.Time || m.Time-e.Time >= purgeWindow {
		e.HistoryEntry = fs.HistoryEntry{Time: m.Time, Kind: fs.HistoryRemoved, Name: "trash-purged-early"}
		if err := c.noteHistory(&command.NoteHistory{Entries: []fs.HistoryEntry{e.HistoryEntry}}); err != nil {
			return err
		}
		s, err := record.ReadStanding(c.KV)
		if err != nil {
			return err
		}
		t.PurgeEvent, t.PurgedNames, t.PurgedBytes = s.Last, 0, 0
	}
	t.PurgedNames, t.PurgedBytes = t.PurgedNames+names, t.PurgedBytes+bytes
	e.Text = fmt.Sprintf("deleted files were purged from the trash early: %d, with %d MiB, within %d min; "+
		"the last because %.200s",
		t.PurgedNames, (t.PurgedBytes+1<<20-1)>>20, (m.Time-e.Time)/minute+1, m.Reason)
	return c.Put(record.EventKey(t.PurgeEvent), &e)
}

// countOrphan adds to orphanBytes if a purged name was the last one of a file that is not reaped yet.
func (c *trash) countOrphan(ino fs.Ino, name fs.Cookie) error {
	var o record.Orphan
	if ok, err := record.Get(c.KV, record.OrphanKey(ino), &o); !ok || o.Cookie != name {
		return err
	}
	i, err := record.ReadInode(c.KV, ino)
	if i != nil {
		c.orphanBytes += i.Used
	}
	return err
}
