package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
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
		add(kind.MetadataDiskFailed, fmt.Sprintf("node %s cannot write to its data directory: %s", node, p.Error),
			"check that its disk is mounted and works (dmesg, smartctl -a)")
	case p.Part == fs.PartMetadataDisk && p.Waiting > hangsAfter:
		add(kind.MetadataDiskHangs, fmt.Sprintf("the disk with the data directory of node %s has not answered for %v",
			node, p.Waiting.Round(time.Second)), checkDisk)
	case p.Part == fs.PartMetadataDisk && took > syncTimeMax:
		add(kind.MetadataDiskSlow,
			fmt.Sprintf("the disk with the data directory of node %s takes %v to sync a small write", node, took), checkDisk)
	case p.Part == fs.PartLink && took > roundTripMax:
		add(kind.LinkSlow, fmt.Sprintf("node %s waits %v or more for each reply of other nodes", node, took),
			"check the speed and the load of its network link (ethtool, ip -s link), and the load of its processors")
	case p.Part == fs.PartNames && hasFailed:
		add(kind.NamesFail, fmt.Sprintf("node %s cannot look up names in time, which holds up its next start: %s", node, p.Error),
			checkNames)
	case p.Part == fs.PartNames && took > lookupTimeMax:
		add(kind.NamesSlow, fmt.Sprintf("node %s takes %v to look up names", node, took), checkNames)
	case p.Part == fs.PartCertificate && hasFailed:
		add(kind.CertificateUnusable, fmt.Sprintf("node %s cannot use the files of its certificate: %s", node, p.Error),
			`put them back, or run "dfs ca renew", before its next start; the node reads them by itself`)
	case p.Part == fs.PartMemory && hasFailed:
		add(kind.MemoryShort, fmt.Sprintf("node %s has too little memory: %s", node, p.Error),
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
func took(probes []fs.Probe, part fs.ProbedPart) time.Duration {
	if i := slices.IndexFunc(probes, func(p fs.Probe) bool { return p.Part == part }); i >= 0 {
		return probes[i].Took
	}
	return 0
}

func hasSlowLink(probes []fs.Probe) bool { return took(probes, fs.PartLink) > roundTripMax }

// HasNarrowLink returns the value for fs.Load.NarrowLink.
func HasNarrowLink(probes []fs.Probe) bool {
	return slices.ContainsFunc(probes, func(p fs.Probe) bool { return p.Part == fs.PartPackets && p.Error != "" })
}

// IsSlow reports whether a node with these results would delay all calls as the leader.
func IsSlow(probes []fs.Probe) bool {
	return hasSlowLink(probes) || took(probes, fs.PartMetadataDisk) > syncTimeMax
}
