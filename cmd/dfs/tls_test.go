package main

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/paths"
	"dfs/test/must"
)

func TestFilesOverTLS_WithAnAdminCertificateSayWhatToIssue(t *testing.T) {
	addr, dir, place := "127.0.0.1:1", admintest.Issued(t, admintest.NewCA(t), pki.RoleAdmin), t.TempDir()
	for _, args := range [][]string{
		{"ls", "--http", addr}, {"backup", place}, {"backup", place, "--every", "1h"}, {"restore", place},
	} {
		code, _, errs := admintest.Run(command(nil), "", append(args, "--tls-dir", dir, "--addr", addr)...)
		if code == 0 || !strings.Contains(errs, "dfs ca issue --role mount --name NEW-NAME") || !strings.Contains(errs, dir) {
			t.Errorf("dfs %q: exit code %d, %q", args, code, errs)
		}
	}
}

// The test causes no traffic to 192.0.2.x: without TLS, the commands refuse to connect beyond loopback.
func TestCommandsWithoutACertificate_SayOnlyThatTLSIsMissing(t *testing.T) {
	defer func(old string) { paths.Mountinfo = old }(paths.Mountinfo)
	paths.Mountinfo = os.DevNull // doctor must not probe the mounts of other tests
	for _, args := range [][]string{{"status"}, {"quota", "ls"}, {"ls", "--http", "192.0.2.1"}, {"backup", t.TempDir()}, {"doctor"}} {
		code, out, errs := admintest.Run(command(nil), "", append(args, "--addr", "192.0.2.1,192.0.2.2")...)
		text := out + errs
		misleads := regexp.MustCompile(`no node answers|deadline|to ask (other|another)`)
		if code == 0 || strings.Count(text, "TLS is not configured: set --tls-dir") != 1 || misleads.MatchString(text) {
			t.Errorf("dfs %q: exit code %d, %q", args, code, text)
		}
	}
}

func TestNodeCertificate_AllowsReportsButNoChanges(t *testing.T) {
	addr, dir := admintest.StartTLSCluster(t, admintest.NewCA(t))
	flags := " --addr " + addr + " --tls-dir " + dir
	for _, report := range []string{"quota ls", "status", "node ls", "mount ls", "raft status", "tx ls",
		"lock ls", "policy ls", "snapshot ls", "explain /"} {
		admintest.MustRun(t, command(nil), strings.Fields(report+flags)...)
	}
	for _, other := range []string{"snapshot create s", "account ls", "join-token", "fsck"} {
		code, _, errs := admintest.Run(command(nil), "", strings.Fields(other+flags)...)
		if code == 0 || !strings.Contains(errs, "dfs ca issue --role admin") {
			t.Errorf("dfs %s: exit code %d, %q", other, code, errs)
		}
	}
}

func TestCommands_RenewTheCertificateThatTheyUse(t *testing.T) {
	const day = 24 * time.Hour
	ca := admintest.NewCA(t)
	addr, _ := admintest.StartTLSCluster(t, ca)
	web := admintest.ServeTLS(t, ca, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for name, c := range map[string]struct {
		role pki.Role
		args []string
		left time.Duration // of the certificate, after the command
	}{
		"over RPC":                {pki.RoleAdmin, []string{"status", "--addr", addr}, 90 * day},
		"over HTTP":               {pki.RoleMount, []string{"cat", "/f", "--http", web, "--addr", addr}, 90 * day},
		"through a mount":         {pki.RoleMount, []string{"backup", t.TempDir(), "--addr", addr}, 90 * day},
		"with the HTTP port only": {pki.RoleMount, []string{"cat", "/f", "--http", web, "--addr", "127.0.0.1:1"}, 10 * day},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "tls")
			if err := pki.Issue(ca, dir, pki.Request{Role: c.role, Name: "ops", From: time.Now().Add(-80 * day)}); err != nil {
				t.Fatal(err)
			}
			admintest.MustRun(t, command(nil), append(c.args, "--tls-dir", dir)...)
			pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "ops.crt"), filepath.Join(dir, "ops.key"))
			if err != nil {
				t.Fatal(err)
			}
			if left := time.Until(pair.Leaf.NotAfter).Round(day); left != c.left {
				t.Errorf("the certificate has %v left, want %v", left, c.left)
			}
		})
	}
}

func TestOperatorWithTwoCertificates_BacksUpAndRestores(t *testing.T) {
	ca, place := admintest.NewCA(t), t.TempDir()
	addr, _ := admintest.StartTLSCluster(t, ca)
	dir := filepath.Join(ca, "operator")
	admintest.MustRun(t, command(nil), "ca", "issue", "--dir", ca, "--role", "admin", "--name", "operator")
	admintest.MustRun(t, command(nil), "ca", "issue", "--dir", ca, "--role", "mount", "--name", "operator-files", "--out", dir)
	for _, args := range [][]string{{"quota", "ls"}, {"status"}, {"backup", place}, {"restore", place}} {
		if code, _, errs := admintest.Run(command(nil), "", append(args, "--addr", addr, "--tls-dir", dir)...); code != 0 {
			t.Errorf("dfs %q: exit code %d, %q", args, code, errs)
		}
	}
	if code, _, _ := admintest.Run(command(nil), "", "ca", "issue", "--dir", admintest.NewCA(t), "--role", "account", "--out", dir); code == 0 {
		t.Error("a certificate of another authority was put into the directory")
	}
}

func TestServices_RenewTheirCertificatesBetweenTwoRounds(t *testing.T) {
	ca, dir := admintest.NewCA(t), filepath.Join(t.TempDir(), "tls")
	addr, _ := admintest.StartTLSCluster(t, ca)
	const life = 90 * time.Second
	from := time.Now().Add(-life*2/3 + 3*time.Second) // so that they are due after the first round
	for _, role := range []pki.Role{pki.RoleAdmin, pki.RoleMount} {
		must.Succeed(t, pki.Issue(ca, dir, pki.Request{Role: role, Name: string(role), From: from, Life: life}))
	}
	root := command(nil)
	root.SetArgs([]string{"backup", t.TempDir(), "--every", "1000h", "--addr", addr, "--tls-dir", dir})
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	ctx, cancel := context.WithCancel(t.Context())
	var service sync.WaitGroup
	defer service.Wait()
	defer cancel()
	service.Go(func() { _ = root.ExecuteContext(ctx) })
	for _, name := range []string{"admin", "mount"} {
		must.Happen(t, life/3, "the certificate "+name+" is renewed", func() bool {
			pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
			return err == nil && pair.Leaf.NotAfter.After(from.Add(life+time.Second))
		})
	}
}
