package state_test

import (
	"fmt"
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

func TestHistory_OutlastsANodeThatStartsAllNight(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelHistory})
	entries := []fs.HistoryEntry{{Kind: fs.HistoryAct, Name: "the cause"}}
	for i := range fs.Time(fs.HistoryMax) {
		entries = append(entries,
			fs.HistoryEntry{Time: i * fs.Time(3*time.Second), Kind: fs.HistoryChange, Name: fs.NameNodeStarted, Subject: "a"})
	}
	c.do(&command.NoteHistory{Entries: entries})
	if got := must.Get(c.view().History(0)); got[0] != entries[0] {
		t.Errorf("the history begins with %+v", got[0])
	}
	if s := must.Get(c.view().Standing()); len(s) > 100 || s[len(s)-1] != entries[len(entries)-1] {
		t.Errorf("%d entries stand, up to %+v", len(s), s[len(s)-1])
	}
}

func TestHistory_KeepsAnAcceptanceOrRefusesIt(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelHistory})
	many := func(kind fs.HistoryKind, name string, n int) *command.NoteHistory {
		m := &command.NoteHistory{}
		for i := range n {
			m.Entries = append(m.Entries, fs.HistoryEntry{Kind: kind, Name: name, Subject: fmt.Sprint(i)})
		}
		return m
	}
	c.do(many(fs.HistoryBegan, "mount-silent", 1100))
	c.do(many(fs.HistoryAccepted, fs.NameMaintenance, 100))
	if !must.Get(c.view().Standing()).Accepts(fs.NameMaintenance, "99", 0) {
		t.Error("findings have left no space for a maintenance")
	}
	c.refuse(fs.CodeTooLarge, many(fs.HistoryAccepted, "mount-silent", 1100))
}
