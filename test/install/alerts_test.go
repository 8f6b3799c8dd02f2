package install

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/harness"
	"dfs/test/must"
)

func TestAlerts_FireOnlyWhenTheyShould(t *testing.T) {
	harness.NeedProgram(t, "promtool")
	harness.Run(t, "promtool", "test", "rules", "testdata/alerts.yml")
}

// alertCases has the alert of each finding, and the samples that show its cause at a node of an older version.
var alertCases = []struct{ finding, severity, alert, samples string }{
	{"node-down", "warning", "DfsNodeDown", "up=0"},
	{"quorum-margin", "warning", "DfsNoVoterToSpare", "dfs_raft_voters=3 dfs_raft_voters_alive=2"},
	{"node-lags", "warning", "DfsNodeLags", "dfs_raft_follower_lag_entries=5000"},
	{"redundancy", "warning", "DfsRedundancyMissing", "dfs_min_replicas=1 dfs_min_replicas_wanted=2"},
	{"under-replicated", "warning", "DfsBlobsUnderReplicated", "dfs_blobs_under_replicated=1"},
	{"replica-damaged", "warning", "DfsReplicaDamaged", "dfs_replicas_healed_total=0+1"},
	{"replica-lost", "critical", "DfsReplicaLost", "dfs_replicas_damaged=1"},
	{"disk-nearly-full", "warning", "DfsDiskNearlyFull", "dfs_disk_free_bytes=1 dfs_disk_total_bytes=20"},
	{"quota-nearly-full", "warning", "DfsQuotaNearlyFull", "dfs_quotas_nearly_full=1"},
	{"quota-full", "warning", "DfsQuotaNearlyFull", "dfs_quotas_nearly_full=1"},
	{"disk-failed", "warning", "DfsDiskFailed", "dfs_store_works=0"},
	{"disk-hangs", "warning", "DfsDiskFailed", "dfs_store_works=0"},
	{"metadata-full", "critical", "DfsMetadataFull", "dfs_metadata_full=1"},
	{"disk-full", "warning", "DfsDiskReadOnly", "dfs_disk_read_only=1"},
	{"no-disk", "warning", "DfsDiskReadOnly", "dfs_disk_read_only=1"},
	{"mirror-stopped", "critical", "DfsMirrorStopped", "dfs_mirror_stopped=1"},
	{"mirror-lacks-data", "warning", "DfsMirrorLacksData", "dfs_mirror_damaged_files=1"},
	{"mirror-behind", "warning", "DfsMirrorBehind", "dfs_mirror_lag_seconds=9 dfs_mirror_lag_limit_seconds=6"},
	{"backup-overdue", "warning", "DfsBackupOverdue", "dfs_backups_overdue=1"},
	{"versions", "warning", "DfsVersionsDiffer", ""},
	{"any-other", "warning", "DfsFinding", ""},
	{"any-other", "unknown", "DfsFinding", ""},
	{"any-other", "critical", "DfsCriticalFinding", ""},
}

// Three clusters have the same problem. One reports it, one has accepted it, and one has an older version.
func TestFinding_FiresOneAlertUnlessItIsAccepted(t *testing.T) {
	harness.NeedProgram(t, "promtool")
	out := &strings.Builder{}
	fmt.Fprintf(out, "rule_files: [%q]\ntests:\n", must.Get(filepath.Abs(repository+"/cmd/dfsnode/monitoring/alerts.yml")))
	for _, c := range alertCases {
		fmt.Fprintf(out, "- name: %s\n  interval: 1m\n  input_series:\n", c.finding)
		for job, severity := range map[string]string{"dfs": c.severity, "dfs-accepted": "accepted", "dfs-old": ""} {
			series := func(name, labels, value string) {
				fmt.Fprintf(out, "  - {series: '%s{job=%q,instance=\"a\",%s}', values: '%sx65'}\n", name, job, labels, value)
			}
			for sample := range strings.FieldsSeq(c.samples + " dfs_raft_quorum=1") {
				name, value, _ := strings.Cut(sample, "=")
				series(name, "", value)
			}
			if severity != "" {
				series("dfs_health_judged", "", "1")
				series("dfs_finding", fmt.Sprintf(`finding=%q,subject="b",severity=%q`, c.finding, severity), "1")
			}
		}
		fmt.Fprintf(out, `  promql_expr_test:
  - expr: count by (alertname, job, finding) (ALERTS{alertstate="firing"})
    eval_time: 62m
    exp_samples:
    - {labels: '{alertname=%q,job="dfs",finding=%q}', value: 1}
`, c.alert, c.finding)
		if c.samples != "" {
			fmt.Fprintf(out, "    - {labels: '{alertname=%q,job=\"dfs-old\"}', value: 1}\n", c.alert)
		}
	}
	path := filepath.Join(t.TempDir(), "cases.yml")
	write(t, path, out.String())
	harness.Run(t, "promtool", "test", "rules", path)
}
