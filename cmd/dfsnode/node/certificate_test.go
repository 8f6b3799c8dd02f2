package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"dfs/cluster/pki"
	"dfs/cmd/dfsmount/fusemetrics"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestMountThatCannotRenew_IsAFindingAndAMetric(t *testing.T) {
	tier.Slow.Test(t)
	w, dir := newBoundWorld(t), t.TempDir()
	must.Succeed(t, os.Remove(filepath.Join(w.node.cfg.TLS.Dir, "issuer.key")))
	must.Succeed(t, pki.Issue(w.ca, dir, pki.Request{Role: pki.RoleMount, Name: "laptop", Life: 10 * time.Minute,
		From: time.Now().Add(-500 * time.Second)}))
	m := w.mount(dir, mount.Config{})
	must.Eventually(t, time.Minute, func() error {
		list, _ := w.node.monitor.Findings()
		if !slices.ContainsFunc(list, func(f diagnosis.Finding) bool { return f.Subject == "mount laptop" }) {
			return fmt.Errorf("the findings are %v", list)
		}
		return nil
	})

	ofMount, ofNode := prometheus.NewRegistry(), w.node.metrics.Registry("v", w.node.metricsState)
	fusemetrics.RegisterCertificate(ofMount, m.CertificateEnds)
	const year = 365 * 24 * time.Hour
	wantEnd(t, ofMount, "dfs_certificate_end_timestamp_seconds", 0, 100*time.Second)
	wantEnd(t, ofNode, "dfs_client_certificate_end_timestamp_seconds", 0, 100*time.Second)
	wantEnd(t, ofMount, "dfs_authority_end_timestamp_seconds", 9*year, 11*year)
	wantEnd(t, ofNode, "dfs_authority_end_timestamp_seconds", 9*year, 11*year)

	other, _ := w.rpc(w.issue("other", fs.Scope{}))
	if list := must.Get(other.Status(t.Context())).EndingCertificates; len(list) > 0 {
		t.Errorf("another mount sees %v", list)
	}
}

func wantEnd(t *testing.T, r *prometheus.Registry, name string, least, most time.Duration) {
	t.Helper()
	var end time.Time
	for _, family := range must.Get(r.Gather()) {
		if family.GetName() == name {
			end = time.Unix(int64(family.GetMetric()[0].GetGauge().GetValue()), 0)
		}
	}
	if left := time.Until(end); left < least || left > most {
		t.Errorf("%s is %v", name, end)
	}
}
