package install

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

const password = "hidden-password"

// eximConfig takes mail only with TLS and the password, and appends it to one file.
const eximConfig = `spool_directory = DIR/spool
log_file_path = DIR/spool/%slog
primary_hostname = mail.example.org
keep_environment =
local_interfaces = <; 127.0.0.1.STARTTLS ; 127.0.0.1.IMPLICIT
tls_on_connect_ports = IMPLICIT
tls_certificate = DIR/cert.pem
tls_privatekey = DIR/key.pem
acl_smtp_rcpt = accept authenticated = *
begin routers
all:
  driver = accept
  transport = box
begin transports
box:
  driver = appendfile
  file = DIR/spool/mailbox
  user = Debian-exim
begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_prompts = :
  server_advertise_condition = ${if def:tls_in_cipher}
  server_condition = ${if eq{$auth3}{` + password + `}}
`

// startExim starts Debian's mail server on two ports of loopback.
func startExim(t *testing.T) (dir, startTLS, implicit string) {
	if _, err := exec.LookPath("/usr/sbin/exim4"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the package exim4-daemon-light")
	}
	dir, startTLS, implicit = must.Get(os.MkdirTemp("", "exim")), harness.FreeAddr(t), harness.FreeAddr(t)
	t.Cleanup(func() { must.Succeed(t, os.RemoveAll(dir)) })
	donor := httptest.NewTLSServer(nil) // its certificate is for 127.0.0.1
	donor.Close()
	port := func(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }
	key := must.Get(x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey))
	for name, content := range map[string][]byte{
		"cert.pem":  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw}),
		"key.pem":   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"exim.conf": []byte(strings.NewReplacer("DIR", dir, "STARTTLS", port(startTLS), "IMPLICIT", port(implicit)).Replace(eximConfig)),
		"right":     []byte(password + "\n"),
		"wrong":     []byte("hidden-mistake\n"),
	} {
		must.Succeed(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	harness.Shell(t, time.Minute, dir, "chmod 755 .; install -d -o Debian-exim spool")
	// The server only queues the mail, so that none of its processes outlives the test.
	harness.Start(t, filepath.Join(harness.LogDir(t), "exim.log"), nil, "/usr/sbin/exim4", "-C", dir+"/exim.conf", "-bdf", "-odq",
		"-oP", dir+"/spool/pid")
	must.Eventually(t, time.Minute, func() error {
		conn, err := net.Dial("tcp", startTLS)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return dir, startTLS, implicit
}

// subjectsFor delivers the queue, and returns the subjects of the mail to one address.
func subjectsFor(t *testing.T, dir, to string) (subjects []string) {
	harness.Run(t, "/usr/sbin/exim4", "-C", dir+"/exim.conf", "-q")
	box, _ := os.ReadFile(dir + "/spool/mailbox") // the first delivery makes it
	for letter := range strings.SplitSeq(string(box), "\nFrom ") {
		_, text, _ := strings.Cut(letter, "\n")
		if m, err := mail.ReadMessage(strings.NewReader(text)); err == nil && strings.Contains(m.Header.Get("To"), to) {
			subjects = append(subjects, must.Get(new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))))
		}
	}
	return subjects
}

func TestAlerts_ReachARealMailServerOnceAndShowNoSecret(t *testing.T) {
	t.Parallel()
	dir, startTLS, implicit := startExim(t)
	c := harness.StartCluster(t, 3)
	trust := "SSL_CERT_FILE=" + dir + "/cert.pem"
	for _, n := range c.Nodes {
		n.Stop(time.Minute)
		n.Restart(trust)
		c.WaitFormed(3)
	}
	var shown strings.Builder
	dfs := func(code int, args ...string) {
		t.Helper()
		r := c.Dfs(c.Addrs(), args...)
		if shown.WriteString(r.Out + r.Err); r.Code != code {
			t.Fatalf("dfs %q: exit code %d: %s%s", args, r.Code, r.Out, r.Err)
		}
	}
	add := func(name, server, mode, secret string) {
		dfs(0, "alerts", "add", name, name+"@example.org", "--smtp", server, "--smtp-tls", mode, "--user", "u", "--secret-file", dir+"/"+secret)
	}
	add("one", startTLS, "starttls", "right")
	add("two", implicit, "tls", "wrong")
	dfs(1, "alerts", "test")
	must.Eventually(t, time.Minute, func() error { return has(c.Dfs(c.Addrs(), "doctor").Out, "ALERTS DO NOT REACH two") })
	dfs(1, "doctor")
	dfs(0, "alerts", "ls")
	dfs(0, "debug", "bundle", dir+"/bundle.tgz")
	add("two", implicit, "tls", "right")
	dfs(0, "alerts", "test", "two")

	await := func(want ...string) {
		t.Helper()
		must.Eventually(t, 5*time.Minute, func() error {
			time.Sleep(time.Second)
			one, two := subjectsFor(t, dir, "one@"), subjectsFor(t, dir, "two@")
			if len(one) != len(want) || len(two) != len(want) {
				return fmt.Errorf("the mail is %q and %q", one, two)
			}
			return errors.Join(has(one[len(want)-1], want[len(want)-1]), has(two[len(want)-1], want[len(want)-1]))
		})
	}
	await("test")
	dead := c.Leader()
	dead.Kill()
	await("test", "warning")
	dead.Restart(trust)
	c.WaitFormed(3)
	c.Leader().Stop(time.Minute) // an election must give no second copy
	for _, n := range c.Nodes {
		if !n.Alive() {
			n.Restart(trust)
		}
	}
	await("test", "warning", "over")
	box := strings.ReplaceAll(string(must.Get(os.ReadFile(dir+"/spool/mailbox"))), "=\n", "")
	for _, text := range []string{"warning: NODE " + dead.Name + " is dead", "start dfsnode on its machine", "over: NODE " + dead.Name} {
		must.Succeed(t, has(box, text))
	}
	dfs(0, "events")
	all := shown.String() + harness.Run(t, "sh", "-c", `zcat "$0"; cat "$1"/*.log`, dir+"/bundle.tgz", c.Dir)
	if strings.Contains(all, "hidden-") {
		t.Error("a password is in an output, a log or the bundle")
	}
}

func TestAlerts_TellOfALostQuorumAndItsEnd(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var got []string
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, r.Header.Get("Title"))
	}))
	defer hook.Close()
	await := func(want string) {
		t.Helper()
		must.Eventually(t, 3*time.Minute, func() error {
			mu.Lock()
			defer mu.Unlock()
			return has(strings.Join(got, "\n"), want)
		})
	}
	c := harness.StartCluster(t, 3)
	must.Succeed(t, c.Dfs(c.Addrs(), "alerts", "add", "phone", hook.URL, "--format", "ntfy").Failure())
	must.Succeed(t, c.Dfs(c.Addrs(), "alerts", "test").Failure())
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	await("critical: NO QUORUM")
	c.Nodes[0].Restart()
	c.Nodes[1].Restart()
	await("over: NO QUORUM")
}

func has(text, want string) error {
	if !strings.Contains(text, want) {
		return fmt.Errorf("%q is not in %q", want, text)
	}
	return nil
}
