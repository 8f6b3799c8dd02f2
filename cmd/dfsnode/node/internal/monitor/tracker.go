package monitor

import (
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
)

// A finding must last for a while before the history shows it, and be gone for a while before it ends
// there. Otherwise one node that flaps would push a whole night out of the history.
const beginAfter, endAfter = 8 * time.Second, 30 * time.Second

type key struct{ name, subject string }

// tracker compares judgements with the findings that are open in the history.
type tracker struct {
	differs map[key]fs.Time // since when a finding is there but not open, or the reverse
}

// next returns the entries that are due. Each has the time at which its change was first seen.
func (t *tracker) next(x *diagnosis.Examination, list []diagnosis.Finding) (due []fs.HistoryEntry) {
	now, standing := x.Status.Time, x.Status.Standing
	differs := map[key]fs.Time{}
	note := func(kind fs.HistoryKind, k key, text string, after time.Duration) {
		if _, noted := differs[k]; noted {
			return
		}
		since, ok := t.differs[k]
		if !ok {
			since = now
		}
		if differs[k] = since; k.name == fs.NameNodeDown || time.Duration(now-since) >= after { // time down adds up
			due = append(due, fs.HistoryEntry{Time: since, Kind: kind, Name: k.name, Subject: k.subject, Text: text})
		}
	}
	found := map[key]bool{}
	for _, f := range list {
		found[key{f.Name, f.Subject}] = true
		if standing.Find(fs.HistoryBegan, f.Name, f.Subject) < 0 {
			note(fs.HistoryBegan, key{f.Name, f.Subject}, f.Cause, beginAfter)
		}
	}
	for _, e := range standing {
		isOpen := e.Kind == fs.HistoryBegan || e.Kind == fs.HistoryAccepted && e.Name != fs.NameMaintenance
		if k := (key{e.Name, e.Subject}); isOpen && !found[k] && !isSilent(x, e.Subject) {
			note(fs.HistoryEnded, k, "", endAfter)
		}
	}
	for _, e := range due { // the next change of this finding has its own time
		delete(differs, key{e.Name, e.Subject})
	}
	t.differs = differs
	return due
}

// isSilent reports whether the subject of a finding is a member that has not replied, or one of its disks.
// Then nothing shows that the finding is over.
func isSilent(x *diagnosis.Examination, subject string) bool {
	node, _, _ := strings.Cut(subject, ":")
	return slices.ContainsFunc(x.Nodes, func(n diagnosis.NodeAnswer) bool { return string(n.ID) == node && n.Err != nil })
}
