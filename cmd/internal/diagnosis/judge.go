package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// Severity says how urgent a finding is.
type Severity string

// The severities, the worst first.
const (
	Critical Severity = "critical" // calls fail, or data cannot be read
	Warning  Severity = "warning"  // everything works, but less can fail than should
	Unknown  Severity = "unknown"  // the evidence is missing, so anything may be the case
)

// severities has the findings that are no Warning.
var severities = map[string]Severity{
	"refused": Critical, "unreachable": Critical, "no-cluster": Critical, "no-quorum": Critical, "writes-fail": Critical,
	"metadata-differs": Critical, "changes-dropped": Critical, "data-unavailable": Critical, "replica-lost": Critical,
	"metadata-full": Critical, "mirror-stopped": Critical, "mount-dead": Critical, "mount-hangs": Critical,

	"catching-up": Unknown, "node-silent": Unknown, "data-uncounted": Unknown, "disk-opening": Unknown,
	"copies-unknown": Unknown, "quotas-unknown": Unknown, "node-unheard": Unknown,
}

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

// NewFinding returns a finding with the severity of its name.
func NewFinding(name, subject, cause, remedy string) Finding {
	return Finding{Name: name, Cause: cause, Remedy: remedy, Subject: subject[max(0, len(subject)-subjectMax):],
		Severity: cmp.Or(severities[name], Warning)}
}

func (f *Finding) String() string {
	return fmt.Sprintf("! %s\n  → %s\n", printable.Line(strings.ReplaceAll(f.Cause, "\n", " ")), printable.Line(f.Remedy))
}

// Examine asks all members for their evidence. first is the status of any node.
func Examine(ctx context.Context, c *metarpc.Client, first *fs.Status, insecure bool) *Examination {
	x := &Examination{Nodes: AskMembers(ctx, c, first), Insecure: insecure}
	if x.Status = BestStatus(first, x.Nodes); !maps.Equal(memberAddrs(first), memberAddrs(x.Status)) {
		x.Nodes = AskMembers(ctx, c, x.Status)
	}
	return x
}

// Judge is the one judgement of health. It returns all findings, the critical ones first. It does no I/O,
// and takes the time from the evidence.
func (x *Examination) Judge() []Finding {
	list := x.all()
	for i := range list {
		list[i].Accepted = x.Status != nil && isAccepted(x.Status, &list[i])
		if list[i].Name == "metadata-full" {
			_, list[i].Severity = effectOfFullMetadata(x.Status)
		}
	}
	rank := func(f Finding) int { return slices.Index([]Severity{Critical, Warning, Unknown}, f.Severity) }
	slices.SortStableFunc(list, func(a, b Finding) int { return rank(a) - rank(b) })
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
	if (f.Name == "quorum-margin" || f.Name == "redundancy" || f.Name == "under-replicated") && f.Subject == "" &&
		lacksOnlyAnnounced(s) {
		return true
	}
	isAbsence := f.Name == fs.NameNodeDown || f.Name == "node-suspect" || f.Name == "node-silent"
	return s.Standing.Accepts(f.Name, f.Subject, s.Time) || isAbsence && s.Standing.Accepts(fs.NameMaintenance, f.Subject, s.Time)
}

// lacksOnlyAnnounced reports whether some members are away or full, and all of them are in maintenance.
func lacksOnlyAnnounced(s *fs.Status) bool {
	isOut := func(n *fs.NodeStatus) bool {
		return n.Member && (n.State != fs.NodeAlive || n.VoteLost || n.Load.MetaFull || n.Load.ReadOnly && !n.Draining)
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
		if f.Name == "no-cluster" || f.Name == "no-quorum" || f.Name == "catching-up" || f.Name == "disk-opening" {
			return fmt.Errorf("node %s is not ready: %s: %w", s.Node, f.Cause, fs.ErrUnavailable)
		}
	}
	return nil
}
