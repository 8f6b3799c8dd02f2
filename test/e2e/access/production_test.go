package access

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestManual_GoingIntoServiceWorksAsPrinted(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "prometheus")
	w, setup, p := manual.NewSite(t), manual.ReadPage(t, "tls.md"), manual.ReadPage(t, "production.md")
	w.AtAuthority(setup.Next("Make the certificates"))
	s := newServices(w, "tls-dir: /etc/dfs/tls\n"+inProductionPage("`(metrics: .*?)`"), setup.Next("Check the cluster"))
	s.onLaptop(setup.Next("Mount"), writeData)
	testAdvice(s, setup.Next("List and back up files"))
	testAlerts(s, p)
	testMaintenance(s, p)
	s.onLaptop(manual.ReadPage(t, "tls.md").Next("Mount"), checkData)
	p.WantAllUsed()
}

// inProductionPage returns what the group of a regular expression matches in docs/production.md.
func inProductionPage(pattern string) string {
	return string(regexp.MustCompile(pattern).FindSubmatch(must.Get(os.ReadFile("../../../docs/production.md")))[1])
}

// doctor returns a command that runs "dfs doctor" without the mounts and nodes of other tests.
func (s *services) doctor() string {
	return s.ops + "'" + strings.Join(harness.WithoutMounts([]string{"dfs", "doctor", "--dir", s.Root}), "' '") + "'"
}

// testAdvice checks that the doctor succeeds although it has advice, and that following the
// advice ends it.
func testAdvice(s *services, backUp string) {
	s.Await("ops", s.doctor(), "no problems found", "no record of a backup")
	s.Run("ops", s.ops+backUp)
	if out := s.Run("ops", s.doctor()); strings.Contains(out, "advice") {
		s.T.Errorf("the doctor still has advice:\n%s", out)
	}
}

// testAlerts runs Prometheus with the printed configuration, and renews its certificate.
func testAlerts(s *services, p *manual.Page) {
	dir := s.TLS("monitor") + "-prometheus"
	s.AtAuthority(p.Next("Alerts") + "mkdir -p " + dir + "; cp -p dfs-ca/prometheus/* " + dir)
	s.Run("ops", s.ops+p.Next("Alerts"))
	s.wantRefused("monitor", "dfs cat /numbers --tls-dir /etc/dfs/tls-prometheus --addr a,b,c", "no such file")

	config := inProductionPage("(?s)```yaml\n(.*?)```")
	config = strings.Replace(config, "/usr/share/doc/dfs", must.Get(filepath.Abs("../../../cmd/dfsnode")), 1)
	for _, n := range manual.Nodes {
		config = strings.Replace(config, n+":7490", s.Fabric.Address(n)+":7490", 1)
	}
	file := filepath.Join(s.Root, "prometheus.yml")
	must.Succeed(s.T, os.WriteFile(file, []byte("global: {scrape_interval: 1s}\n"+s.Here("monitor", config)), 0o644))
	prometheus := s.Fabric.StartShell("monitor", "prometheus --web.listen-address 127.0.0.1:9090 --config.file "+file+
		" --storage.tsdb.path "+s.T.TempDir(), s.Env()...)
	s.Await("monitor", "curl -fsS 'http://127.0.0.1:9090/api/v1/query?query=count(dfs_certificate_end_timestamp_seconds)'", `"3"]`)
	prometheus.Stop(30 * time.Second)

	must.Succeed(s.T, os.RemoveAll(dir), pki.Issue(filepath.Join(s.Root, "dfs-ca"), dir, pki.Request{Role: pki.RoleMount,
		Name: "prometheus", Scope: fs.Scope{Subtree: "/prometheus", ReadOnly: true}, From: time.Now().AddDate(0, 0, -70)}))
	due := must.Get(os.ReadFile(dir + "/prometheus.crt"))
	s.Run("monitor", p.Next("Alerts"))
	if string(must.Get(os.ReadFile(dir+"/prometheus.crt"))) == string(due) {
		s.T.Error("the daily command has not renewed the certificate")
	}
}

// testMaintenance runs the loop for one node at a time, because the test itself must restart the nodes.
func testMaintenance(s *services, p *manual.Page) {
	loop := p.Next("Planned maintenance")
	for _, n := range manual.Nodes {
		asked := s.Run("ops", s.ops+`ssh() { echo "$*"; }`+"\n"+strings.Replace(loop, "a b c", n, 1))
		must.Succeed(s.T, rig.Want(asked, n+" systemctl stop dfsnode && systemctl reboot"))
		s.onNodes("systemctl stop dfsnode", n)
		s.wantRefused("ops", s.ops+"dfs node ok-to-stop --each", "")
		s.onNodes("systemctl start dfsnode", n)
	}
	s.Await("ops", s.ops+p.Next("Planned maintenance"))
	s.onNodes("systemctl stop dfsnode", "b")
	s.Await("ops", s.ops+"dfs status", "quorum ok", "node b is down for maintenance")
	s.Await("ops", s.doctor(), "no problems found")
}
