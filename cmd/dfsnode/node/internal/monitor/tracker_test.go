package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

func TestTracker_NotesLastingChangesWithTheirFirstTime(t *testing.T) {
	var changes tracker
	x := &diagnosis.Examination{Status: &fs.Status{}, Nodes: []diagnosis.NodeAnswer{{ID: "a"}}}
	failed := []diagnosis.Finding{diagnosis.NewFinding(kind.DiskFailed, "a:/1", "why", "")}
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
	step(140, []diagnosis.Finding{diagnosis.NewFinding(kind.NodeDown, "a", "why", "")}, fs.HistoryBegan, 140)
}

// dueAfter returns the entries that are due when a judgement has lasted for some time.
func dueAfter(d time.Duration, x *diagnosis.Examination, list []diagnosis.Finding) []fs.HistoryEntry {
	var changes tracker
	due := changes.next(x, list)
	x.Status.Time += fs.Time(d)
	return append(due, changes.next(x, list)...)
}

func TestTracker_EndsNothingWithoutEvidence(t *testing.T) {
	x := &diagnosis.Examination{Status: &fs.Status{Standing: fs.Standing{
		{Kind: fs.HistoryBegan, Name: "data-unavailable"},                  // the new leader still counts
		{Kind: fs.HistoryAccepted, Name: "quota-full", Subject: "inode 7"}, // others are fuller
	}}, FullQuotas: []fs.Quota{{ID: fs.QuotaID{Number: 7}, Used: fs.Usage{Bytes: 1}, Limits: fs.Limits{Bytes: 1}}}}
	if due := dueAfter(endAfter, x, nil); len(due) > 0 {
		t.Errorf("%+v", due)
	}
	x.Status.Relocation.Counted, x.FullQuotas = true, nil
	if due := dueAfter(endAfter, x, nil); len(due) != 2 {
		t.Errorf("%+v", due)
	}
}

func TestTracker_LetsNoKindOfFindingFloodTheHistory(t *testing.T) {
	var list []diagnosis.Finding
	for i := range 10_000 {
		list = append(list, diagnosis.NewFinding(kind.PolicyReplicas, fmt.Sprint("/", i), "", ""))
	}
	list = append(list, diagnosis.NewFinding(kind.DiskFailed, "a:/1", "", ""))
	x := &diagnosis.Examination{Status: &fs.Status{}}
	due := dueAfter(beginAfter, x, list)
	if len(due) > 100 || due[len(due)-1].Name != "disk-failed" {
		t.Fatalf("%d entries are due, up to %+v", len(due), due[len(due)-1])
	}
	x.Status.Standing = due
	if due = dueAfter(endAfter, x, list); len(due) > 0 {
		t.Errorf("%d more entries are due", len(due))
	}
}

func TestTracker_JoinsTheOutagesOfANodeThatKeepsFailing(t *testing.T) {
	outages := slices.Repeat(fs.Standing{{Kind: fs.HistoryEnded, Name: fs.NameNodeDown, Subject: "a"}}, 20)
	x := &diagnosis.Examination{Status: &fs.Status{
		Standing: append(outages, fs.HistoryEntry{Kind: fs.HistoryBegan, Name: fs.NameNodeDown, Subject: "a"})}}
	if due := dueAfter(5*time.Second, x, nil); len(due) > 0 {
		t.Errorf("%+v", due)
	}
	if due := dueAfter(time.Minute, x, nil); len(due) != 1 || due[0].Time != fs.Time(5*time.Second) {
		t.Errorf("%+v", due)
	}
}
