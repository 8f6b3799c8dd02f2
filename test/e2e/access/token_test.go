package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/test/e2e/internal/manual"
	"dfs/test/harness"
	"dfs/test/must"
)

// testTokens adds machines that have only a join token. make and use are commands of docs/tls.md.
func testTokens(w *manual.Site, t *testing.T, make, use string) {
	outer := w.T
	w.T = t
	defer func() { w.T = outer }()
	token := w.Token(make)
	d := startByToken(w, "d", use, token)
	w.Member("d")
	// The node restarts with the same command line, although its token is used up.
	t.Run("restart", func(t *testing.T) {
		d.Stop(20 * time.Second)
		d = startByToken(w, "d", use, token)
		must.Eventually(t, 30*time.Second, func() error {
			if !d.Logged("member of the cluster") {
				return fmt.Errorf("not a member again:\n%s", d.Tail(10))
			}
			return nil
		})
	})
	// An operator's command must find the leader from any node, and must not be refused.
	t.Run("by any node", func(t *testing.T) {
		for _, name := range []string{"a", "b", "c"} {
			r := w.Fabric.Shell("ops", w.Here("ops", strings.TrimSpace(strings.Replace(make, "join-token",
				"join-token ls", 1))+" --addr "+w.Fabric.Address(name)), w.Env()...)
			if err := r.Failure(); err != nil {
				t.Error(err)
			}
			if w.Nodes[name].Logged("method=/dfs.meta.v1.Meta/Getattr") ||
				w.Nodes[name].Logged(`"method":"/dfs.meta.v1.Meta/Getattr"`) {
				t.Errorf("%s refused to tell an operator's command whether it is the leader", name)
			}
		}
	})
	t.Run("second use", func(t *testing.T) { refused(w, t, "e", use, token, "the join token is used up") })
	t.Run("expired", func(t *testing.T) {
		late := w.Token(strings.Replace(make, "join-token", "join-token --ttl 1s", 1))
		must.Eventually(t, 20*time.Second, func() error {
			list := w.Fabric.Shell("ops", w.Here("ops", strings.Replace(make, "join-token", "join-token ls", 1)), w.Env()...)
			if err := list.Failure(); err != nil {
				return err
			}
			if n := strings.Count(list.Out, "node"); n != 1 { // only the used token is left
				return fmt.Errorf("%d tokens:\n%s", n, list.Out)
			}
			return nil
		})
		refused(w, t, "f", use, late, "there is no such join token")
	})
	t.Run("mount", func(t *testing.T) {
		token := w.Token(strings.Replace(make, "join-token", "join-token --role mount", 1))
		refused(w, t, "g", use, token, "") // it is not valid for a node
		dir := harness.MountPoint(t)
		m := w.Fabric.StartShell("phone", w.Here("phone",
			"dfsmount --join-token "+token+" --tls-dir /etc/dfs/tls a,b,c "+dir), w.Env("DFS_FOREGROUND=true")...)
		mounted(w, m, dir)
		harness.Shell(t, time.Minute, dir, "echo hello > from-the-phone; sync from-the-phone; ls d/f")
		m.Stop(30 * time.Second)
	})
	for _, name := range []string{"a", "b", "c"} {
		if text := w.Nodes[name].Tail(100000); strings.Contains(text, token) || strings.Contains(text, token[70:]) {
			t.Errorf("the log of %s contains the token", name)
		}
	}
	d.Stop(20 * time.Second)
}

func startByToken(w *manual.Site, machine, line, token string) *harness.Process {
	return w.Fabric.StartShell(machine, w.Here(machine, strings.Replace(line, "TOKEN", token, 1)),
		w.Env("DFS_DIR="+filepath.Join(w.Root, machine, "data"), "DFS_NAME="+machine)...)
}

// refused starts a node that the cluster must refuse, and waits until it exits.
func refused(w *manual.Site, t *testing.T, machine, line, token, logged string) {
	t.Helper()
	p := startByToken(w, machine, line, token)
	must.Eventually(t, 30*time.Second, func() error {
		if p.Alive() {
			return errors.New("the refused node is still running")
		}
		return nil
	})
	if logged == "" {
		return
	}
	if !p.Logged("the cluster refuses the join token") {
		t.Errorf("the node does not log that its token was refused:\n%s", p.Tail(5))
	}
	for _, n := range manual.Nodes {
		if w.Nodes[n].Logged(logged) {
			return
		}
	}
	t.Errorf("no node has logged %q", logged)
}

// mounted waits until the mount can be used.
func mounted(w *manual.Site, m *harness.Process, dir string) {
	w.T.Helper()
	must.Eventually(w.T, 30*time.Second, func() error {
		if !m.Alive() {
			w.T.Fatalf("dfsmount has exited:\n%s", m.Tail(10))
		}
		return harness.Command{Argv: []string{"sh", "-c", "mountpoint -q . && ls"}, Dir: dir,
			Timeout: 10 * time.Second}.Exec().Failure()
	})
}

// All certificates expire after a few seconds and are renewed again and again, while a mount is
// used.
func TestTLS_CertificatesOfSecondsAreRenewedUnderAWorkload(t *testing.T) {
	harness.Parallel(t)
	const life = 15 * time.Second
	w := manual.NewSite(t)
	ca := filepath.Join(w.Root, "dfs-ca")
	must.Succeed(w.T, pki.InitCA(ca))
	for _, n := range manual.Nodes {
		must.Succeed(w.T, pki.Issue(ca, w.TLS(n), pki.Request{Role: pki.RoleNode, Name: n, Life: life, NoIssuer: n == "a"}))
		w.Nodes[n] = w.Fabric.StartShell(n, w.Here(n, "dfsnode --tls-dir /etc/dfs/tls --bootstrap-expect 3 --join a,b,c"),
			w.Env("DFS_DIR="+filepath.Join(w.Root, n, "data"), "DFS_NAME="+n)...)
	}
	must.Succeed(w.T, pki.Issue(ca, w.TLS("laptop"), pki.Request{Role: pki.RoleMount, Name: "laptop", Life: life}))
	first := certificateEnd(w, "laptop")
	dir := harness.MountPoint(t)
	m := w.Fabric.StartShell("laptop", w.Here("laptop",
		"dfsmount --tls-dir /etc/dfs/tls --connect-timeout 60s a,b,c "+dir), w.Env("DFS_FOREGROUND=true")...)
	mounted(w, m, dir)
	// Work for four times the lifetime of a certificate. No call may fail.
	harness.Shell(t, 3*time.Minute, dir, fmt.Sprintf(`set -e
end=$(($(date +%%s) + %d)); n=0
while [ $(date +%%s) -lt $end ] || [ $n -le 20 ]; do
	n=$((n + 1)); seq $n $((n + 20000)) > f$((n %% 7)); sync f$((n %% 7)); seq $n $((n + 20000)) | cmp - f$((n %% 7)); mkdir d; rmdir d; sleep 0.3
done`, int(4*life/time.Second)))
	for _, machine := range append([]string{"laptop"}, manual.Nodes...) {
		if last := certificateEnd(w, machine); !last.After(first.Add(2 * life)) {
			t.Errorf("the certificate of %s expires at %s, the first one expired at %s; want more renewals", machine, last, first)
		}
	}
	m.Stop(30 * time.Second)
}

// certificateEnd returns when a machine's certificate expires. It also checks that the key matches.
func certificateEnd(w *manual.Site, machine string) (end time.Time) {
	w.T.Helper()
	path := filepath.Join(w.TLS(machine), machine)
	must.Eventually(w.T, 5*time.Second, func() error { // the files may just be replaced
		pair, err := tls.LoadX509KeyPair(path+".crt", path+".key")
		if err == nil {
			var leaf *x509.Certificate
			leaf, err = x509.ParseCertificate(pair.Certificate[0])
			if err == nil {
				end = leaf.NotAfter
			}
		}
		return err
	})
	return end
}
