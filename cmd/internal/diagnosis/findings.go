// Package diagnosis finds the problems of a cluster, and says what to do about each. "dfs doctor" and the
// nodes' web console show the same findings.
package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// Examination holds everything that is known about a cluster.
type Examination struct {
	Unreachable error        // why no node replied; then Status is nil
	Status      *fs.Status   // of the node that knows most about the cluster, see BestStatus
	Nodes       []NodeAnswer // one for each member
	Policies    []fs.Quota   // the directories that have a storage policy
	FullQuotas  []fs.Quota   // see FullQuotas
	Down        []fs.Removal // of the members that do not work; only "dfs doctor" asks for them
	Uncounted   []fs.NodeID  // members that Down lacks, because time ran out
	Insecure    bool         // whether plaintext beyond loopback is allowed (--insecure)
}

// CertificateProblem begins the value of "certificate" in a mount's status file, if there is a problem.
const CertificateProblem = "PROBLEM: "

type Finding struct {
	Name   string // identifies the kind of problem for programs
	Cause  string // one line
	Remedy string // one line: what the operator should do
}

func (f *Finding) String() string {
	return fmt.Sprintf("! %s\n  → %s\n", printable.Line(strings.ReplaceAll(f.Cause, "\n", " ")), printable.Line(f.Remedy))
}

// Findings returns all problems, the worst first. The list is empty, and not nil, if there are none.
func (x *Examination) Findings() []Finding {
	list := []Finding{} // not nil: it must be [] in JSON
	add := func(name, cause, remedy string) { list = append(list, Finding{name, cause, remedy}) }
	switch {
	case errors.Is(x.Unreachable, fs.ErrPermission):
		add("refused", fmt.Sprintf("this command cannot use the cluster: %v", x.Unreachable),
			"do as this says, or use another certificate with --tls-dir")
	case x.Unreachable != nil:
		add("unreachable", fmt.Sprintf("the cluster cannot be reached: %v", x.Unreachable),
			"start dfsnode, or name running nodes with --addr")
	case x.Status.Cluster == "":
		add("no-cluster", fmt.Sprintf("node %s belongs to no cluster yet", x.Status.Node),
			"start the other nodes, or check --join and --bootstrap-expect (dfsnode --help)")
	default:
		list = append(list, Alarms(x.withAllIncidents())...)
		for i := range x.Down {
			if d := &x.Down[i]; d.Last > 0 && !d.Alive {
				add("data-unavailable", fmt.Sprintf("FILES CANNOT BE READ: %d blobs have a replica on node %s, "+
					"which does not work, and on no node that works", d.Last, d.Node),
					fmt.Sprintf("start node %s with the data that it had; \"dfs fsck\" names the files", d.Node))
			}
		}
		for _, id := range x.Uncounted {
			add("data-uncounted",
				fmt.Sprintf("there was too little time to check whether all files can be read without node %s", id),
				`run "dfs doctor --timeout 30m"`)
		}
		list = append(list, QuotaAlarms(x.FullQuotas)...)
		for i := range x.Policies {
			if dir := x.Policies[i].Path; dir != "" {
				list = append(list, UnmetPolicies(x.Status, x.Policies, dir)...)
			}
		}
	}
	diagnoseNodes(x, add)
	return list
}

func diagnoseNodes(x *Examination, add func(name, cause, remedy string)) {
	dead := map[fs.NodeID]bool{} // reported already
	if x.Status != nil {
		for i := range x.Status.Nodes {
			dead[x.Status.Nodes[i].ID] = x.Status.Nodes[i].State.IsGone()
		}
	}
	for i := range x.Nodes {
		n := &x.Nodes[i]
		switch {
		case n.Err != nil && !dead[n.ID]:
			cause := fmt.Sprintf("node %s at %s does not answer", n.ID, n.Addr)
			if !errors.Is(n.Err, context.DeadlineExceeded) { // its text says no more
				cause = fmt.Sprintf("%s: %v", cause, n.Err)
			}
			add("node-silent", cause, "check its process, its log, and the network between it and this machine")
		case n.Err == nil:
			diagnoseNode(x.Status, n, add)
		}
		if x.Insecure && !loopback(n.Addr) {
			add("no-tls", fmt.Sprintf("traffic with node %s at %s is neither encrypted nor authenticated", n.ID, n.Addr),
				"use TLS, or a network that only the cluster can reach")
		}
	}
	if a, b := skew(x.Nodes); a != nil {
		add("clock-skew", fmt.Sprintf("the clocks of nodes %s and %s differ by %s",
			a.ID, b.ID, (b.Offset-a.Offset).Round(time.Millisecond)),
			"synchronize the clocks of all machines with NTP (chrony or systemd-timesyncd): "+
				"otherwise file times differ between mounts and nodes")
	}
}

func diagnoseNode(s *fs.Status, n *NodeAnswer, add func(name, cause, remedy string)) {
	if s.Quorum && !n.Status.Quorum && n.Status.Cluster != "" {
		add("node-cut-off", fmt.Sprintf("node %s sees no quorum, though node %s does: it is cut off from the leader, "+
			"and its answers may be out of date", n.ID, s.Node),
			"check the network between it and the other nodes; mounts that can reach only this node fail")
	}
	for i := range n.Status.Disks {
		diagnoseDisk(n.ID, &n.Status.Disks[i], add)
	}
	u := &n.Status.Upkeep
	if u.ScrubOverdue {
		add("scrub-overdue", fmt.Sprintf("the disks of node %s are overdue for their check: it began on %s, and %.0f%% are done",
			n.ID, u.ScrubBegan.Std().Local().Format(time.DateOnly), 100*u.ScrubDone),
			"keep the node running; if it has been, look for a slow disk and for errors in its log, or raise --scrub-interval")
	}
	if u.Lost > 0 {
		add("replica-lost",
			fmt.Sprintf("node %s has %s that it could not repair", n.ID,
				printable.Plural(u.Lost, "missing or damaged replica")),
			`start the nodes that are down; "dfs fsck" names the files that cannot be read: restore or delete them`)
	}
	if u.Missing > u.Lost {
		add("replicas-missing", fmt.Sprintf("node %s lacks %s that it should have: until it has them, "+
			"files have fewer copies than the status shows", n.ID, printable.Plural(u.Missing-u.Lost, "replica")),
			"nothing if this passes: the node copies them from other nodes; do not stop or remove these meanwhile")
	}
	if u.Healed > 0 {
		add("replica-damaged", fmt.Sprintf("node %s has repaired %s since its start that were missing or damaged",
			n.ID, printable.Plural(u.Healed, "replica")),
			"nothing, if its data directory was replaced or a disk has failed; otherwise check its disk (smartctl -a, "+
				"dmesg) and memory: a healthy machine damages no data")
	}
}

func diagnoseDisk(node fs.NodeID, d *fs.DiskStatus, add func(name, cause, remedy string)) {
	switch {
	case d.State == fs.DiskFailed:
		add("disk-failed", fmt.Sprintf("DISK FAILED on node %s: it continues without %s: %s", node, d.Path, d.Error),
			fmt.Sprintf("mount the disk, or replace it; then run: dfs node disk open %s %s (with --new for an empty "+
				"disk). If there will be no disk, start the node without this --store", node, d.Path))
	case d.State == fs.DiskHangs:
		add("disk-hangs", fmt.Sprintf("disk %s of node %s does not answer", d.Path, node),
			"check the disk and its cable (dmesg, smartctl -a); after a minute the node continues without it")
	case d.Failures > 0:
		add("disk-unreliable", fmt.Sprintf("disk %s of node %s has failed and works again", d.Path, node),
			fmt.Sprintf("check the disk (dmesg, smartctl -a) and the node's log; to replace the disk, run: "+
				"dfs node disk drain %s %s", node, d.Path))
	}
}

// skew returns the two nodes whose clocks differ most, the one that is behind first. It returns nil
// if the difference is at most clockSkewMax. It ignores replies that took too long to compare
// clocks.
func skew(nodes []NodeAnswer) (first, last *NodeAnswer) {
	for i := range nodes {
		n := &nodes[i]
		if n.Err != nil || n.Took > replyTimeMax {
			continue
		}
		if first == nil || n.Offset < first.Offset {
			first = n
		}
		if last == nil || n.Offset > last.Offset {
			last = n
		}
	}
	if first == nil || last.Offset-first.Offset <= clockSkewMax {
		return nil, nil
	}
	return first, last
}

func loopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
