package doctor

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// This file checks the points of docs/production.md. Advice is no finding: the cluster works, and the
// operator may have chosen what it names. So each line states a fact, and then what one can do.

const productionPage = "/usr/share/doc/dfs/docs/production.md"

// adviceText returns the advice as the doctor prints it, or "" if there is none.
func adviceText(x *examination, findings []diagnosis.Finding) string {
	list := advise(x, findings)
	if len(list) == 0 {
		return ""
	}
	text := &strings.Builder{}
	output.Printf(text, "advice for a cluster in service (see %s):\n", productionPage)
	for _, line := range list {
		text.WriteString("  - " + printable.Line(line) + "\n")
	}
	return text.String()
}

// advise returns one line for each point. A cluster on loopback is a trial, and gets none. Neither does
// one with a critical finding or a node that is down: that needs all attention, and the node's zone
// and disks may be unknown.
func advise(x *examination, findings []diagnosis.Finding) []string {
	if x.MountsOnly {
		return adviseMachine(x.Machine)
	}
	s := x.Status
	if s == nil || !s.Quorum || s.CatchingUp() ||
		slices.ContainsFunc(findings, func(f diagnosis.Finding) bool { return f.Severity == diagnosis.Critical }) {
		return nil
	}
	members := slices.DeleteFunc(slices.Clone(s.Nodes), func(n fs.NodeStatus) bool { return !n.Member })
	if !slices.ContainsFunc(members, func(n fs.NodeStatus) bool { return !diagnosis.IsLoopback(n.Addr) }) ||
		slices.ContainsFunc(members, func(n fs.NodeStatus) bool { return n.State != fs.NodeAlive }) {
		return nil
	}
	list := []string{adviseNames(members), adviseBackups(s), adviseZones(members, s.Replicas)}
	if x.KnowsPolicies {
		list = append(list, adviseClasses(members, x.Policies))
	}
	if x.Machine != nil {
		list = append(list, adviseMachine(x.Machine)...)
	}
	return slices.DeleteFunc(list, func(line string) bool { return line == "" })
}

// generatedName matches the name that a node chooses without --name.
var generatedName = regexp.MustCompile(`-[0-9a-f]{8}$`)

func adviseNames(members []fs.NodeStatus) string {
	for i := range members {
		if id := string(members[i].ID); generatedName.MatchString(id) {
			return fmt.Sprintf("node names such as %s look generated, and never change: give new nodes a --name", id)
		}
	}
	return ""
}

// adviseBackups is silent about known places, because a late backup is a finding.
func adviseBackups(s *fs.Status) string {
	if s.Level < state.LevelBackups || s.Mirror.Active() {
		return "" // the cluster records no backups, or is a copy itself
	}
	if len(s.Backups) == 0 {
		return "the cluster has no record of a backup: set up dfs-backup.service"
	}
	return ""
}

func adviseZones(members []fs.NodeStatus, replicas int) string {
	votersIn := map[string]int{} // has every zone, and "" for nodes without one
	voters, storing := 0, 0
	for i := range members {
		n, votes := &members[i], 0
		if n.Voter {
			votes = 1
		}
		votersIn[n.Zone] += votes
		voters += votes
		if !n.Draining {
			storing++
		}
	}
	_, someLack := votersIn[""]
	switch {
	case someLack && len(votersIn) > 1:
		return "only some nodes have a zone, and the others count as one zone: give every node a --zone"
	case someLack && storing > replicas && replicas > 1:
		return "no node has a zone, so all copies of some data may be in one rack: if there are several, set --zone"
	case len(votersIn) == 1:
		return "" // there is nothing to spread
	}
	for _, zone := range slices.Sorted(maps.Keys(votersIn)) {
		if 2*votersIn[zone] >= voters {
			return fmt.Sprintf("zone %s has %d of %d voters, so the cluster stops without it: spread the nodes evenly "+
				"over at least three zones", zone, votersIn[zone], voters)
		}
	}
	return ""
}

func adviseClasses(members []fs.NodeStatus, policies []fs.Quota) string {
	if slices.ContainsFunc(policies, func(q fs.Quota) bool { return q.Policy.HasClasses() }) {
		return ""
	}
	classes := map[string]bool{}
	for i := range members {
		for _, c := range members[i].Load.Classes.List() {
			if !members[i].Draining {
				classes[c.Class] = true
			}
		}
	}
	if len(classes) < 2 {
		return ""
	}
	return fmt.Sprintf(`the disks have different classes (%s), and no policy chooses among them: see "dfs policy set --class"`,
		strings.Join(slices.Sorted(maps.Keys(classes)), ", "))
}

func adviseMachine(m *machine) (list []string) {
	if len(m.RootOnly) > 0 {
		list = append(list, fmt.Sprintf("only root can use %s: for other users, mount with the option allow_other",
			strings.Join(m.RootOnly, ", ")))
	}
	if m.DataDir != "" && m.MetricsOnLoopback {
		list = append(list, "the port for metrics is open only on this machine's loopback: "+
			"for a Prometheus elsewhere, set the node's --metrics")
	}
	return list
}
