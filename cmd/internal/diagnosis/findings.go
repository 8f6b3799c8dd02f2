// Package diagnosis finds the problems of a cluster, and says what to do about each. Examination.Judge is the
// one judgement of health: "dfs status", "dfs doctor", the web console, /readyz, the metrics and the history
// show its result. Examination.Objections says from the same evidence what may stop. Package survey
// collects the evidence.
package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// NodeAnswer is a node's reply to a status request.
type NodeAnswer struct {
	ID     fs.NodeID
	Addr   string
	Err    error
	Status *fs.Status
	Offset time.Duration // its clock minus this machine's
	Took   time.Duration // time until the reply arrived
}

// Examination holds everything that is known about a cluster.
type Examination struct {
	Unreachable error        // why no node replied; then Status is nil
	Status      *fs.Status   // of the node that knows most about the cluster, see survey.BestStatus
	Nodes       []NodeAnswer // one for each member
	Policies    []fs.Quota   // the directories that have a storage policy
	FullQuotas  []fs.Quota   // with more than 90 % of their bytes or inodes used, the fullest first
	Down        []fs.Removal // of the members that do not work; only "dfs doctor" asks for them
	Uncounted   []fs.NodeID  // members that Down lacks, because time ran out
	Insecure    bool         // whether plaintext beyond loopback is allowed (--insecure)

	quotasErr error // of ReadQuotas
}

// CertificateProblem begins the value of "certificate" in a mount's status file, if there is a problem.
const CertificateProblem = "PROBLEM: "

// all returns the findings in the order in which they explain each other.
func (x *Examination) all() []Finding {
	r := &report{list: []Finding{}} // not nil: it must be [] in JSON
	about := func(subject string) adder {
		return func(k *kind.Kind, cause, remedy string) *Finding { return r.add(NewFinding(k, subject, cause, remedy)) }
	}
	add := about("")
	switch {
	case errors.Is(x.Unreachable, fs.ErrPermission), errors.Is(x.Unreachable, fs.ErrNotExist): // or lacks a certificate
		add(kind.Refused, fmt.Sprintf("this command cannot use the cluster: %v", x.Unreachable),
			"do as this says, or use another certificate with --tls-dir")
	case x.Unreachable != nil:
		add(kind.Unreachable, fmt.Sprintf("the cluster cannot be reached: %v", x.Unreachable),
			"start dfsnode, or name running nodes with --addr")
	case x.Status.Cluster == "":
		add(kind.NoCluster, fmt.Sprintf("node %s belongs to no cluster yet", x.Status.Node),
			"start the other nodes, or check --join and --bootstrap-expect (dfsnode --help)")
	default:
		r.list = append(r.list, alarms(x.mergedStatus(), x.rootReplicas())...)
		x.diagnoseReplicas(about("replicas"))
		x.diagnoseServers(add)
		x.diagnoseData(about)
		x.diagnoseCode(add)
		r.list = append(r.list, lossFindings(x.Status)...)
		if x.quotasErr != nil {
			add(kind.QuotasUnknown, fmt.Sprintf("the quotas and policies could not be read: %v", x.quotasErr),
				"try again, with a longer --timeout")
		}
		r.list = slices.Concat(r.list, QuotaAlarms(x.FullQuotas), x.policyFindings())
	}
	diagnoseNodes(x, about)
	diagnoseCertificates(x.Nodes, about)
	if x.Unreachable == nil {
		x.diagnoseMounts(r)
	}
	blameTrash(r)
	return slices.DeleteFunc(r.list, func(f Finding) bool { // gossip cannot tell a disk that opens from a lost one
		n := x.answer(fs.NodeID(f.Subject))
		return f.Is(kind.NoDisk) && n != nil && n.Err == nil && len(n.Status.Disks) > 0 && !hasDisk(n.Status, fs.DiskFailed) &&
			!hasDisk(n.Status, fs.DiskHangs)
	})
}

// An adder adds a finding about one subject.
type adder func(k *kind.Kind, cause, remedy string) *Finding

// blameTrash changes the remedy for blobs that lack replicas if no node and no present policy explains that.
func blameTrash(r *report) {
	if r.has(kind.NoQuorum, kind.NodeDown, kind.NodeSilent, kind.PolicyReplicas, kind.DiskFull, kind.NoDisk,
		kind.RepairPaused, kind.NodeDrained) {
		return
	}
	for i := range r.list {
		if r.list[i].Is(kind.UnderReplicated) {
			r.list[i].Remedy = "nothing while the number falls. Otherwise add nodes; or the blobs are in the trash " +
				`or a snapshot, which keep the replicas of a removed policy until they expire or are removed`
		}
	}
}

func diagnoseNodes(x *Examination, about func(subject string) adder) {
	for i := range x.Nodes {
		n := &x.Nodes[i]
		add, member := about(string(n.ID)), x.member(n.ID)
		switch {
		case n.Err == nil:
			if member != nil && member.State == fs.NodeUnknown {
				add(kind.NodeUnheard, fmt.Sprintf("node %s answers, but node %s has no gossip from it", n.ID, x.Status.Node),
					"nothing after a start; otherwise check that its gossip port is open for TCP and UDP")
			}
			diagnoseNode(x.Status, n, about)
		case member != nil && (!member.State.Works() || member.Load.NarrowLink): // reported already
		default:
			cause := fmt.Sprintf("node %s at %s does not answer", n.ID, n.Addr)
			if !errors.Is(n.Err, context.DeadlineExceeded) { // its text says no more
				cause = fmt.Sprintf("%s: %v", cause, n.Err)
			}
			add(kind.NodeSilent, cause, "check its process, its log, and the network between it and this machine")
		}
		if x.Insecure && !IsLoopback(n.Addr) {
			add(kind.NoTLS, fmt.Sprintf("traffic with node %s at %s is neither encrypted nor authenticated", n.ID, n.Addr),
				`use TLS; if only the cluster can reach this network, run "dfs accept no-tls"`)
		}
	}
	if a, b := skew(x.Nodes); a != nil {
		about("")(kind.ClockSkew, fmt.Sprintf("the clocks of nodes %s and %s differ by %s",
			a.ID, b.ID, (b.Offset-a.Offset).Round(time.Millisecond)),
			"synchronize the clocks of all machines with NTP (chrony or systemd-timesyncd): "+
				"otherwise file times differ between mounts and nodes")
	}
}

// certificateLeftMin is less than a certificate has left when its renewal begins, unless it was issued for
// a few days only.
const certificateLeftMin = 7 * 24 * time.Hour

func diagnoseNode(s *fs.Status, n *NodeAnswer, about func(subject string) adder) {
	add := about(string(n.ID))
	if s.Quorum && !n.Status.Quorum && n.Status.Cluster != "" && !HasNarrowLink(n.Status.Probes) {
		add(kind.NodeCutOff, fmt.Sprintf("node %s sees no quorum, though node %s does: it is cut off from the leader, "+
			"and its answers may be out of date", n.ID, s.Node),
			"check the network between it and the other nodes; mounts that can reach only this node fail")
	}
	for i := range n.Status.Disks {
		d := &n.Status.Disks[i]
		diagnoseDisk(n.ID, d, n.Status.Time, about(string(n.ID)+":"+d.Path))
	}
	for _, p := range n.Status.Probes {
		if p.Part != fs.PartLink || !HasNarrowLink(n.Status.Probes) { // lost packets hold up small calls, too
			diagnoseProbe(n.ID, p, add)
		}
	}
	if end := n.Status.CertificateEnd; end != 0 && time.Duration(end-n.Status.Time) < certificateLeftMin {
		add(kind.CertificateEnds,
			fmt.Sprintf("THE CERTIFICATE OF NODE %s ENDS at %s", n.ID, end.Std().Local().Format(timeLayout)),
			`the node's log says why it is not renewed; or run "dfs ca renew"`)
	}
	if why := n.Status.AuditError; why != "" {
		add(kind.AuditStopped, fmt.Sprintf("THE AUDIT LOG OF NODE %s HAS STOPPED: %s", n.ID, why),
			"free space on its disk, or mend the path of --audit-log; the lines wait in memory until there are too many")
	}
	u := &n.Status.Upkeep
	if u.Whole == 0 && u.Missing == 0 && n.Status.Cluster != "" && s.Quorum && !hasDisk(n.Status, fs.DiskOpening) {
		add(kind.CopiesUnknown,
			fmt.Sprintf("node %s has not yet checked that it has its copies, since its start or the failure of a disk", n.ID),
			"wait, and stop no other node meanwhile; if it takes long, see the node's log")
	}
	if u.ScrubOverdue {
		add(kind.ScrubOverdue, fmt.Sprintf(
			"the disks of node %s are overdue for their check: it began on %s, and %.0f%% are done",
			n.ID, u.ScrubBegan.Std().Local().Format(time.DateOnly), 100*u.ScrubDone),
			"keep the node running; if it has been, look for a slow disk and for errors in its log, or raise --scrub-interval")
	}
	if u.Lost > 0 {
		remedy := `start the nodes that are down; "dfs fsck" names the files that cannot be read: restore or delete them`
		if hasDisk(n.Status, fs.DiskFailed) {
			remedy = `mount its failed disk, for which the node waits; "dfs fsck" says whether files are at risk`
		}
		add(kind.ReplicaLost,
			fmt.Sprintf("node %s has %s that it could not repair", n.ID,
				printable.Plural(u.Lost, "missing or damaged replica")),
			remedy).sized(u.Lost)
	}
	if u.Missing > u.Lost {
		add(kind.ReplicasMissing, fmt.Sprintf("node %s lacks %s that it should have: until it has them, "+
			"files have fewer copies than the status shows", n.ID, printable.Plural(u.Missing-u.Lost, "replica")),
			"nothing if this passes: the node copies them from other nodes, or waits for its failed disk; "+
				"do not stop or remove other nodes meanwhile").sized(u.Missing - u.Lost)
	}
	if hasHealedLately(u, n.Status.Time) {
		add(kind.ReplicaDamaged, fmt.Sprintf("node %s has repaired %s since its start that were missing or damaged",
			n.ID, printable.Plural(u.Healed, "replica")),
			"nothing, if its data directory was replaced or a disk has failed; otherwise check its disk (smartctl -a, "+
				"dmesg) and memory: a healthy machine damages no data").sized(u.Healed)
	}
}

func diagnoseDisk(node fs.NodeID, d *fs.DiskStatus, now fs.Time, add adder) {
	switch {
	case d.State == fs.DiskOpening:
		add(kind.DiskOpening, fmt.Sprintf("disk %s of node %s is being opened, so its copies cannot be read yet", d.Path, node),
			"wait, and stop no other node meanwhile: a full disk takes minutes")
	case d.State == fs.DiskFailed:
		add(kind.DiskFailed, fmt.Sprintf("DISK FAILED on node %s: it continues without %s: %s", node, d.Path, d.Error),
			"mount the disk, and the node uses it again. After you have replaced it, run "+theCommand+
				". If there will be no disk, start the node without this --store").
			curedBy("node", "disk", "open", string(node), d.Path, "--new")
	case d.State == fs.DiskHangs:
		add(kind.DiskHangs, fmt.Sprintf("disk %s of node %s does not answer", d.Path, node),
			"check the disk and its cable (dmesg, smartctl -a); after a minute the node continues without it, "+
				"until it answers again")
	case d.SyncTime > syncTimeMax:
		add(kind.DiskSlow, fmt.Sprintf("disk %s of node %s takes %v to sync a small write", d.Path, node,
			d.SyncTime.Round(time.Millisecond)), checkDisk)
	case isUnreliable(d, now):
		add(kind.DiskUnreliable, fmt.Sprintf("disk %s of node %s has failed and works again", d.Path, node),
			`check the disk (dmesg, smartctl -a) and the node's log; to replace the disk, see "dfs node disk drain --help"`).
			sized(uint64(d.Failures))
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

// IsLoopback reports whether only its own machine can reach an address, HOST:PORT.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
