package storage

import (
	"slices"
	"strings"
	"time"

	"dfs/cmd/dfsnode/healthtest"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// A finding may outlast its cause by these times.
const (
	heardAgeMax   = 5 * gossipEvery // if gossip brings its evidence
	countedAgeMax = 2 * time.Minute // if a keeper counts it
)

// hasCause reports whether a finding says the truth. Warnings without a rule here pass.
func (s *Nodes) hasCause(f healthtest.Finding, blobs []state.BlobRecord) bool {
	name, path, _ := strings.Cut(f.Subject, ":")
	if n := s.node(fs.NodeID(name)); n != nil {
		if i := slices.IndexFunc(n.drives, func(d *drive) bool { return d.path == path }); i >= 0 {
			return n.drives[i].hasCause(f)
		}
		return n.hasCause(f)
	}
	switch f.Name {
	case "under-replicated":
		return slices.ContainsFunc(blobs, func(r state.BlobRecord) bool { return len(s.holders(&r.BlobInfo)) < r.Wanted })
	case "writes-fail":
		able := slices.DeleteFunc(slices.Clone(s.members), func(n *node) bool { return n.wasAbsent() || n.wasFull() })
		return len(able) < cluster.MinReplicas || !slices.ContainsFunc(able, (*node).isServer) // others only add copies
	case "data-unavailable":
		return s.wasDataUnavailable()
	}
	return f.Severity != healthtest.Critical
}

func (d *drive) hasCause(f healthtest.Finding) bool {
	switch f.Name {
	case "disk-hangs":
		return d.hangs()
	case "disk-failed":
		return time.Since(d.unusedUntil) < heardAgeMax
	case "disk-opening", "disk-unreliable":
		return !d.failedAt.IsZero()
	}
	return f.Severity != healthtest.Critical
}

func (n *node) hasCause(f healthtest.Finding) bool {
	switch f.Name {
	case fs.NameNodeDown, "node-suspect", "node-silent":
		return n.wasAbsent()
	case "disk-full", "no-disk":
		return n.wasFull() || n.wasAbsent()
	case "replicas-missing", "replica-lost":
		return n.hasLackedSince(time.Now().Add(-countedAgeMax))
	case "replica-damaged":
		return n.hasLackedSince(n.s.at(1).Time)
	}
	return f.Severity != healthtest.Critical
}

func (n *node) isServer() bool {
	return slices.ContainsFunc(must.Get(n.s.last().Nodes()), func(m fs.NodeInfo) bool {
		return m.ID == n.id && !m.Witness && !m.Draining
	})
}

func (n *node) wasAbsent() bool { return !n.works() || time.Since(n.absentAt) < heardAgeMax }

// wasFull reports whether each disk has lately been unable to take blobs.
func (n *node) wasFull() bool {
	return !slices.ContainsFunc(n.drives, func(d *drive) bool {
		return d.taken == 0 && min(time.Since(d.freedAt), time.Since(d.fullUntil), time.Since(d.unusedUntil),
			time.Since(d.closedUntil), time.Since(d.stalledUntil)) > heardAgeMax
	})
}

func (n *node) hasLackedSince(t time.Time) bool {
	for _, at := range n.spoilt {
		if at.After(t) {
			return true
		}
	}
	return n.lackedAt.After(t) || n.wasAway(t)
}

// wasDataUnavailable reports whether some file has lately depended on nodes that were absent.
func (s *Nodes) wasDataUnavailable() bool {
	wasThere := func(_ *state.BlobRecord, id fs.NodeID) bool {
		n := s.node(id)
		return n != nil && time.Since(n.absentAt) > countedAgeMax
	}
	for _, e := range slices.Backward(s.log[s.ago(countedAgeMax).Index-1:]) {
		if slices.ContainsFunc(neededBlobs(e.View), func(r state.BlobRecord) bool { return !isAvailable(e.View, &r, wasThere) }) {
			return true
		}
	}
	return false
}
