package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// adoptPolicies sets the source's policies for a promotion. It stores its choice first, so that a
// later attempt or a demotion can tell these policies from the operator's.
func (r *round) adoptPolicies(ctx context.Context) error {
	c, list := r.own.Of, r.state.SourcePolicies()
	if len(list) == 0 {
		return nil
	}
	status, err1 := c.Status(ctx)
	present, err2 := c.policies(ctx)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	a := adoption{status: status, own: slices.DeleteFunc(present, func(q fs.Quota) bool { return isAdopted(list, q) })}
	for _, p := range list {
		a.source = append(a.source, fs.Quota{Path: p.Path, Policy: p.Policy})
	}
	for i, p := range list {
		list[i].Adopted = a.choose(p, func(part fs.Policy, reason string) { r.leaveOut(p.Path, part, reason) })
	}
	r.state.SetSourcePolicies(list)
	if err := r.save(ctx); err != nil {
		return err
	}
	// The inner ones come first, so that no directory inherits a setting that it overrides.
	for _, p := range slices.Backward(list) {
		if p.Adopted.IsZero() {
			continue
		}
		switch err := c.SetPolicy(ctx, p.Path, p.Adopted); {
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) || errors.Is(err, fs.ErrNameTooLong):
			r.leaveOut(p.Path, p.Adopted, err.Error())
		case err != nil:
			return err
		default:
			r.Logger.Info("Set a policy of the source", "path", p.Path, "policy", flagsOf(p.Adopted))
		}
	}
	return nil
}

func (r *round) leaveOut(path string, part fs.Policy, reason string) {
	r.Logger.Warn("Left out settings of the source's policy; if you want them, use dfs policy set",
		"path", path, "settings", flagsOf(part), "reason", reason)
}

// adoption decides which settings of the source are safe in this cluster.
type adoption struct {
	status *fs.Status
	// The policies of this cluster's operator, of the source, and those chosen so far, sorted by path.
	own, source, chosen []fs.Quota
}

// choose returns the part of a policy to set, and reports the rest. Outer directories must come
// first. A code or a class needs no check: the nodes use it only where it costs no redundancy.
func (a *adoption) choose(of fs.SourcePolicy, leaveOut func(part fs.Policy, reason string)) fs.Policy {
	p := a.yieldToOperator(of)
	own := diagnosis.PolicyAt(a.own, of.Path).Policy
	if lacking := differing(of.Policy, p.Over(own)); !lacking.IsZero() {
		leaveOut(lacking, "this cluster has a policy of its own")
	}
	had := cmp.Or(own.Replicas, a.status.Replicas)
	switch nodes, _ := a.count(nil); {
	case p.Replicas > 0 && p.Replicas < had:
		leaveOut(fs.Policy{Replicas: p.Replicas}, fmt.Sprintf("the files have %d replicas here, and would lose some", had))
		p.Replicas = 0
	case p.Replicas > max(had, nodes):
		leaveOut(fs.Policy{Replicas: p.Replicas}, "this cluster has too few nodes")
		p.Replicas = 0
	}
	outer := diagnosis.PolicyAt(a.chosen, of.Path).Policy
	if zones := p.Zones(); zones != nil && !a.fits(zones, cmp.Or(p.Replicas, outer.Replicas, had), own) {
		leaveOut(fs.Policy{Placement: p.Placement}, "these zones lack nodes here, or the copies would be in fewer zones")
		p.Placement = ""
	}
	// The directory stays as it is, and does not inherit what the source has exempted it from.
	if of.Policy.Replicas > 0 && p.Replicas == 0 && outer.Replicas > of.Policy.Replicas {
		p.Replicas = had
	}
	if of.Policy.Placement != "" && p.Placement == "" && outer.Placement != "" {
		p.Placement = cmp.Or(own.Placement, fs.PolicyAny)
	}
	if a.hasOwn(of.Path) {
		return fs.Policy{}
	}
	a.chosen = append(a.chosen, fs.Quota{Path: of.Path, Policy: p})
	return p
}

func (a *adoption) hasOwn(path string) bool {
	return slices.ContainsFunc(a.own, func(q fs.Quota) bool { return q.Path == path })
}

// yieldToOperator returns nothing for a directory that has a policy here. For the others, it takes
// away the settings in which the operator has chosen to differ from the source's root.
func (a *adoption) yieldToOperator(of fs.SourcePolicy) fs.Policy {
	if a.hasOwn(of.Path) {
		return fs.Policy{}
	}
	fixed := differing(diagnosis.PolicyAt(a.own, of.Path).Policy, diagnosis.PolicyAt(a.source, "/").Policy)
	overruled := differing(of.Policy, fixed.Over(of.Policy))
	return differing(of.Policy, overruled)
}

// fits reports whether all zones exist, and spread so many replicas as widely as the policy own.
func (a *adoption) fits(zones []string, replicas int, own fs.Policy) bool {
	nodes, spans := a.count(zones)
	_, spanned := a.count(own.Zones())
	return spans == len(zones) && nodes >= replicas && spans >= min(replicas, spanned)
}

// count returns how many nodes keep data in some zones (nil: in all), and how many zones they span.
func (a *adoption) count(zones []string) (nodes, spans int) {
	seen := map[string]bool{}
	for _, n := range a.status.Nodes {
		if n.Member && space.Of(&n.NodeInfo).Keeps && (zones == nil || slices.Contains(zones, n.Zone)) {
			nodes, seen[n.Zone] = nodes+1, true
		}
	}
	return nodes, len(seen)
}

// differing returns the settings of p that q does not have with the same value.
func differing(p, q fs.Policy) fs.Policy {
	return fs.Policy{Replicas: unless(p.Replicas, q.Replicas), Code: unless(p.Code, q.Code),
		Placement: unless(p.Placement, q.Placement), Compress: unless(p.Compress, q.Compress),
		Class: unless(p.Class, q.Class), OldAfter: unless(p.OldAfter, q.OldAfter), OldClass: unless(p.OldClass, q.OldClass)}
}

func unless[T comparable](value, same T) (zero T) {
	if value == same {
		return zero
	}
	return value
}

// flagsOf returns a policy as options of "dfs policy set".
func flagsOf(p fs.Policy) string {
	var words []string
	add := func(flag, value string) {
		if value != "" {
			words = append(words, flag, value)
		}
	}
	add("--replicas", unless(fmt.Sprint(p.Replicas), "0"))
	add("--code", p.Code)
	add("--placement", p.Placement)
	add("--compress", p.Compress)
	add("--class", p.Class)
	add("--old-after", unless(p.OldAfter.String(), "0s"))
	add("--old-class", p.OldClass)
	return strings.Join(words, " ")
}
