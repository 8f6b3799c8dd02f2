// Package nodemetrics defines a node's Prometheus metrics. RPCs, HTTP requests and writes to Raft's log are recorded
// as they happen. All other metrics are read from the node's [State] at each scrape.
package nodemetrics

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"dfs/blob/replica"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/metrics"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// Metrics holds the metrics that are recorded as events happen.
type Metrics struct {
	RPC          *RPC
	REST         *REST
	Commit, Sync prometheus.Histogram
}

// New returns the metrics of one node. Failed RPCs are logged to log.
func New(log *slog.Logger) *Metrics {
	return &Metrics{
		RPC: newRPC(log), REST: newREST(),
		Commit: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "dfs_raft_commit_seconds", Buckets: metrics.Seconds(),
			Help: "Time from the proposal of a log entry at this node until it was committed and applied."}),
		Sync: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "dfs_raft_fsync_seconds", Buckets: metrics.Seconds(),
			Help: "Time of a write of entries to the Raft log, its sync included."}),
	}
}

// Registry returns a registry with all metrics of the node. Each scrape calls read, which returns nil while the node
// is starting or its state cannot be read. The scrape then omits these metrics, because zeros would be wrong.
func (m *Metrics) Registry(version string, read func() *State) *prometheus.Registry {
	r := metrics.NewRegistry(version)
	r.MustRegister(m.Commit, m.Sync, stateCollector(read))
	r.MustRegister(m.RPC.seconds, m.RPC.errors, m.RPC.bytes, m.REST.seconds, m.REST.errors, m.REST.bytes)
	return r
}

// State is what one scrape reads. All values are from about the same time.
type State struct {
	Status        *fs.Status
	Raft          *fs.RaftStatus
	Load          fs.Load
	Keeper        replica.Counts
	IsLeader      bool
	LeaderChanges uint64
	MetadataBytes int64
	AliveNodes    int // according to gossip
	FullQuotas    int // at the leader: how many quotas are more than 90 % full
	Findings      []diagnosis.Finding
	HasJudged     bool // otherwise Findings is unknown
}

// An emitter gets the name, the value and the description of a metric.
type emitter func(name string, value float64, help string)

func metadataValues(s *State, gauge emitter) {
	gauge("dfs_sessions", float64(len(s.Status.Sessions)), "Mounts with a live session.")
	gauge("dfs_sessions_away", float64(countAway(s.Status.Sessions)),
		"Mounts that are silent and keep their session until somebody needs what they hold. Only the leader knows.")
	gauge("dfs_inodes", float64(s.Status.Inodes), "Inodes in the metadata.")
	gauge("dfs_quotas_nearly_full", float64(s.FullQuotas),
		"At the leader: quotas of which more than 90 % of the bytes or inodes are used.")
	gauge("dfs_replicas_wanted", float64(s.Status.Replicas), "Copies that every blob should have.")
	gauge("dfs_min_replicas", float64(s.Status.MinReplicas), "Copies that a blob must currently have before fsync returns.")
	gauge("dfs_min_replicas_wanted", float64(s.Status.MinReplicasWanted),
		"Copies that a blob must have before fsync returns once enough nodes store blobs.")
	gauge("dfs_blobs", float64(s.Status.Blobs.Count), "Blobs in the metadata.")
	gauge("dfs_blob_bytes", float64(s.Status.Blobs.Bytes), "Total length of all blobs, each counted once.")
	gauge("dfs_blob_live_bytes", float64(s.Status.Blobs.LiveBytes), "Bytes in blobs that files use.")
	gauge("dfs_blob_coded_bytes", float64(s.Status.Blobs.CodedBytes),
		"Bytes of file data that are erasure-coded, without the parity.")
	gauge("dfs_blobs_under_replicated", float64(s.Status.Blobs.UnderReplicated), "Blobs with fewer replicas than wanted.")
	gauge("dfs_blobs_garbage", float64(s.Status.Blobs.Garbage), "Blobs that no file uses and that will be deleted.")
}

func nodeValues(s *State, gauge, counter emitter) {
	voters, alive := s.Status.Electorate()
	gauge("dfs_health_judged", flag(s.HasJudged),
		"1 while this node reports the findings of the cluster: as the leader, or because it sees no quorum.")
	certificateValues(s.Status, gauge)
	gauge("dfs_raft_term", float64(s.Raft.Term), "Raft term.")
	gauge("dfs_raft_is_leader", flag(s.IsLeader), "1 while this node leads.")
	gauge("dfs_raft_quorum", flag(s.Raft.Quorum), "1 while this node knows that there is a leader with a majority.")
	gauge("dfs_raft_commit_index", float64(s.Raft.Commit),
		"Raft index up to which this node knows the log to be committed.")
	gauge("dfs_raft_applied_index", float64(s.Raft.Applied), "Raft index that the local state has applied.")
	gauge("dfs_raft_applied_lag_entries", float64(s.Raft.Commit-min(s.Raft.Applied, s.Raft.Commit)),
		"Log entries committed and not applied here yet.")
	gauge("dfs_raft_leader_contact_seconds", max(-1, float64(s.Raft.ContactMillis)/1000),
		"Time since this node heard from the leader; 0 at the leader, -1 for never.")
	gauge("dfs_metadata_differing_nodes", float64(len(s.Status.Differing)),
		"Nodes whose metadata differs while no majority agrees on one version; known at the leader.")
	counter("dfs_raft_leader_changes_total", float64(s.LeaderChanges),
		"How often the leader has changed, as seen by this node.")
	gauge("dfs_gossip_alive_nodes", float64(s.AliveNodes), "Nodes that are alive according to gossip, including this one.")
	gauge("dfs_members", float64(len(s.Raft.Servers)), "Nodes in Raft's configuration.")
	gauge("dfs_witness", flag(isWitness(s.Status)),
		"1 if this node is a witness, which stores blobs only while a server is away.")
	gauge("dfs_raft_voters", float64(voters), "Nodes that vote in Raft.")
	gauge("dfs_raft_voters_alive", float64(alive), "Voters that are alive according to gossip.")
	if !s.Status.CatchingUp() {
		metadataValues(s, gauge)
	}
	counter("dfs_blobs_collected_total", float64(s.Keeper.Collected),
		"Garbage blobs that this node has deleted from the metadata as the leader.")
	counter("dfs_replicas_repaired_total", float64(s.Keeper.Repaired),
		"Replacements for lost replicas that this node has ordered as the leader.")
	counter("dfs_blobs_coded_total", float64(s.Keeper.Coded), "Blobs that this node has erasure-coded as the leader.")
	counter("dfs_blobs_computed_total", float64(s.Keeper.Computed),
		"Reads that this node has answered from other blobs of a stripe, because a replica was missing or damaged.")
	counter("dfs_replicas_healed_total", float64(s.Keeper.Healed),
		"This node's replicas that were missing or damaged and have been repaired.")
	counter("dfs_replicas_corrupt_total", float64(s.Keeper.Lost),
		"Failed attempts to repair missing or damaged replicas of this node.")
	gauge("dfs_replicas_damaged", float64(s.Keeper.Damaged),
		"This node's replicas that are missing or damaged now, and could not be repaired.")
	gauge("dfs_replicas_unknown", float64(s.Keeper.Unknown),
		"This node's live replicas that the metadata did not list at the last inspection.")
	gauge("dfs_relocation_running", flag(s.Status.Relocation.Running),
		"At the leader: 1 while the nodes copy, move or remove replicas.")
	gauge("dfs_relocation_done", s.Status.Relocation.Done, "At the leader: share of the work on replicas that is done, 0 to 1.")
	gauge("dfs_blobs_without_place", float64(s.Status.Relocation.Stuck),
		"At the leader: blobs with too few replicas, for which no node can take another one.")
	backupValues(s.Status, gauge)
	repairValues(s.Status, gauge)
	mirrorValues(s.Status, gauge)
	gauge("dfs_scrub_overdue", flag(s.Keeper.ScrubOverdue), "1 while the check of all bytes takes longer than its interval.")
	gauge("dfs_scrub_done", s.Keeper.ScrubDone,
		"Share of this node's blobs that the last check of all bytes has reached, 0 to 1.")
	gauge("dfs_scrub_began_timestamp_seconds", float64(s.Keeper.ScrubBegan.Unix()), "When the last scrub of this node began.")
	gauge("dfs_blob_requests_in_flight", float64(s.Load.InFlight), "Blob requests being served.")
	gauge("dfs_disk_free_bytes", float64(s.Load.DiskFreeBytes), "Disk space that blobs may still use.")
	gauge("dfs_disk_total_bytes", float64(s.Load.DiskTotalBytes), "Size of the disks with the blobs.")
	gauge("dfs_metadata_bytes", float64(s.MetadataBytes),
		"Size of all records of the metadata; 0 on a node that does not hold it. Their files take several times as much.")
	gauge("dfs_metadata_full", flag(s.Load.MetaFull),
		"1 while the disk has no space for more metadata. Writes need that space on a majority of the voters.")
	gauge("dfs_disk_read_only", flag(s.Load.ReadOnly || space.HasOnlyHeadroom(&s.Load)),
		"1 while this node accepts no new blobs, or has room only for small writes.")
}

func isWitness(s *fs.Status) bool {
	return slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == s.Node && n.Witness })
}

func certificateValues(s *fs.Status, gauge emitter) {
	gauge("dfs_certificate_end_timestamp_seconds", float64(s.CertificateEnd.Std().Unix()),
		"When the certificate of this node ends; 0 without TLS.")
	gauge("dfs_authority_end_timestamp_seconds", float64(s.AuthorityEnd.Std().Unix()),
		"When the certificate authority ends, by this node's ca.crt; 0 without TLS.")
	first := fs.Time(0)
	if len(s.EndingCertificates) > 0 {
		first = s.EndingCertificates[0].End
	}
	gauge("dfs_client_certificate_end_timestamp_seconds", float64(first.Std().Unix()),
		"When the first certificate ends that a mount or a command fails to renew; 0 if this node sees none.")
}

func repairValues(s *fs.Status, gauge emitter) {
	r := &s.Relocation
	gauge("dfs_at_risk_no_copy_bytes", float64(r.AtRiskBytes[0]), "At the leader: file data without a copy on a working node.")
	gauge("dfs_at_risk_one_copy_bytes", float64(r.AtRiskBytes[1]),
		"At the leader: file data that lacks copies, and has one left.")
	gauge("dfs_at_risk_two_copies_bytes", float64(r.AtRiskBytes[2]),
		"At the leader: file data that lacks copies, and has two left.")
	gauge("dfs_at_risk_more_copies_bytes", float64(r.AtRiskBytes[3]),
		"At the leader: file data that lacks copies, and has three or more left.")
	gauge("dfs_repair_left_bytes", float64(r.LeftBytes), "At the leader: what the nodes still have to copy.")
	gauge("dfs_repair_bytes_per_second", float64(r.BytesPerSecond),
		"At the leader: how fast the nodes copy replicas, over half a minute.")
	gauge("dfs_repair_left_seconds", r.TimeLeft().Seconds(),
		"At the leader: estimated time until the replicas are copied; 0 if unknown.")
	gauge("dfs_repair_waiting", flag(r.Obstacles != ""), "At the leader: 1 while some of the work waits; dfs repair says why.")
	gauge("dfs_repair_paused", flag(s.Repair.IsPaused(s.Time)), "1 while an operator has paused the repair.")
}

func mirrorValues(s *fs.Status, gauge emitter) {
	gauge("dfs_mirror_lag_seconds", s.Mirror.Lag(s.Time).Seconds(), "If the cluster is a mirror: how far it is behind; else 0.")
	gauge("dfs_mirror_lag_limit_seconds", s.Mirror.LagMax().Seconds(), "Twice the mirror's interval, and five minutes.")
	stopped, damaged := 0.0, 0
	if s.Mirror.Role == fs.MirrorStopped {
		stopped = 1
	}
	if s.Mirror.Active() {
		damaged = len(s.Mirror.DamagedFiles())
	}
	gauge("dfs_mirror_stopped", stopped, "1 if the mirror has stopped because its source may have gone back in time.")
	gauge("dfs_mirror_damaged_files", float64(damaged), "Files whose data the mirror could not read from its source.")
}

func backupValues(s *fs.Status, gauge emitter) {
	last, scheduled, overdue := fs.Time(0), 0.0, 0.0
	for _, b := range s.Backups {
		if b.Complete {
			last = max(last, b.Time)
		}
		scheduled += flag(b.Every > 0)
		overdue += flag(b.IsOverdue(s.Time))
	}
	gauge("dfs_backup_last_success_timestamp_seconds", float64(last.Std().Unix()),
		"When the last complete backup to any place ended; 0 if none is known.")
	gauge("dfs_backups_scheduled", scheduled, "Places with a known period of backups.")
	gauge("dfs_backups_overdue", overdue, "Places without a complete backup for 1.5 periods and ten minutes.")
}

func diskValues(d *fs.DiskStatus, gauge emitter) {
	gauge("dfs_store_works", flag(d.State == fs.DiskWorks),
		"1 while the node uses this disk for file data, 0 if the disk has failed, hangs or is being opened.")
	gauge("dfs_store_failures", float64(d.Failures), "How often the disk has failed since the node was started.")
	gauge("dfs_store_blobs", float64(d.Blobs), "Blobs on the disk.")
	gauge("dfs_store_free_bytes", float64(d.FreeBytes), "Space on the disk that blobs may still use.")
	gauge("dfs_store_total_bytes", float64(d.TotalBytes), "Size of the disk.")
}

func classValues(c fs.ClassSpace, gauge emitter) {
	gauge("dfs_class_free_bytes", float64(c.FreeBytes), "Space that blobs may still use on this node's disks of the class.")
	gauge("dfs_class_total_bytes", float64(c.TotalBytes), "Size of this node's disks of the class.")
}

// stateCollector is a prometheus.Collector that reads a node's state at each scrape.
type stateCollector func() *State

// Describe implements prometheus.Collector. An empty state with one disk, class, finding and follower has
// all metrics.
func (stateCollector) Describe(ch chan<- *prometheus.Desc) {
	s := &State{Status: &fs.Status{Disks: make([]fs.DiskStatus, 1)}, Raft: &fs.RaftStatus{},
		Findings: make([]diagnosis.Finding, 1), Load: fs.Load{Classes: fs.NodeClasses{{Class: fs.ClassOther}}}}
	collect(s, map[fs.NodeID]uint64{"": 0}, func(m prometheus.Metric) { ch <- m.Desc() })
}

func (read stateCollector) Collect(ch chan<- prometheus.Metric) {
	if s := read(); s != nil {
		collect(s, followerLags(s.Raft), func(m prometheus.Metric) { ch <- m })
	}
}

func collect(s *State, lags map[fs.NodeID]uint64, send func(prometheus.Metric)) {
	emit := func(kind prometheus.ValueType, labelNames []string, labels ...string) emitter {
		return func(name string, value float64, help string) {
			send(prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, labelNames, nil), kind, value, labels...))
		}
	}
	nodeValues(s, emit(prometheus.GaugeValue, nil), emit(prometheus.CounterValue, nil))
	for i := range s.Status.Disks {
		d := &s.Status.Disks[i]
		diskValues(d, emit(prometheus.GaugeValue, []string{"disk"}, d.Path))
	}
	for _, c := range s.Load.Classes.List() {
		classValues(c, emit(prometheus.GaugeValue, []string{"class"}, c.Class))
	}
	for labels, severity := range severities(s.Findings) {
		emit(prometheus.GaugeValue, []string{"finding", "subject", "severity"}, labels[0], labels[1], severity)("dfs_finding", 1,
			"1 for each finding of dfs doctor about the cluster. The severity is critical, unknown, warning or accepted. "+
				"A subject that names a directory is left out.")
	}
	for node, lag := range lags {
		emit(prometheus.GaugeValue, []string{"node"}, string(node))("dfs_raft_follower_lag_entries", float64(lag),
			"At the leader: log entries that a node has not received yet. Only nodes that answer the leader are listed.")
	}
}

// severities returns one severity for each name and subject, because a second series with the same
// labels would fail the scrape. Every user of the machine can read metrics, so findings about
// directories share an empty subject. The first one that is not accepted counts, which is the worst.
func severities(findings []diagnosis.Finding) map[[2]string]string {
	const accepted = "accepted"
	all := map[[2]string]string{}
	for _, f := range findings {
		labels, severity := [2]string{f.Name, strings.ToValidUTF8(f.PublicSubject(), "?")}, string(f.Severity)
		if f.Accepted {
			severity = accepted
		}
		if all[labels] == "" || all[labels] == accepted {
			all[labels] = severity
		}
	}
	return all
}

// replyAgeMaxMillis is the age up to which a node's last reply tells the leader how long the node's
// log is.
const replyAgeMaxMillis = 5000

// followerLags returns how many log entries each other node has not received yet. Only the leader
// knows; other nodes return nothing.
func followerLags(s *fs.RaftStatus) map[fs.NodeID]uint64 {
	lags := map[fs.NodeID]uint64{}
	for i := range s.Servers {
		if m := &s.Servers[i]; s.Leader == s.Node && m.ID != s.Node && m.Last > 0 && m.ContactMillis >= 0 &&
			m.ContactMillis < replyAgeMaxMillis {
			lags[m.ID] = s.Last - min(m.Last, s.Last)
		}
	}
	return lags
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func countAway(sessions []fs.SessionStatus) (n int) {
	for i := range sessions {
		if sessions[i].Away {
			n++
		}
	}
	return n
}
