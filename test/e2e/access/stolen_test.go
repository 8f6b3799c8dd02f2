package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// services is a site whose nodes have a configuration file, and start and stop when the manual calls
// systemctl.
type services struct {
	*manual.Site
	ops string // the operator's variables
}

// newServices starts three nodes with one more line in their configuration.
func newServices(w *manual.Site, option, ops string) *services {
	s := &services{Site: w, ops: ops}
	for _, n := range manual.Nodes {
		config := "name: " + n + "\ndir: " + filepath.Join(w.Root, n+".data") + "\nbootstrap-expect: 3\n" +
			w.Here(n, "join: a,b,c\n"+option+"\n")
		must.Succeed(w.T, os.WriteFile(s.config(n), []byte(config), 0o644))
	}
	s.onNodes("systemctl start dfsnode", manual.Nodes...)
	s.Await("ops", ops+"dfs status", "quorum ok", "\na ", "\nb ", "\nc ")
	return s
}

func (s *services) config(node string) string { return filepath.Join(s.Root, node+".yaml") }

// onNodes runs commands of the manual on some nodes. The test's machine has no user dfs, so chown
// only checks its directory.
func (s *services) onNodes(script string, nodes ...string) {
	s.T.Helper()
	const standIns = `systemctl() { echo "$*"; }; chown() { test -d "$3"; }` + "\n"
	for _, n := range nodes {
		switch asked := s.Run(n, standIns+strings.ReplaceAll(script, "/etc/dfs/dfsnode.yaml", s.config(n))); asked {
		case "stop dfsnode\n":
			s.Nodes[n].Stop(30 * time.Second)
		case "start dfsnode\n":
			s.Nodes[n] = s.Fabric.StartShell(n, "dfsnode --config "+s.config(n), s.Env()...)
		case "":
		default:
			s.T.Fatalf("the test does not know: systemctl %s", asked)
		}
	}
}

// onLaptop mounts with a command of the manual, runs a script in the mount, and unmounts. It
// waits for the mount's process, which ends a moment after umount.
func (s *services) onLaptop(mount, script string) {
	s.T.Helper()
	const unmount = `pid=$(cat "$DFS_PID_FILE"); umount /mnt/x; while [ -e /proc/$pid/exe ]; do sleep 0.05; done`
	s.Run("laptop", strings.ReplaceAll(mount+"(cd /mnt/x; "+script+"); "+unmount, "/mnt/x", harness.MountPoint(s.T)),
		"DFS_LOG_FILE="+filepath.Join(s.Root, "mount.log"), "DFS_PID_FILE="+filepath.Join(s.Root, "mount.pid"))
}

const (
	writeData = "seq 1000000 > numbers; sync numbers"
	checkData = "seq 1000000 | cmp - numbers; seq 500000 > later; sync later"
)

// readAs returns a command that reads the data with the secret of an account, and no certificate.
func (s *services) readAs(secret string) string {
	return `curl -fsS -m 10 --cacert /etc/dfs/tls/ca.crt -H "Authorization: Bearer ` + strings.TrimSpace(secret) +
		`" https://a:7480/v1/fs/numbers -o /dev/null`
}

func (s *services) wantRefused(machine, script, why string) {
	s.T.Helper()
	if r := s.Fabric.Shell(machine, s.Here(machine, script), s.Env()...); r.Code == 0 || !strings.Contains(r.Err, why) {
		s.T.Errorf("%s: want %q, got exit code %d, %q, %q", script, why, r.Code, r.Out, r.Err)
	}
}

// replaceAuthority follows the steps of that name on the nodes that are left. change is step 3.
// Afterwards the data must be there, and the old secret of an account must not work.
func (s *services) replaceAuthority(p *manual.Page, nodes []string, change func(step3 string)) {
	s.T.Helper()
	const heading = "Replace the authority"
	oldSecret := s.Run("ops", s.ops+"dfs account add alice --user root")
	s.onNodes(p.Next(heading), nodes...)
	change(p.Next(heading))
	s.onNodes(p.Next(heading), nodes...)

	setup := manual.ReadPage(s.T, "tls.md")
	s.ops = setup.Next("Check the cluster")
	s.Await("ops", s.ops+"dfs status", "quorum ok")
	s.Await("ops", s.readAs(oldSecret)) // which is why the next step exists
	newSecret := s.Run("ops", s.ops+p.Next(heading)+"dfs join-token ls --json | grep -c Expires | grep -qx 0")
	newSecret = newSecret[strings.LastIndex(strings.TrimSpace(newSecret), "\n")+1:] // after the revoked tokens
	s.Await("ops", s.readAs(newSecret))
	s.wantRefused("ops", s.readAs(oldSecret), "401")
	s.Await("ops", s.ops+p.Next(heading), "\na ", "\nb ", "alice")
	s.onLaptop(setup.Next("Mount"), checkData)
}

// startWithTLS returns the cluster of docs/tls.md with some data and an unused join token, and the
// commands that have made its certificates.
func startWithTLS(t *testing.T) (s *services, makeCertificates string) {
	w, setup := manual.NewSite(t), manual.ReadPage(t, "tls.md")
	makeCertificates = setup.Next("Make the certificates")
	w.AtAuthority(makeCertificates)
	s = newServices(w, "tls-dir: /etc/dfs/tls", setup.Next("Check the cluster"))
	s.onLaptop(setup.Next("Mount"), writeData)
	must.Succeed(t, rig.Want(s.Run("ops", s.ops+"dfs join-token; dfs join-token ls --json"), "Expires"))
	return s, makeCertificates
}

// wantOldKeysRefused shows the nodes new certificates from the issuer in dir. The client trusts both
// authorities, so it is the node that refuses.
func (s *services) wantOldKeysRefused(dir string) {
	s.T.Helper()
	s.AtAuthority("old=" + s.TLS("old") + "; dir=" + dir + `
		for role in admin mount; do dfs ca issue --dir $dir --role $role --name old-$role --out $old; done
		cat dfs-ca/ca.crt >> $old/ca.crt`)
	for _, role := range []string{"admin", "mount"} {
		s.wantRefused("old", "curl -fsS -m 10 --cacert /etc/dfs/tls/ca.crt --cert /etc/dfs/tls/old-"+role+".crt "+
			"--key /etc/dfs/tls/old-"+role+".key https://a:7480/v1/status", "unknown ca")
	}
	s.wantRefused("old", "dfs status --tls-dir /etc/dfs/tls --timeout 2s --addr a", "certificate")
	logged(s.Site, "a", "unknown authority")
}

func TestManual_StolenAuthorityIsReplacedAsPrinted(t *testing.T) {
	harness.Parallel(t)
	s, makeCertificates := startWithTLS(t)
	s.replaceAuthority(manual.ReadPage(t, "stolen-keys.md"), manual.Nodes, func(step3 string) {
		s.AtAuthority(step3 + makeCertificates)
	})
	s.wantOldKeysRefused("dfs-ca.stolen")
	s.Await("ops", s.ops+"dfs fsck", "no problems")
	for _, n := range manual.Nodes {
		s.Member(n)
	}
}

// The stolen node keeps running with its old files.
func TestManual_StolenNodeIsReplacedAsPrinted(t *testing.T) {
	harness.Parallel(t)
	s, makeCertificates := startWithTLS(t)
	p := manual.ReadPage(t, "stolen-keys.md")
	s.replaceAuthority(p, []string{"a", "b"}, func(step3 string) {
		s.AtAuthority(strings.ReplaceAll(step3+makeCertificates, "a b c", "a b"))
	})
	s.Await("c", "dfs status --tls-dir /etc/dfs/tls --addr "+s.Fabric.Address("c")+" || true", "NO QUORUM")
	logged(s.Site, "a", "gossip refused")
	s.wantOldKeysRefused(s.TLS("c"))

	setup := manual.ReadPage(t, "tls.md")
	token := s.Token(s.ops + setup.Next("Add a machine"))
	startByToken(s.Site, "d", setup.Next("Add a machine"), token)
	s.Member("d")
	s.Run("ops", s.ops+p.Next("A node is stolen"))
	s.Await("ops", s.ops+"dfs fsck && dfs status", "no problems", "\n0 blobs lack replicas")
	if list := s.Run("ops", s.ops+"dfs node ls"); strings.Contains(list, "\nc ") {
		t.Errorf("the stolen node is still listed:\n%s", list)
	}
}

func TestManual_InsecureClusterChangesToTLSAsPrinted(t *testing.T) {
	harness.Parallel(t)
	s := newServices(manual.NewSite(t), "insecure: true", "export DFS_INSECURE=true DFS_ADDR=a,b,c\n")
	page := manual.ReadPage(t, "three-machines.md")
	page.Skip("Without TLS", 2)
	s.onLaptop(page.Next("Without TLS"), writeData)
	p := manual.ReadPage(t, "stolen-keys.md")
	s.replaceAuthority(p, manual.Nodes, func(string) {
		s.AtAuthority(manual.ReadPage(t, "tls.md").Next("Make the certificates"))
		s.onNodes(p.Next("From `--insecure` to TLS"), manual.Nodes...)
	})
	s.wantRefused("laptop", "dfs status --insecure --addr a,b,c", "speaks TLS only")
	s.Await("ops", s.ops+"dfs fsck", "no problems")
	p.Next("A node is stolen") // the test above runs it
	p.WantAllUsed()
}
