package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// Severity says how urgent a finding is.
type Severity = kind.Severity

// The severities.
const Critical, Warning, Unknown = kind.Critical, kind.Warning, kind.Unknown

// Finding is one problem. Its JSON form is public.
type Finding struct {
	Name     string // identifies the kind of problem for programs
	Cause    string // one line
	Remedy   string // one line: what the operator should do
	Subject  string // tells findings of one name apart: a node, "node:disk", or the like
	Severity Severity
	Accepted bool `json:"-"` // by an operator, so it counts as no problem
}

// subjectMax is what the history keeps of a subject, bytes.
const subjectMax = 128

// NewFinding returns a finding with the severity of its kind.
func NewFinding(k *kind.Kind, subject, cause, remedy string) Finding {
	return Finding{Name: k.Name, Cause: cause, Remedy: remedy, Subject: subject[max(0, len(subject)-subjectMax):],
		Severity: k.Severity}
}

// Is reports whether the finding has one of some kinds.
func (f *Finding) Is(kinds ...*kind.Kind) bool {
	return slices.ContainsFunc(kinds, func(k *kind.Kind) bool { return k.Name == f.Name })
}

func (f *Finding) String() string {
	return fmt.Sprintf("! %s\n  → %s\n", printable.Line(strings.ReplaceAll(f.Cause, "\n", " ")), printable.Line(f.Remedy))
}

// Judge is the one judgement of health. It returns all findings, the critical ones first. It does no I/O,
// and takes the time from the evidence.
func (x *Examination) Judge() []Finding {
	list := x.all()
	for i := range list {
		list[i].Accepted = x.Status != nil && isAccepted(x.Status, &list[i])
		if list[i].Is(kind.MetadataFull) {
			_, list[i].Severity = effectOfFullMetadata(x.Status)
		}
	}
	slices.SortStableFunc(list, func(a, b Finding) int { return a.Severity.Compare(b.Severity) })
	return list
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
	if f.Is(kind.QuorumMargin, kind.Redundancy, kind.UnderReplicated) && f.Subject == "" && lacksOnlyAnnounced(s) {
		return true
	}
	isAbsence := f.Is(kind.NodeDown, kind.NodeSuspect, kind.NodeSilent)
	return s.Standing.Accepts(f.Name, f.Subject, s.Time) || isAbsence && s.Standing.Accepts(fs.NameMaintenance, f.Subject, s.Time)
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
