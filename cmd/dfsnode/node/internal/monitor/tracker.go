package monitor

import (
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// A finding must last for a while before the history shows it, and be gone for a while before it ends
// there. Otherwise one node that flaps would push a whole night out of the history.
const beginAfter, endAfter = 8 * time.Second, 30 * time.Second

// openMax is how many findings of one name may be open in the history. One dead node can cause a finding
// for each policy, and a broken switch one for each mount.
const openMax = 32

// The outages of a node are noted at once, because its time down adds up. After outagesMax of them within
// fs.FailuresWindow, those within joinWithin count as one.
const outagesMax, joinWithin = 16, time.Minute

type key struct{ name, subject string }

// tracker compares judgements with the findings that are open in the history.
type tracker struct {
	differs map[key]fs.Time // since when a finding is there but not open, or the reverse
}

// next returns the entries that are due. Each has the time at which its change was first seen.
func (t *tracker) next(x *diagnosis.Examination, list []diagnosis.Finding) (due []fs.HistoryEntry) {
	now, standing := x.Status.Time, x.Status.Standing
	differs := map[key]fs.Time{}
	note := func(change fs.HistoryKind, k key, text string, after time.Duration) {
		if _, noted := differs[k]; noted {
			return
		}
		since, ok := t.differs[k]
		if !ok {
			since = now
		}
		if differs[k] = since; isDue(x.Status, k, time.Duration(now-since) >= after) {
			due = append(due, fs.HistoryEntry{Time: since, Kind: change, Name: k.name, Subject: k.subject, Text: text})
		}
	}
	found, open := map[key]bool{}, map[string]int{}
	for _, e := range standing {
		if e.Kind == fs.HistoryBegan {
			open[e.Name]++
		}
	}
	for _, f := range list {
		found[key{f.Name, f.Subject}] = true
		if (open[f.Name] < openMax || f.Name == fs.NameNodeDown) && standing.Find(fs.HistoryBegan, f.Name, f.Subject) < 0 {
			open[f.Name]++
			note(fs.HistoryBegan, key{f.Name, f.Subject}, f.Cause, beginAfter)
		}
	}
	for _, e := range standing {
		isOpen := e.Kind == fs.HistoryBegan || e.Kind == fs.HistoryAccepted && e.Name != fs.NameMaintenance
		if k := (key{e.Name, e.Subject}); isOpen && !found[k] && !mayLast(x, k) {
			note(fs.HistoryEnded, k, "", endAfter)
		}
	}
	for _, e := range due { // the next change of this finding has its own time
		delete(differs, key{e.Name, e.Subject})
	}
	t.differs = differs
	return due
}

// isDue reports whether the beginning or the end of a finding belongs in the history now.
func isDue(s *fs.Status, k key, hasLasted bool) bool {
	if k.name != fs.NameNodeDown {
		return hasLasted
	}
	outages := 0
	for _, e := range s.Standing {
		if e.Kind == fs.HistoryEnded && e.Subject == k.subject {
			outages++
		}
	}
	i := s.Standing.Find(fs.HistoryBegan, k.name, k.subject)
	return i < 0 || outages < outagesMax || time.Duration(s.Time-s.Standing[i].Time).Abs() >= joinWithin
}

// mayLast reports whether a finding may still hold, although the judgement lacks it.
func mayLast(x *diagnosis.Examination, k key) bool {
	if k.name == kind.DataUnavailable.Name || k.name == kind.NoPlace.Name {
		return !x.Status.Relocation.Counted
	}
	isBack := func(n fs.NodeStatus) bool { return string(n.ID) == k.subject && n.State == fs.NodeAlive }
	if k.name == fs.NameNodeDown && slices.ContainsFunc(x.Status.Nodes, isBack) {
		return false // a connection to it may take longer to come back than a node that flaps stays up
	}
	return x.HasQuotaFinding(k.name, k.subject) || isSilent(x, k.subject)
}

// isSilent reports whether the subject of a finding is a member that has not replied, or one of its disks.
// Then nothing shows that the finding is over.
func isSilent(x *diagnosis.Examination, subject string) bool {
	node, _, _ := strings.Cut(subject, ":")
	return slices.ContainsFunc(x.Nodes, func(n diagnosis.NodeAnswer) bool { return string(n.ID) == node && n.Err != nil })
}
