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

func TestNoteBackup_KeepsTheScheduleAndTheLastGoodTime(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelBackups})
	note := func(b fs.BackupStatus) { c.do(&command.NoteBackup{BackupStatus: b}) }
	note(fs.BackupStatus{Place: "a", Every: time.Hour, Time: 1})
	note(fs.BackupStatus{Place: "a", Complete: true, Time: 2}) // by hand
	note(fs.BackupStatus{Place: "b", Every: time.Hour, Time: 3})
	note(fs.BackupStatus{Place: "b", Every: time.Minute, Time: 4}) // the service restarts
	for i := range 2 * fs.BackupPlacesMax {
		note(fs.BackupStatus{Place: fmt.Sprint(i), Complete: true, Time: 5})
	}
	want := []fs.BackupStatus{{Place: "a", Every: time.Hour, Complete: true, Time: 2}, {Place: "b", Every: time.Minute, Time: 3}}
	if got := must.Get(c.view().Backups()); len(got) != fs.BackupPlacesMax || !slices.Equal(got[:2], want) {
		t.Errorf("the places are %v", got)
	}
	if got := must.Get(c.view().Backups()); got[len(got)-1].Place != fmt.Sprint(2*fs.BackupPlacesMax-1) {
		t.Errorf("the newest place is missing from %v", got)
	}
	c.do(&command.NoteBackup{BackupStatus: want[0], Remove: true})
	if got := must.Get(c.view().Backups()); got[0] != want[1] || slices.Contains(got, want[0]) {
		t.Errorf("after a removal, the places are %v", got)
	}
}

func TestNoteBackup_TheFirstHostTakesOverAPlaceWithoutOne(t *testing.T) {
	old := fs.BackupStatus{Place: "/b", Every: time.Hour, Complete: true, Time: 1}
	one, two := fs.BackupStatus{Place: "one:/b", Time: 2}, fs.BackupStatus{Place: "two:/b", Time: 3}
	for level, want := range map[uint64][]fs.BackupStatus{
		state.LevelBackupHosts - 1: {old, one, two},
		state.LevelBackupHosts:     {{Place: "one:/b", Every: time.Hour, Complete: true, Time: 1}, two},
	} {
		c := newCluster(t)
		c.do(&command.RaiseLevel{Level: level})
		for _, b := range []fs.BackupStatus{old, one, two} {
			c.do(&command.NoteBackup{BackupStatus: b})
		}
		if got := must.Get(c.view().Backups()); !slices.Equal(got, want) {
			t.Errorf("at level %d, the places are %v", level, got)
		}
	}
}

func TestNoteBackup_ARestartKeepsTheLastCompleteBackup(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelBackups})
	want := fs.BackupStatus{Place: "a", Every: time.Hour, Complete: true, Time: 1}
	c.do(&command.NoteBackup{BackupStatus: want})
	c.do(&command.NoteBackup{BackupStatus: fs.BackupStatus{Place: "a", Every: time.Hour, Time: 2}})
	if got := must.Get(c.view().Backups()); len(got) != 1 || got[0] != want {
		t.Errorf("the places are %v", got)
	}
}
