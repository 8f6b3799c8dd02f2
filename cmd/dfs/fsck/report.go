package fsck

import "dfs/fs"

// Report is the result of a check. Its JSON form is public.
type Report struct {
	Blobs    uint64 // that files or snapshots need
	Nodes    []NodeReport
	Metadata *fs.MetadataReport

	// TooFewCopies counts blobs that have had fewer copies than they should have for a while.
	TooFewCopies uint64
	// OnlyOnSilentNodes counts blobs that no node has, apart from nodes that do not respond or were
	// removed. Lost counts blobs of which no node has an intact copy. Metadata.Files and
	// Metadata.SnapshotFiles name files that need one of either.
	OnlyOnSilentNodes uint64
	Lost              uint64

	// GivenUp counts missing and damaged copies that the cluster was asked to replace.
	GivenUp uint64
}

// NodeReport says how the blobs of a node differ from what the metadata says.
type NodeReport struct {
	ID      fs.NodeID
	Error   string // why its blobs could not be checked; empty if they were
	Copies  uint64 // that the node has and should have
	Missing uint64
	Damaged uint64 // with another length or checksum than the metadata says, or with damaged bytes
	// Uncertain counts copies that the node lacked while it kept dropping others. They may only have moved.
	Uncertain uint64
	// Unlisted counts copies that are not needed on the node any more. That is no problem: the node
	// deletes them within some minutes.
	Unlisted uint64
}

// Clean reports whether there are no problems.
func (r *Report) Clean() bool {
	for i := range r.Nodes {
		if n := &r.Nodes[i]; n.Error != "" || n.Missing+n.Damaged+n.Uncertain > 0 {
			return false
		}
	}
	return r.TooFewCopies+r.OnlyOnSilentNodes+r.Lost == 0 && len(r.Metadata.Faults) == 0
}
