package storage

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// This file checks that a stripe survives the loss of each zone that replicas would survive.

// checkZones fails the run if a new stripe is weaker than replicas, by all that the leader may have seen.
func (s *Nodes) checkZones(id fs.BlobID) {
	stripe, _, _ := s.View().Stripe(id)
	for _, member := range stripe.Blobs[:stripe.Data] {
		excuses := func(e *entry) bool { r := needed(e.View, member); return r != nil && !replicasSurviveAZone(e.View, r) }
		if zone, ok := s.fatalZone(&stripe); ok && !slices.ContainsFunc(s.log[s.ago(actMax).Index-1:], excuses) {
			s.cfg.Failf("zone: the new stripe %v is lost with zone %s, unlike the replicas of blob %v", id, zone, member)
		}
	}
}

// weakStripe describes a stripe that should have been spread or dissolved. Nodes that seem small may lack
// the room for that.
func (s *Nodes) weakStripe() error {
	for _, r := range neededBlobs(s.View()) {
		stripe, exists, _ := s.View().Stripe(r.Stripe)
		if !exists || r.LiveBytes == 0 || s.cfg.BalancedBytes > 0 || !replicasSurviveAZone(s.View(), &r) {
			continue
		}
		if zone, ok := s.fatalZone(&stripe); ok {
			return fmt.Errorf("zone: stripe %v is lost with zone %s, unlike replicas of blob %v", r.Stripe, zone, r.ID)
		}
	}
	return nil
}

// fatalZone returns a zone without which too few blobs of a stripe are left.
func (s *Nodes) fatalZone(stripe *state.StripeRecord) (zone string, ok bool) {
	for _, lost := range s.members {
		left := 0
		for _, id := range stripe.Blobs {
			remains := func(n *node) bool {
				return n.heard.Zone != lost.heard.Zone && slices.Contains(recordOf(s.View(), id).Replicas, n.id)
			}
			if slices.ContainsFunc(s.joined, remains) {
				left++
			}
		}
		if left < stripe.Data {
			return lost.heard.Zone, true
		}
	}
	return "", false
}

// replicasSurviveAZone reports whether the repair would give a blob replicas in two zones.
func replicasSurviveAZone(v state.View, r *state.BlobRecord) bool {
	zones := map[string]bool{}
	for _, n := range must.Get(v.Nodes()) {
		if allowed := r.Policy.Zones(); !n.Draining && (allowed == nil || slices.Contains(allowed, n.Zone)) {
			zones[n.Zone] = true
		}
	}
	return replicasByPolicy(r) > 1 && len(zones) > 1
}
