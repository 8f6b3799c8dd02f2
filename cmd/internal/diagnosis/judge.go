package diagnosis

import (
	"fmt"
	"math"
	"slices"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// Judge is the one judgement of health. It returns all findings, the critical ones first. It does no I/O,
// and takes the time from the evidence.
func (x *Examination) Judge() []Finding {
	list := append([]Finding{}, x.all()...)
	for i := range list {
		if x.Status != nil {
			assumeTheWorst(x.Status, &list[i])
			list[i].Accepted = isAccepted(x.Status, &list[i])
		}
	}
	slices.SortStableFunc(list, func(a, b Finding) int { return a.Severity.Compare(b.Severity) })
	return list
}

// unknownMax is how long missing evidence is only Unknown.
const unknownMax = 10 * time.Minute

func assumeTheWorst(s *fs.Status, f *Finding) {
	i := s.Standing.Find(fs.HistoryBegan, f.Name, f.Subject)
	if f.Severity == Unknown && i >= 0 && time.Duration(s.Time-s.Standing[i].Time) >= unknownMax {
		f.Severity = kind.Named(f.Name).Worst
		f.Cause += fmt.Sprintf(" (for over %.0f minutes)", unknownMax.Minutes())
	}
}

// Findings returns the findings that nobody has accepted. The list is empty, and not nil, if there are none.
func (x *Examination) Findings() []Finding {
	return slices.DeleteFunc(x.Judge(), func(f Finding) bool { return f.Accepted })
}

// Accepted returns the other findings.
func (x *Examination) Accepted() []Finding {
	return slices.DeleteFunc(x.Judge(), func(f Finding) bool { return !f.Accepted })
}

// isAccepted also takes the maintenance of a node for an acceptance of its absence, and of its effects.
func isAccepted(s *fs.Status, f *Finding) bool {
	if f.Is(kind.QuorumMargin, kind.Redundancy, kind.UnderReplicated) && f.Subject == "" && f.variant == "" &&
		lacksOnlyAnnounced(s) {
		return true
	}
	isAbsence := f.Is(kind.NodeDown, kind.NodeSuspect, kind.NodeSilent)
	if isAbsence && s.Standing.Accepts(fs.NameMaintenance, f.Subject, s.Time) {
		return true
	}
	if !s.Standing.Accepts(f.Name, f.Subject, s.Time) {
		return false
	}
	seen := seenBy(&s.Standing[s.Standing.Find(fs.HistoryAccepted, f.Name, f.Subject)])
	if s.Level < state.LevelAlerts { // nobody can accept another cause yet
		seen.Variant = f.variant
	}
	return !f.IsWorseThan(seen)
}

// seenBy returns what an acceptance covers. One of an older version does not say that. It was for a warning
// unless it has an end, and covers the usual cause at any size.
func seenBy(acceptance *fs.HistoryEntry) fs.Gravity {
	switch {
	case acceptance.Seen.Severity != "":
		return acceptance.Seen
	case acceptance.Until != 0:
		return fs.Gravity{Severity: string(Critical), Size: math.MaxInt64}
	}
	return fs.Gravity{Severity: string(Warning), Size: math.MaxInt64}
}

// lacksOnlyAnnounced reports whether some members are away or full, and all of them are in maintenance.
func lacksOnlyAnnounced(s *fs.Status) bool {
	isOut := func(n *fs.NodeStatus) bool {
		can := space.Of(&n.NodeInfo)
		return n.Member && (n.State != fs.NodeAlive || n.VoteLost || !can.TakesEntries || can.Keeps && !can.TakesWrites)
	}
	return count(s.Nodes, isOut) > 0 && count(s.Nodes, func(n *fs.NodeStatus) bool {
		return isOut(n) && !s.Standing.Accepts(fs.NameMaintenance, string(n.ID), s.Time)
	}) == 0
}

// HasHistory reports whether the cluster keeps a history and acceptances.
func HasHistory(s *fs.Status) bool { return s.Level >= state.LevelHistory }

// Ready returns nil if a node can serve mounts, according to its own status. Nobody can accept the findings
// that say otherwise.
func Ready(s *fs.Status) error {
	x := Examination{Status: s, Nodes: []NodeAnswer{{ID: s.Node, Status: s}}}
	for _, f := range x.Judge() {
		if f.Is(kind.NoCluster, kind.NoQuorum, kind.CatchingUp, kind.DiskOpening) {
			return fmt.Errorf("node %s is not ready: %s: %w", s.Node, f.Cause, fs.ErrUnavailable)
		}
	}
	return nil
}
