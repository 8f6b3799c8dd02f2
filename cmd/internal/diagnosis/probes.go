package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

// The limits are far above what old but sound hardware takes.
const (
	syncTimeMax   = time.Second // for a small write
	roundTripMax  = 250 * time.Millisecond
	lookupTimeMax = time.Second
	// hangsAfter is the same as for a disk with file data.
	hangsAfter = 5 * time.Second
)

const checkDisk = "check the disk and its cable (dmesg, smartctl -a), and whether other programs keep it busy (iostat -x)"

// diagnoseProbe judges what a node has found out about one of its parts.
func diagnoseProbe(node fs.NodeID, p fs.Probe, add adder) {
	took := p.Took.Round(time.Millisecond)
	const checkNames = "check each name server in its /etc/resolv.conf, or put the nodes into /etc/hosts"
	switch hasFailed := p.Error != ""; {
	case p.Part == fs.PartMetadataDisk && hasFailed:
		add("metadata-disk-failed", fmt.Sprintf("node %s cannot write to its data directory: %s", node, p.Error),
			"check that its disk is mounted and works (dmesg, smartctl -a)")
	case p.Part == fs.PartMetadataDisk && p.Waiting > hangsAfter:
		add("metadata-disk-hangs", fmt.Sprintf("the disk with the data directory of node %s has not answered for %v",
			node, p.Waiting.Round(time.Second)), checkDisk)
	case p.Part == fs.PartMetadataDisk && took > syncTimeMax:
		add("metadata-disk-slow",
			fmt.Sprintf("the disk with the data directory of node %s takes %v to sync a small write", node, took), checkDisk)
	case p.Part == fs.PartLink && took > roundTripMax:
		add("link-slow", fmt.Sprintf("node %s waits %v or more for each reply of other nodes", node, took),
			"check the speed and the load of its network link (ethtool, ip -s link), and the load of its processors")
	case p.Part == fs.PartNames && hasFailed:
		add("names-fail", fmt.Sprintf("node %s cannot look up names in time, which holds up its next start: %s", node, p.Error),
			checkNames)
	case p.Part == fs.PartNames && took > lookupTimeMax:
		add("names-slow", fmt.Sprintf("node %s takes %v to look up names", node, took), checkNames)
	case p.Part == fs.PartCertificate && hasFailed:
		add("certificate-unusable", fmt.Sprintf("node %s cannot use the files of its certificate: %s", node, p.Error),
			`put them back, or run "dfs ca renew", before its next start; the node reads them by itself`)
	case p.Part == fs.PartMemory && hasFailed:
		add("memory-short", fmt.Sprintf("node %s has too little memory: %s", node, p.Error),
			"give it more memory, or start it with a --memory that fits")
	}
}

// lacksDataDirectory reports whether the disk of a node's data directory fails or hangs.
func lacksDataDirectory(s *fs.Status) bool {
	return slices.ContainsFunc(s.Probes, func(p fs.Probe) bool {
		return p.Part == fs.PartMetadataDisk && (p.Error != "" || p.Waiting > hangsAfter)
	})
}

// took returns 0 for an older node, and until a node has tried the part twice.
func took(s *fs.Status, part fs.ProbedPart) time.Duration {
	if i := slices.IndexFunc(s.Probes, func(p fs.Probe) bool { return p.Part == part }); i >= 0 {
		return s.Probes[i].Took
	}
	return 0
}

func hasSlowLink(s *fs.Status) bool { return took(s, fs.PartLink) > roundTripMax }

func isSlow(s *fs.Status) bool { return hasSlowLink(s) || took(s, fs.PartMetadataDisk) > syncTimeMax }

// Successor returns a voter that should replace a slow leader, which delays all calls. It returns ""
// if the leader is not slow, or no other voter is known to be better. A witness would only hand back.
func (x *Examination) Successor() fs.NodeID {
	if s := x.Status; s.Leader == s.Node && isSlow(s) {
		for _, id := range votersOf(s) {
			n := x.member(id)
			if id != s.Node && x.canVote(id) && !n.Load.MetaFull && !n.Witness && isKnownAsFast(x.answer(id).Status) {
				return id
			}
		}
	}
	return ""
}

func isKnownAsFast(s *fs.Status) bool { return took(s, fs.PartMetadataDisk) > 0 && !isSlow(s) }
