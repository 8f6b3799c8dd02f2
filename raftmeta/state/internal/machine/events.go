package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

const (
	// standingMax bounds record.Standing, which each status contains.
	standingMax = 1024
	// acceptancesReserved is the part of it that only operators can use.
	acceptancesReserved = 256
	// startsMax is how many starts of one node stand. Further ones replace the oldest, and stay out of the
	// history: the finding that the node flaps tells of them.
	startsMax = 32
)

// noteHistory adds entries to the history, and removes the oldest ones. A finding begins and ends only
// once, however often leaders say so. ErrTooLarge: there is no space for an acceptance.
func (c *env) noteHistory(m *command.NoteHistory) error {
	s, err := record.ReadStanding(c.KV)
	if err != nil {
		return err
	}
	for _, e := range m.Entries {
		var isNews bool
		if s.Entries, isNews = stand(s.Entries, &e); !isNews {
			if e.Kind == fs.HistoryAccepted {
				return record.Refuse(fs.ErrTooLarge)
			}
			continue
		}
		s.Last++
		if err := c.Put(record.EventKey(s.Last), &record.Event{HistoryEntry: e}); err != nil {
			return err
		}
		if s.Last > fs.HistoryMax {
			if err := c.KV.Delete(record.EventKey(s.Last - fs.HistoryMax)); err != nil {
				return err
			}
		}
	}
	return c.Put([]byte(record.KeyStanding), &s)
}

// stand returns what stands after e, and whether e belongs in the history. The end of a finding gets the
// text of its beginning.
func stand(s fs.Standing, e *fs.HistoryEntry) (_ fs.Standing, isNews bool) {
	s = slices.DeleteFunc(s, func(old fs.HistoryEntry) bool {
		expires := old.Kind == fs.HistoryChange || old.Until != 0
		return expires && max(old.Time, old.Until) < e.Time-fs.Time(fs.FailuresWindow)
	})
	take := func(kind fs.HistoryKind) (old fs.HistoryEntry, ok bool) {
		if i := s.Find(kind, e.Name, e.Subject); i >= 0 {
			old, ok = s[i], true
			s = slices.Delete(s, i, i+1)
		}
		return old, ok
	}
	add := func(entry fs.HistoryEntry) bool {
		if len(s) < standingMax-acceptancesReserved || len(s) < standingMax && entry.Kind == fs.HistoryAccepted {
			s = append(s, entry)
			return true
		}
		return false
	}
	switch e.Kind {
	case fs.HistoryBegan:
		isNews = s.Find(e.Kind, e.Name, e.Subject) < 0 && add(*e)
	case fs.HistoryEnded:
		take(fs.HistoryAccepted)
		var began fs.HistoryEntry
		began, isNews = take(fs.HistoryBegan)
		if e.Text = began.Text; isNews && e.Name == fs.NameNodeDown && !s.Accepts(fs.NameMaintenance, e.Subject, began.Time) {
			add(fs.HistoryEntry{Time: began.Time, Until: max(e.Time, 1), Kind: e.Kind, Name: e.Name, Subject: e.Subject})
		}
	case fs.HistoryAccepted:
		take(fs.HistoryAccepted)
		isNews = add(*e)
	case fs.HistoryUnaccepted:
		_, isNews = take(fs.HistoryAccepted)
	default:
		isNews = !slices.Contains(s, *e)
		isStart := e.Kind == fs.HistoryChange && e.Name == fs.NameNodeStarted
		if isNews && isStart && !s.Accepts(fs.NameMaintenance, e.Subject, e.Time) {
			if countStarts(s, e.Subject) >= startsMax {
				take(fs.HistoryChange)
				isNews = false
			}
			add(*e)
		}
	}
	return s, isNews
}

func countStarts(s fs.Standing, node string) (n int) {
	for _, e := range s {
		if e.Kind == fs.HistoryChange && e.Subject == node {
			n++
		}
	}
	return n
}
