package storage

import (
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// This file has the evidence that a worker gathers for a node that loses a replica by its task.

// proofAgeMax is how long before its first verdict on a copy a node may have asked for such evidence.
const proofAgeMax = 30 * time.Second

// noteTask records that the process has sent a task, whose worker gathers some evidence.
func (p *process) noteTask(t *blob.Task, evidence demand) {
	for _, m := range t.Moves {
		if slices.Contains(m.Remove, p.id) {
			p.delegated[m.Blob.ID] = append(p.delegated[m.Blob.ID], evidence)
		}
	}
}

// withDelegated adds the copies that a worker has verified for the process to those that the process has
// verified since a verdict. They count only if their nodes still had them at the verdict.
func (p *process) withDelegated(own []fs.NodeID, info *fs.BlobInfo, verdict moment) []fs.NodeID {
	all := own
	for _, d := range p.delegated[info.ID] {
		if len(own) == 0 || verdict.time.Sub(d.since.time) > proofAgeMax {
			continue
		}
		for _, n := range p.s.joined {
			if n != p.node && !slices.Contains(all, n.id) && n.isProven(info, d) && !n.listed[info.ID].Before(verdict.time) {
				all = append(all, n.id)
			}
		}
	}
	if len(all) > len(own) {
		p.s.Reached[trusted]++
	}
	return all
}
