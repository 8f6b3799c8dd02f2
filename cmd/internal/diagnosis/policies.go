package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// Policies returns the directories that have a storage policy, the outer ones first.
func Policies(read QuotaReader) (trees []fs.Quota, err error) {
	for after, more := (fs.QuotaID{}), true; more; {
		page, err := read(after, fs.QuotasMax, true)
		if err != nil {
			return nil, err
		}
		more = len(page) == fs.QuotasMax
		for i := range page {
			q := &page[i]
			if after = q.ID; !q.ID.IsTree() { // all directories come before the users and groups
				more = false
			} else if !q.Policy.IsZero() {
				trees = append(trees, *q)
			}
		}
	}
	slices.SortFunc(trees, byPath)
	return trees, nil
}

func byPath(a, b fs.Quota) int { return cmp.Compare(a.Path, b.Path) }

// AppliedPolicy is the policy of a directory with everything that it inherits, and the paths of the
// directories that have the settings. A path is empty if the cluster decides.
type AppliedPolicy struct {
	fs.Policy
	ReplicasFrom, CodeFrom, PlacementFrom, CompressFrom string
	ClassFrom, OldAfterFrom, OldClassFrom               string
}

// PolicyAt returns the policy that applies to files in a directory. trees are the directories that
// have a policy, as Policies returns them.
func PolicyAt(trees []fs.Quota, dir string) (p AppliedPolicy) {
	for end := 1; end <= len(dir); end++ {
		if end > 1 && end < len(dir) && dir[end] != '/' { // otherwise dir[:end] is dir or a directory above it
			continue
		}
		i, found := sort.Find(len(trees), func(i int) int { return cmp.Compare(dir[:end], trees[i].Path) })
		if !found {
			continue
		}
		t := &trees[i]
		if t.Policy.Replicas > 0 {
			p.ReplicasFrom = t.Path
		}
		if t.Policy.Code != "" {
			p.CodeFrom = t.Path
		}
		if t.Policy.Placement != "" {
			p.PlacementFrom = t.Path
		}
		if t.Policy.Compress != "" {
			p.CompressFrom = t.Path
		}
		if t.Policy.Class != "" {
			p.ClassFrom = t.Path
		}
		if t.Policy.OldAfter != 0 {
			p.OldAfterFrom = t.Path
		}
		if t.Policy.OldClass != "" {
			p.OldClassFrom = t.Path
		}
		p.Policy = t.Policy.Over(p.Policy)
	}
	return p
}

// isInZones is true for each node if there are no zones.
func isInZones(n *fs.NodeStatus, zones []string) bool {
	return zones == nil || slices.Contains(zones, n.Zone)
}

// UnmetPolicies returns what the nodes that work cannot do for the policy of a directory.
func UnmetPolicies(s *fs.Status, trees []fs.Quota, dir string) []Finding {
	p := PolicyAt(trees, dir)
	zones, nodes := p.Zones(), 0
	var allowed []fs.NodeInfo // without their loads, because other findings tell of full disks
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Member && space.Of(&n.NodeInfo).Keeps && isInZones(n, zones) {
			if allowed = append(allowed, fs.NodeInfo{Zone: n.Zone, State: n.State}); n.State.Works() {
				nodes++
			}
		}
	}
	where := "the cluster"
	if zones != nil {
		where = "zone " + strings.Join(zones, " and ")
	}
	list := unmetClasses(s, p.Policy, dir)
	replicas := cmp.Or(p.Replicas, s.Replicas)
	if nodes < replicas && !p.IsZero() {
		f := NewFinding(kind.PolicyReplicas, dir,
			fmt.Sprintf(policyOf+"%s wants %d replicas, and %s has %d nodes for it", dir, replicas, where, nodes),
			"start or add nodes, or change the policy")
		if zones != nil {
			f.Remedy += ": until then some replicas are in other zones"
		}
		list = append(list, f)
	}
	data, parity, err := fs.ParseCode(p.Code)
	switch {
	case err != nil || data == 0: // the cluster has checked it; without a code there is nothing to say
	case parity < replicas-1:
		list = append(list, NewFinding(kind.PolicyCode, dir,
			fmt.Sprintf(policyOf+"%s has no effect on its code %s: "+
				"that survives the loss of fewer nodes than %d replicas", dir, p.Code, replicas),
			fmt.Sprintf("set a code with at least %d parity blobs, or fewer replicas", replicas-1)))
	case data+parity > nodes:
		list = append(list, NewFinding(kind.PolicyCode, dir,
			fmt.Sprintf(policyOf+"%s wants the code %s, and %s has %d nodes for it", dir, p.Code, where, nodes),
			"start or add nodes, or change the policy: until then files stay replicated"))
	case !space.Cluster{Nodes: allowed, Replicas: replicas}.CanCode(data, parity):
		list = append(list, NewFinding(kind.PolicyCode, dir,
			fmt.Sprintf(policyOf+"%s wants the code %s, which would not survive the loss of a zone, as %d replicas do: "+
				"one zone would get more than %d of its %d blobs",
				dir, p.Code, replicas, parity, data+parity),
			"start or add nodes in other zones, or set a code with more parity: "+effectOfFewZones(s)))
	}
	return list
}

// policyFindings returns one finding for all policies that fail in the same way. It omits failures
// that are only due to a node's outage or the cluster's size, which have their own findings.
func (x *Examination) policyFindings() (list []Finding) {
	allAlive := *x.Status
	allAlive.Nodes = slices.Clone(allAlive.Nodes)
	for i := range allAlive.Nodes {
		allAlive.Nodes[i].State = fs.NodeAlive
	}
	first, others := map[string]int{}, map[int][]string{} // by the cause without its directory; by the index in list
	for _, tree := range x.Policies {
		if tree.Path == "" {
			continue
		}
		p := PolicyAt(x.Policies, tree.Path)
		for _, f := range UnmetPolicies(&allAlive, x.Policies, tree.Path) {
			if f.Is(kind.PolicyReplicas) && p.Replicas == 0 && p.Zones() == nil {
				continue
			}
			wish := strings.TrimPrefix(f.Cause, policyOf+tree.Path)
			if i, known := first[wish]; known {
				others[i] = append(others[i], tree.Path)
			} else {
				first[wish], list = len(list), append(list, f)
			}
		}
	}
	for i := range list {
		if dirs := others[i]; len(dirs) > 0 {
			list[i].Cause += "; the same holds for " + shorten(dirs, 3)
		}
	}
	return list
}

// policyOf begins the cause of each finding about a policy. The directory follows.
const policyOf = "THE POLICY OF "
