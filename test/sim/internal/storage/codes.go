package storage

import (
	"cmp"
	"fmt"
	"slices"

	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// missingStripe describes blobs that are due for a code, and enough for a stripe. It finds them in the
// blob table, not in the index that the leader uses.
func (s *Nodes) missingStripe() error {
	if must.Get(s.View().Level()) < state.LevelStripes {
		return nil
	}
	due := map[fs.Policy]int{}
	for _, r := range neededBlobs(s.View()) {
		code, err := stripe.Parse(cmp.Or(r.Policy.Code, s.cfg.Code.String()))
		if err != nil || code.IsZero() || r.InStripe() || r.LiveBytes < uint64(r.Length) || r.YoungKey() != nil ||
			r.Policy.Replicas == 1 || code.Parity < replicasByPolicy(&r)-1 || !s.hasZonesFor(code, r.Policy) {
			continue
		}
		if due[r.Policy]++; due[r.Policy] == code.Data {
			return fmt.Errorf("code: %d blobs like this one do not get the code %v: %+v", code.Data, code, r)
		}
	}
	return nil
}

// hasZonesFor reports whether the members can hold a stripe that survives the loss of a zone.
func (s *Nodes) hasZonesFor(code stripe.Code, p fs.Policy) bool {
	inZone, usable := map[string]int{}, 0
	for _, n := range s.members {
		zone := n.heard.Zone
		if !n.heard.Draining && inZone[zone] < code.Parity && (p.Zones() == nil || slices.Contains(p.Zones(), zone)) {
			inZone[zone]++
			usable++
		}
	}
	return usable >= code.Blobs()
}

// wrongClassInStripe describes parity with another class than its data wants, or a blob of a stripe
// that could move to a node with its class in the same zone.
func (s *Nodes) wrongClassInStripe() error {
	stripes := map[fs.BlobID][]state.BlobRecord{}
	all := slices.DeleteFunc(neededBlobs(s.View()), func(r state.BlobRecord) bool { return !r.InStripe() })
	for _, r := range all {
		stripes[r.Stripe] = append(stripes[r.Stripe], r)
	}
	for _, r := range all {
		var taken []*node
		want := ""
		for _, b := range stripes[r.Stripe] {
			if taken = append(taken, s.holders(&b.BlobInfo)...); b.LiveBytes > 0 && want != fs.ClassHDD {
				want = cmp.Or(b.Policy.ClassOf(true), want)
			}
		}
		if r.LiveBytes == 0 && r.Class() != want {
			return fmt.Errorf("class: blob %v does not follow its stripe to class %q: %+v", r.ID, want, r)
		}
		for _, n := range s.holders(&r.BlobInfo) {
			couldReplace := func(to *node) bool {
				return to.hasClass(r.Class()) && to.heard.Zone == n.heard.Zone && !to.heard.Draining && !slices.Contains(taken, to)
			}
			if r.Class() != "" && !n.hasClass(r.Class()) && r.Policy.Zones() == nil && slices.ContainsFunc(s.members, couldReplace) {
				return fmt.Errorf("class: blob %v of a stripe stays on a node without class %s: %+v", r.ID, r.Class(), r)
			}
		}
	}
	return nil
}
