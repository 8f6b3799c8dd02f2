package raftmeta

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

func TestHistory_SurvivesANodeWhoseClockIsAhead(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		n, now := c.leader(), fs.TimeOf(time.Now())
		const hour = fs.Time(time.Hour)
		must.Eventually(t, waitMax, func() error { // the feature level rises
			return n.NoteHistory(c.ctx(), []fs.HistoryEntry{
				{Time: now, Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: "a", Until: now + 2*hour},
				{Time: now + 8*hour, Kind: fs.HistoryChange, Name: fs.NameNodeStarted, Subject: "b"}})
		})
		s := must.Get(n.Status(c.ctx()))
		if !s.Standing.Accepts(fs.NameMaintenance, "a", s.Time) || s.Standing[1].Time > s.Time {
			t.Errorf("at %d, these entries stand: %+v", s.Time, s.Standing)
		}
	})
}
