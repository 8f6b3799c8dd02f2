package diagnosis

import (
	"cmp"
	"fmt"
	"strings"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// unmetClasses returns why some data of a directory cannot be on the disks that its policy names.
func unmetClasses(s *fs.Status, p fs.Policy, dir string) []Finding {
	if p.OldClass != "" && p.OldAfter == 0 {
		return []Finding{NewFinding(kind.PolicyClass, dir,
			fmt.Sprintf(policyOf+"%s has a class for old data, but does not say when data is old", dir),
			`set an age, as in "dfs policy set DIR --old-after 30d"`)}
	}
	for _, class := range []string{p.ClassOf(false), p.ClassOf(true)} {
		has, full, known := nodesWithClass(s, p, class)
		replicas := min(cmp.Or(p.Replicas, s.Replicas), known)
		switch {
		case class == "":
		case has < replicas:
			return []Finding{NewFinding(kind.PolicyClass, dir,
				fmt.Sprintf(policyOf+"%s wants %s on disks of class %s, and %d nodes have one",
					dir, printable.Plural(replicas, "replica"), class, has),
				`add such disks, or change the policy; "dfs node disk ls" shows the classes. `+
					"Until then some replicas are on other disks")}
		case len(full) > 0:
			return []Finding{NewFinding(kind.PolicyClass, dir,
				fmt.Sprintf(policyOf+"%s wants disks of class %s, which are full on %s",
					dir, class, strings.Join(full, ", ")),
				"add such disks, or change the policy. Until then data goes to other disks; it moves back by itself")}
		}
	}
	return nil
}

// nodesWithClass looks at the working nodes in the zones of a policy. known counts those that have reported
// their classes.
func nodesWithClass(s *fs.Status, p fs.Policy, class string) (has int, full []string, known int) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Member || !space.Of(&n.NodeInfo).Serves || len(n.Load.Classes.List()) == 0 || !isInZones(n, p.Zones()) {
			continue
		}
		known++
		if disks, found := n.Load.Classes.Of(class); found {
			has++
			if disks.IsFull() {
				full = append(full, string(n.ID))
			}
		}
	}
	return has, full, known
}
