package fs

import "time"

// ProbedPart is something that a node needs, and tries out every few seconds.
type ProbedPart string

// The parts, with what a probe does. A newer node may report further ones.
const (
	PartMetadataDisk ProbedPart = "metadata-disk" // syncs a small write
	PartLink         ProbedPart = "link"          // calls other nodes
	PartPackets      ProbedPart = "packets"       // exchanges messages of the full size with other nodes
	PartNames        ProbedPart = "names"         // looks up the host names that a start needs
	PartCertificate  ProbedPart = "certificate"   // reads its files
	PartMemory       ProbedPart = "memory"        // compares the node's need with the limit of its cgroup
)

// Probe sums up the last three tries of a part, so that one bad moment says nothing.
type Probe struct {
	Part    ProbedPart
	Error   string        `json:",omitempty"` // of the last try, if all have failed
	Took    time.Duration // the median
	Waiting time.Duration `json:",omitempty"` // for how long the present try has been running
}
