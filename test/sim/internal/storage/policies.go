package storage

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// misplacement describes a blob in use that is not stored as its policy says. With isSpread, its
// replicas must also be in as many zones as possible.
func (s *Nodes) misplacement(isSpread bool) error {
	if isRaised, _, _ := s.View().PolicyScanDue(); isRaised || must.Get(s.View().QuotaScanning()) {
		return fmt.Errorf("policy: a scan is still due after %v", calmMax)
	}
	for _, r := range neededBlobs(s.View()) {
		if r.LiveBytes > 0 && !(s.hasItsCode(&r) && s.isInItsZones(&r, isSpread) && s.hasItsCompression(&r)) {
			return fmt.Errorf("policy: a blob has the wrong code, zones or compression: %+v", r)
		}
	}
	return nil
}

func (s *Nodes) hasItsCode(r *state.BlobRecord) bool {
	stripe, exists, _ := s.View().Stripe(r.Stripe)
	if !exists {
		return r.Wanted == replicasByPolicy(r) && len(r.Replicas) == r.Wanted
	}
	parity := len(stripe.Blobs) - stripe.Data
	return !stripe.Dissolving && parity >= replicasByPolicy(r)-1 &&
		(r.Policy.Code == "" || r.Policy.Code == fmt.Sprintf("%d+%d", stripe.Data, parity))
}

// isInItsZones reports whether the replicas use as many of the allowed nodes as they can.
func (s *Nodes) isInItsZones(r *state.BlobRecord, isSpread bool) bool {
	count := func(among []*node) (nodes, zones int) {
		seen := map[string]bool{}
		for _, n := range among {
			if allowed := r.Policy.Zones(); allowed == nil || slices.Contains(allowed, n.heard.Zone) {
				nodes, seen[n.heard.Zone] = nodes+1, true
			}
		}
		return nodes, len(seen)
	}
	nodes, zones := count(s.holders(&r.BlobInfo))
	nodesMax, zonesMax := count(s.members)
	return r.InStripe() || nodes == min(nodesMax, r.Wanted) && (!isSpread || zones == min(zonesMax, r.Wanted))
}

// hasItsCompression is true for nodes with several disks, whose moves the simulation does not report.
func (s *Nodes) hasItsCompression(r *state.BlobRecord) bool {
	return r.Policy.Compress == "" || s.cfg.Disks > 1 || !slices.ContainsFunc(s.holders(&r.BlobInfo), func(n *node) bool {
		return !n.has(r.ID) || n.drives[0].blobs.Compressed(r.ID) != (r.Policy.Compress == fs.PolicyOn)
	})
}

// backups returns the sessions of the backups that run.
func backups(v state.View) []state.SessionRecord {
	return slices.DeleteFunc(must.Get(v.Sessions()), func(s state.SessionRecord) bool {
		return s.Mount.Path != fs.BackupPath || s.Absence.Away()
	})
}
