package monitor

import (
	"testing"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
)

func TestTracker_NotesLastingChangesWithTheirFirstTime(t *testing.T) {
	var changes tracker
	x := &diagnosis.Examination{Status: &fs.Status{}, Nodes: []diagnosis.NodeAnswer{{ID: "a"}}}
	failed := []diagnosis.Finding{diagnosis.NewFinding("disk-failed", "a:/1", "why", "")}
	step := func(second fs.Time, list []diagnosis.Finding, want fs.HistoryKind, since fs.Time) {
		t.Helper()
		x.Status.Time = second * fs.Time(time.Second)
		due := changes.next(x, list)
		if want == "" && len(due) > 0 || want != "" && (len(due) != 1 || due[0].Kind != want || due[0].Time != since*fs.Time(time.Second)) {
			t.Fatalf("at second %d: %+v, want %q since second %d", second, due, want, since)
		}
		if want == fs.HistoryBegan {
			x.Status.Standing = due
		}
	}
	step(0, failed, "", 0)
	step(5, nil, "", 0)
	step(10, failed, "", 0)
	step(20, failed, fs.HistoryBegan, 10)
	x.Nodes[0].Err = fs.ErrTimeout // its disk may still be failed
	step(30, nil, "", 0)
	step(90, nil, "", 0)
	x.Nodes[0].Err = nil
	step(100, nil, "", 0)
	step(130, nil, fs.HistoryEnded, 100)
	x.Status.Standing = nil
	step(140, []diagnosis.Finding{diagnosis.NewFinding(fs.NameNodeDown, "a", "why", "")}, fs.HistoryBegan, 140)
}
