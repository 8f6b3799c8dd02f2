package access

import (
	"fmt"
	"os"
	"path/filepath"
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

// logged waits until a node's log contains text.
func logged(w *manual.Site, node, text string) {
	w.T.Helper()
	must.Eventually(w.T, 15*time.Second, func() error {
		if w.Nodes[node].Logged(text) {
			return nil
		}
		return fmt.Errorf("the log of %s does not contain %q:\n%s", node, text, w.Nodes[node].Tail(20))
	})
}

// testRevocation revokes the certificates of all nodes, one after the other. The cluster accepts this only
// for one of the three, because without a majority nobody could undo it.
func testRevocation(w *manual.Site) {
	w.T.Helper()
	r := w.Fabric.Shell("ops", w.Here("ops", "export DFS_TLS_DIR=/etc/dfs/tls; for n in a b c ops; do dfs ca revoke --addr a,b,c $n || true; done"+
		"; dfs status --addr a,b,c; dfs ca revoked --addr a,b,c | tail -n +2 | while read name time; do dfs ca revoke --addr a,b,c --undo $name; done"), w.Env()...)
	must.Succeed(w.T, r.Failure(), rig.Want(r.Out, "quorum ok"), rig.Want(r.Err, "is the certificate of the leader",
		"of 3 voters would be left", "this command itself uses"))
	if n := strings.Count(r.Out, "are valid again"); n != 2 || !strings.Contains(r.Out, "name issuer are") {
		w.T.Errorf("%d names were revoked, want one node and the issuer: %s", n, r.Out)
	}
}

// testRestoredRevocations restores a backup that lists a revoked name into the cluster, which is still empty.
func testRestoredRevocations(w *manual.Site) {
	w.T.Helper()
	for _, role := range []pki.Role{pki.RoleAdmin, pki.RoleMount} {
		dir := filepath.Join(w.T.TempDir(), "tls")
		must.Succeed(w.T, pki.Issue(filepath.Join(w.Root, "dfs-ca"), dir, pki.Request{Role: role, Name: "vault-" + string(role)}))
		harness.Shell(w.T, time.Minute, dir, "mkdir -p "+w.TLS("vault")+"; cp -p * "+w.TLS("vault"))
	}
	r := w.Fabric.Shell("vault", w.Here("vault", `export DFS_TLS_DIR=/etc/dfs/tls
		dfs ca revoke --addr a,b,c --force thief; dfs backup --addr a,b,c $PLACE; dfs ca revoke --addr a,b,c --undo thief
		dfs restore --addr a,b,c $PLACE; dfs ca revoke --addr a,b,c --undo thief`),
		w.Env("PLACE="+filepath.Join(w.Root, "backups"))...)
	must.Succeed(w.T, r.Failure())
	if n := strings.Count(r.Out+r.Err, "thief are revoked"); n != 2 {
		w.T.Errorf("the restore has not revoked the name: %s%s", r.Out, r.Err)
	}
}

func TestTLS_FromTheAuthorityToAMountAsInTheManual(t *testing.T) {
	harness.Parallel(t)
	w := manual.NewSite(t)
	p := manual.ReadPage(t, "tls.md")
	w.AtAuthority(p.Next("Make the certificates"))
	w.StartNodes(p.Next("Start the nodes"), manual.Nodes...)
	exports := p.Next("Check the cluster")
	w.Await("ops", exports+p.Next("Check the cluster"), "quorum ok", "a ", "b ", "c ", "\nok\n")
	must.Succeed(w.T, rig.Want(w.Run("b", p.Next("Check the cluster")), "quorum ok"))
	testRestoredRevocations(w)
	dir := harness.MountPoint(t)
	mkdir, dfsmount, _ := strings.Cut(strings.ReplaceAll(p.Next("Mount"), "/mnt/x", dir), "\n")
	w.Run("laptop", mkdir)
	mount := w.Fabric.StartShell("laptop", w.Here("laptop", dfsmount), w.Env("DFS_FOREGROUND=true")...)
	must.Eventually(t, 30*time.Second, func() error {
		if !mount.Alive() {
			t.Fatalf("dfsmount has exited:\n%s", mount.Tail(10))
		}
		return harness.Command{Argv: []string{"sh", "-c", "mountpoint -q . && ls"}, Dir: dir,
			Timeout: 10 * time.Second}.Exec().Failure()
	})
	harness.Shell(t, time.Minute, dir, "seq 300000 > f; sync f; seq 300000 | cmp - f; mkdir d; mv f d/; ls d")

	// A backup contains files, so it needs the certificate of a mount. A check needs an operator's.
	must.Succeed(w.T, rig.Want(w.Run("ops", exports+p.Next("List and back up files")), "d/\n", "is complete"))
	r := w.Fabric.Shell("laptop", w.Here("laptop",
		"dfs backup --tls-dir /etc/dfs/tls --addr a,b,c "+filepath.Join(t.TempDir(), "b")), w.Env()...)
	must.Succeed(w.T, r.Failure(), rig.Want(r.Out, "is complete"))
	r = w.Fabric.Shell("ops", w.Here("ops", "dfs fsck --tls-dir /etc/dfs/tls --addr a,b,c"), w.Env()...)
	must.Succeed(w.T, r.Failure(), rig.Want(r.Out, "no problems"))
	testRevocation(w)
	makeToken, useToken := exports+p.Next("Add a machine"), p.Next("Add a machine")
	t.Run("tokens", func(t *testing.T) { testTokens(w, t, makeToken, useToken) })
	// The certificate of a mount also allows access to files without a mount. One with the role admin
	// does not.
	local := filepath.Join(t.TempDir(), "x")
	r = w.Fabric.Shell("laptop", w.Here("laptop", "export DFS_TLS_DIR=/etc/dfs/tls DFS_HTTP="+w.Fabric.Address("a")+
		"; dfs cat /d/f | cmp - "+filepath.Join(dir,
		"d/f")+" && echo x > "+local+" && dfs cp "+local+" dfs:/x && dfs ls"), w.Env()...)
	must.Succeed(w.T, r.Failure(), rig.Want(r.Out, "d", "x"))
	must.Succeed(w.T, pki.Issue(filepath.Join(w.Root, "dfs-ca"), w.TLS("auditor"), pki.Request{Role: pki.RoleAdmin, Name: "auditor"}))
	r = w.Fabric.Shell("auditor", w.Here("auditor", "dfs cat /x --tls-dir /etc/dfs/tls --http "+w.Fabric.Address("a")),
		w.Env()...)
	if r.Code == 0 || !strings.Contains(r.Err, `no certificate for the role "mount"`) {
		t.Errorf("an operator's certificate can read files: %q, %q", r.Out, r.Err)
	}
	t.Run("bound", func(t *testing.T) { testBoundCertificates(w, t, dir) })
	t.Run("strangers", func(t *testing.T) { testStrangers(w, t) })
	t.Run("gossip", func(t *testing.T) { testWrongGossipKey(w, t) })
	mount.Stop(30 * time.Second)
	w.AtAuthority(p.Next("Restrict a mount"))
	w.AtAuthority(p.Next("Replace expired certificates"))
	must.Succeed(w.T, rig.Want(w.Run("ops", exports+p.Next("Revoke a certificate")), "\nlaptop "))
	p.WantAllUsed()
}

// testBoundCertificates mounts a subtree with certificates that are restricted to it. whole is a mount of the whole
// filesystem.
func testBoundCertificates(w *manual.Site, t *testing.T, whole string) {
	outer := w.T
	w.T = t
	defer func() { w.T = outer }()
	harness.Shell(t, time.Minute, whole, "seq 9 > secret; mkdir d/sub; ln d/f hard; sync d/f")
	for machine, scope := range map[string]fs.Scope{"web": {Subtree: "/d"}, "reader": {Subtree: "/d", ReadOnly: true}} {
		must.Succeed(w.T, pki.Issue(filepath.Join(w.Root, "dfs-ca"), w.TLS(machine), pki.Request{Role: pki.RoleMount,
			Name: machine, Scope: scope}))
	}
	mount := func(machine, flags string) string {
		dir := harness.MountPoint(t)
		p := w.Fabric.StartShell(machine, w.Here(machine, "dfsmount --tls-dir /etc/dfs/tls "+flags+" a,b,c "+dir),
			w.Env("DFS_FOREGROUND=true")...)
		must.Eventually(t, 30*time.Second, func() error {
			if !p.Alive() {
				t.Fatalf("dfsmount has exited:\n%s", p.Tail(10))
			}
			return harness.Command{Argv: []string{"sh", "-c", "mountpoint -q . && ls"}, Dir: dir,
				Timeout: 10 * time.Second}.Exec().Failure()
		})
		t.Cleanup(func() { p.Stop(30 * time.Second) })
		return dir
	}
	web := mount("web", "")
	harness.Shell(t, time.Minute, web, `test "$(ls)" = "f
sub"; seq 300000 | cmp - f
mkdir new; seq 100000 > new/g; sync new/g; echo x >> f; mv new/g sub/g; rm -r new; df . > /dev/null`)
	harness.Shell(t, time.Minute, whole, "seq 100000 | cmp - d/sub/g; tail -n 1 hard | grep -q x; test ! -e d/new")
	r := w.Fabric.Shell("web", w.Here("web", "dfs backup --tls-dir /etc/dfs/tls --addr a,b,c "+filepath.Join(t.TempDir(),
		"b")), w.Env()...)
	if r.Code == 0 || !strings.Contains(r.Err, "restricted to a subtree") {
		t.Errorf("a backup with a restricted certificate: %q, %q", r.Out, r.Err)
	}
	sub := mount("web", "--subtree /d/sub --read-only")
	harness.Shell(t, time.Minute, sub, `test "$(ls)" = g; seq 100000 | cmp - g; if touch t 2> /dev/null; then exit 1; fi`)
	reader := mount("reader", "")
	harness.Shell(t, time.Minute, reader, `seq 100000 | cmp - sub/g; touch t 2>&1 | grep -q "Read-only file system"`)
	for _, c := range []struct{ machine, script, says string }{
		{"web", "dfsmount -f --tls-dir /etc/dfs/tls --subtree /other a,b,c " + t.TempDir(), "/other does not lie within /d"},
		{"web", "dfsmount -f --tls-dir /etc/dfs/tls --subtree /d/none a,b,c " + t.TempDir(),
			"open session in /d/none: no such file or directory"},
		{"laptop", "dfsmount -f --tls-dir /etc/dfs/tls --subtree /d/f a,b,c " + t.TempDir(),
			"open session in /d/f: not a directory"},
		{"web", "curl -sS -m 10 --cacert /etc/dfs/tls/ca.crt --cert /etc/dfs/tls/web.crt --key /etc/dfs/tls/web.key https://a:7480/v1/fs/secret; exit 1", "not_found"},
	} {
		if r := w.Fabric.Shell(c.machine, w.Here(c.machine, c.script), w.Env()...); r.Code == 0 ||
			!strings.Contains(r.Err+r.Out, c.says) {
			t.Errorf("%s: %s: exit code %d, %q, %q", c.machine, c.script, r.Code, r.Out, r.Err)
		}
	}
}

// testStrangers tries every port with invalid certificates.
func testStrangers(w *manual.Site, t *testing.T) {
	outer := w.T
	w.T = t
	defer func() { w.T = outer }()
	ca, other := filepath.Join(w.Root, "dfs-ca"), filepath.Join(w.Root, "other-ca")
	must.Succeed(w.T, pki.InitCA(other))
	issue := func(authority, machine string, r pki.Request) {
		r.Name = "x"
		must.Succeed(w.T, pki.Issue(authority, w.TLS(machine), r))
	}
	day := 24 * time.Hour
	issue(other, "foreign", pki.Request{Role: pki.RoleAdmin})
	issue(ca, "late", pki.Request{Role: pki.RoleAdmin, From: time.Now().Add(-9 * day), Days: 1})
	issue(ca, "early", pki.Request{Role: pki.RoleAdmin, From: time.Now().Add(day), Days: 1})
	issue(ca, "mounter", pki.Request{Role: pki.RoleMount})
	must.Succeed(w.T, os.MkdirAll(w.TLS("nobody"), 0o755))

	cacert := "curl -sS -m 10 --cacert " + filepath.Join(ca, pki.CACertFile) + " https://a:7480/v1/status "
	withCert := "--cert /etc/dfs/tls/x.crt --key /etc/dfs/tls/x.key"
	for _, c := range []struct{ machine, script, says, logs string }{
		{"nobody", cacert + "-f", "error: 403", ""},
		{"foreign", cacert + withCert, "curl", "unknown authority"},
		{"late", cacert + withCert, "curl", "has expired"},
		{"early", cacert + withCert, "curl", "is not yet valid"},
		{"nobody", "dfs status --insecure --addr a,b,c",
			"speaks TLS only; set --tls-dir", "the peer does not use TLS, but this node demands it"},
		{"nobody", "dfs status --addr a,b,c", "TLS is not configured: set --tls-dir", ""},
		{"foreign", "dfs status --tls-dir /etc/dfs/tls --addr a,b,c --timeout 5s", "unknown authority", "bad certificate"},
		{"mounter", "dfs status --tls-dir /etc/dfs/tls --addr a,b,c", `no certificate for the role "admin"`, ""},
		{"mounter", "dfs status --tls-dir /etc/dfs/tls --tls-cert /etc/dfs/tls/x.crt --tls-key /etc/dfs/tls/x.key --addr a,b,c", `is for the role "mount"`, ""},
	} {
		r := w.Fabric.Shell(c.machine, w.Here(c.machine, c.script), w.Env()...)
		if r.Code == 0 || r.Out != "" || !strings.Contains(r.Err, c.says) {
			t.Errorf("%s: %s: exit code %d, %q, %q", c.machine, c.script, r.Code, r.Out, r.Err)
		}
		if c.logs != "" {
			logged(w, "a", c.logs)
		}
	}
}

// testWrongGossipKey starts a node with a valid certificate but the wrong gossip key.
func testWrongGossipKey(w *manual.Site, t *testing.T) {
	outer := w.T
	w.T = t
	defer func() { w.T = outer }()
	must.Succeed(w.T, pki.Issue(filepath.Join(w.Root, "dfs-ca"), w.TLS("outsider"), pki.Request{Role: pki.RoleNode, Name: "outsider"}))
	key := filepath.Join(w.Root, "other-ca", pki.GossipKeyFile)
	d := w.Fabric.StartShell("outsider", w.Here("outsider", "dfsnode --tls-dir /etc/dfs/tls --join a,b,c"),
		w.Env("DFS_DIR="+filepath.Join(w.Root, "outsider", "data"), "DFS_GOSSIP_KEY="+key)...)
	must.Eventually(t, 20*time.Second, func() error {
		for _, n := range manual.Nodes {
			if w.Nodes[n].Logged("gossip refused: the other side has another gossip key") {
				return nil
			}
		}
		return fmt.Errorf("no node has logged that it refused gossip")
	})
	must.Eventually(t, 30*time.Second, func() error { return rig.Want(d.Tail(50), "no other node answers yet") })
}
