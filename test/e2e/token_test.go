package e2e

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
	"dfs/test/harness"
)

// tokens adds machines that have only a join token. make and use are commands of docs/tls.md.
func (w *tlsWorld) tokens(t *testing.T, make, use string) {
	outer := w.t
	w.t = t
	defer func() { w.t = outer }()
	token := w.token(make)
	d := w.startByToken("d", use, token)
	w.member("d")
	// The node restarts with the same command line, although its token is used up.
	t.Run("restart", func(t *testing.T) {
		d.Stop(20 * time.Second)
		d = w.startByToken("d", use, token)
		harness.Eventually(t, 30*time.Second, func() error {
			if !d.Logged("member of the cluster") {
				return fmt.Errorf("not a member again:\n%s", d.Tail(10))
			}
			return nil
		})
	})
	// An operator's command must find the leader from any node, and must not be refused.
	t.Run("by any node", func(t *testing.T) {
		for _, name := range []string{"a", "b", "c"} {
			r := w.fabric.Shell("ops", w.here("ops", strings.TrimSpace(strings.Replace(make, "join-token",
				"join-token ls", 1))+" --addr "+w.fabric.Address(name)), w.env()...)
			if err := r.Failure(); err != nil {
				t.Error(err)
			}
			if w.nodes[name].Logged("method=/dfs.meta.v1.Meta/Getattr") ||
				w.nodes[name].Logged(`"method":"/dfs.meta.v1.Meta/Getattr"`) {
				t.Errorf("%s refused to tell an operator's command whether it is the leader", name)
			}
		}
	})
	t.Run("second use", func(t *testing.T) { w.refused(t, "e", use, token, "the join token is used up") })
	t.Run("expired", func(t *testing.T) {
		late := w.token(strings.Replace(make, "join-token", "join-token --ttl 1s", 1))
		harness.Eventually(t, 20*time.Second, func() error {
			list := w.fabric.Shell("ops", w.here("ops", strings.Replace(make, "join-token", "join-token ls", 1)), w.env()...)
			if err := list.Failure(); err != nil {
				return err
			}
			if n := strings.Count(list.Out, "node"); n != 1 { // only the used token is left
				return fmt.Errorf("%d tokens:\n%s", n, list.Out)
			}
			return nil
		})
		w.refused(t, "f", use, late, "there is no such join token")
	})
	t.Run("mount", func(t *testing.T) {
		token := w.token(strings.Replace(make, "join-token", "join-token --role mount", 1))
		w.refused(t, "g", use, token, "") // it is not valid for a node
		dir := harness.MountPoint(t)
		m := w.fabric.StartShell("phone", w.here("phone",
			"dfsmount --join-token "+token+" --tls-dir /etc/dfs/tls a,b,c "+dir), w.env("DFS_FOREGROUND=true")...)
		w.mounted(m, dir)
		harness.Shell(t, time.Minute, dir, "echo hello > from-the-phone; sync from-the-phone; ls d/f")
		m.Stop(30 * time.Second)
	})
	for _, name := range []string{"a", "b", "c"} {
		if text := w.nodes[name].Tail(100000); strings.Contains(text, token) || strings.Contains(text, token[70:]) {
			t.Errorf("the log of %s contains the token", name)
		}
	}
	d.Stop(20 * time.Second)
}

// token runs a line on the operator's machine and returns the token that it prints.
func (w *tlsWorld) token(line string) string {
	w.t.Helper()
	r := w.fabric.Shell("ops", w.here("ops", line), w.env()...)
	w.must(r.Failure())
	return strings.TrimSpace(r.Out)
}

func (w *tlsWorld) startByToken(machine, line, token string) *harness.Process {
	return w.fabric.StartShell(machine, w.here(machine, strings.Replace(line, "TOKEN", token, 1)),
		w.env("DFS_DIR="+filepath.Join(w.root, machine, "data"), "DFS_NAME="+machine)...)
}

// refused starts a node that the cluster must refuse, and waits until it exits.
func (w *tlsWorld) refused(t *testing.T, machine, line, token, logged string) {
	t.Helper()
	p := w.startByToken(machine, line, token)
	harness.Eventually(t, 30*time.Second, func() error {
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
	for _, n := range tlsNodes {
		if w.nodes[n].Logged(logged) {
			return
		}
	}
	t.Errorf("no node has logged %q", logged)
}

// member waits until the operator sees that the node is a member and stores blobs.
func (w *tlsWorld) member(name string) {
	w.t.Helper()
	harness.Eventually(w.t, time.Minute, func() error {
		r := w.fabric.Shell("ops", w.here("ops", "dfs node ls --tls-dir /etc/dfs/tls --addr a,b,c"), w.env()...)
		if err := r.Failure(); err != nil {
			return err
		}
		for line := range strings.Lines(r.Out) {
			if f := strings.Fields(line); len(f) > 5 && f[0] == name && strings.Contains(line, "alive") &&
				strings.Contains(line, "yes") {
				return nil
			}
		}
		return fmt.Errorf("%s is not a member that stores blobs:\n%s", name, r.Out)
	})
}

// mounted waits until the mount can be used.
func (w *tlsWorld) mounted(m *harness.Process, dir string) {
	w.t.Helper()
	harness.Eventually(w.t, 30*time.Second, func() error {
		if !m.Alive() {
			w.t.Fatalf("dfsmount has exited:\n%s", m.Tail(10))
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
	w := newTLSWorld(t)
	ca := filepath.Join(w.root, "dfs-ca")
	w.must(pki.InitCA(ca))
	for _, n := range tlsNodes {
		w.must(pki.Issue(ca, w.tls(n), pki.Request{Role: pki.RoleNode, Name: n, Life: life, NoIssuer: n == "a"}))
		w.nodes[n] = w.fabric.StartShell(n, w.here(n, "dfsnode --tls-dir /etc/dfs/tls --bootstrap-expect 3 --join a,b,c"),
			w.env("DFS_DIR="+filepath.Join(w.root, n, "data"), "DFS_NAME="+n)...)
	}
	w.must(pki.Issue(ca, w.tls("laptop"), pki.Request{Role: pki.RoleMount, Name: "laptop", Life: life}))
	first := w.ends("laptop")
	dir := harness.MountPoint(t)
	m := w.fabric.StartShell("laptop", w.here("laptop",
		"dfsmount --tls-dir /etc/dfs/tls --connect-timeout 60s a,b,c "+dir), w.env("DFS_FOREGROUND=true")...)
	w.mounted(m, dir)
	// Work for four times the lifetime of a certificate. No call may fail.
	harness.Shell(t, 3*time.Minute, dir, fmt.Sprintf(`set -e
end=$(($(date +%%s) + %d)); n=0
while [ $(date +%%s) -lt $end ] || [ $n -le 20 ]; do
	n=$((n + 1)); seq $n $((n + 20000)) > f$((n %% 7)); sync f$((n %% 7)); seq $n $((n + 20000)) | cmp - f$((n %% 7)); mkdir d; rmdir d; sleep 0.3
done`, int(4*life/time.Second)))
	for _, machine := range append([]string{"laptop"}, tlsNodes...) {
		if last := w.ends(machine); !last.After(first.Add(2 * life)) {
			t.Errorf("the certificate of %s expires at %s, the first one expired at %s; want more renewals", machine, last, first)
		}
	}
	m.Stop(30 * time.Second)
}

// ends returns when a machine's certificate expires. It also checks that the key matches.
func (w *tlsWorld) ends(machine string) (end time.Time) {
	w.t.Helper()
	path := filepath.Join(w.tls(machine), machine)
	harness.Eventually(w.t, 5*time.Second, func() error { // the files may just be replaced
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
