package state_test

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestHistory_AddsUpOutagesAndIsBounded(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelHistory})
	const minute = fs.Time(time.Minute)
	note := func(at fs.Time, kind fs.HistoryKind, name string, until fs.Time) {
		e := fs.HistoryEntry{Time: at * minute, Kind: kind, Name: name, Subject: "a", Until: until * minute}
		c.do(&command.NoteHistory{Entries: []fs.HistoryEntry{e, e}}) // as a second leader would
	}
	expect := func(at fs.Time, want time.Duration) {
		t.Helper()
		if got := must.Get(c.view().Standing()).Downtime("a", at*minute); got != want {
			t.Errorf("at minute %d the node was down for %v, want %v", at, got, want)
		}
	}
	note(1, fs.HistoryBegan, fs.NameNodeDown, 0)
	note(2, fs.HistoryAccepted, fs.NameNodeDown, 0)
	note(4, fs.HistoryEnded, fs.NameNodeDown, 0)
	note(10, fs.HistoryBegan, fs.NameNodeDown, 0)
	expect(12, 5*time.Minute)
	if must.Get(c.view().Standing()).Accepts(fs.NameNodeDown, "a", 12*minute) {
		t.Error("an acceptance has outlived its finding")
	}
	note(12, fs.HistoryEnded, fs.NameNodeDown, 0)
	note(13, fs.HistoryAccepted, fs.NameMaintenance, 30)
	note(14, fs.HistoryBegan, fs.NameNodeDown, 0)
	note(20, fs.HistoryEnded, fs.NameNodeDown, 0)
	expect(20, 5*time.Minute)
	expect(71, time.Minute)
	if got := must.Get(c.view().History(14 * minute)); len(got) != 2 {
		t.Errorf("the history ends with %+v", got)
	}

	batch := slices.Repeat([]fs.HistoryEntry{{Time: 200 * minute, Kind: fs.HistoryAct}}, fs.HistoryMax+1)
	c.do(&command.NoteHistory{Entries: batch})
	if got := must.Get(c.view().History(0)); !slices.Equal(got, batch[1:]) || len(must.Get(c.view().Standing())) > 0 {
		t.Errorf("the history has %d entries, and %+v stand", len(got), must.Get(c.view().Standing()))
	}
}
