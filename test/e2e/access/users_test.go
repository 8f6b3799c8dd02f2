package access

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// ownAddress returns an IPv4 address of this machine: not a loopback address, if there is another
// one.
func ownAddress(t *testing.T) string {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.To4() != nil && !ip.IP.IsLoopback() {
			return ip.IP.String()
		}
	}
	return "127.0.0.1"
}

// A node is run by root, without any flags about security. Other local users need an account, which
// allows exactly what the file permissions allow.
func TestLocalUsers_NeedAnAccountAndGetTheirOwnPermissions(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "curl", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	m := c.Mount("-o", "allow_other")
	m.Sh(time.Minute, "umask 077; mkdir secret; echo hush > secret/f; install -d -m 755 -o nobody -g nogroup own; install -d -m 1777 tmp; echo roots > tmp/f; chmod 644 tmp/f")
	url := c.Nodes[0].URL("/v1/fs")

	var login []string
	as := func(want string, args ...string) {
		t.Helper()
		r := rig.RunAsNobody(slices.Concat([]string{"curl", "-sS", "-w", " %{http_code}"}, login, args)...)
		if err := r.Failure(); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(r.Out, " "+want) {
			t.Errorf("curl %s: %q, want %s", strings.Join(args, " "), r.Out, want)
		}
	}
	for _, open := range []string{url + "/tmp/f", url + "/?list", c.Nodes[0].URL("/v1/status"),
		c.Nodes[0].URL("/console/overview.json"), "http://" + c.Serve(t, "webdav") + "/tmp/f"} {
		as("401", open)
		// The server's port is on the loopback interface, but a client may use another local address.
		as("401", "--interface", ownAddress(t), open)
		for header, want := range map[string]string{"Accept: */*": "200", "X-Forwarded-For: 192.0.2.1": "401"} {
			if got := harness.Run(t, "curl", "-sS", "-o", os.DevNull, "-w", "%{http_code}", "-H", header, open); got != want {
				t.Errorf("root gets %s for %s with %s", got, open, header)
			}
		}
	}
	login = []string{"-u", "nobody:" + rig.AddAccount(t, c, "add", "nobody")}
	for _, denied := range [][]string{
		{url + "/secret/f"}, {"-I", url + "/secret/f"}, {url + "/secret?list"}, {"-X", "DELETE", url + "/secret/f"},
		{"-X", "DELETE", url + "/tmp/f"},
		{"-X", "PUT", "-d", "x", url + "/new"}, {"-X", "PUT", "-d", "x", url + "/tmp/f"}, {"-X", "PUT", url + "/d?mkdir"},
		{"-X", "POST", url + "/secret?rename=/own/s"}, {"-X", "POST", url + "/tmp/f?rename=/tmp/g"},
	} {
		as("403", denied...)
	}
	as("200", url+"/?list")
	as("200", url+"/tmp/f")
	as("201", "-X", "PUT", "-d", "mine", url+"/own/f")
	as("201", "-X", "PUT", url+"/own/d?mkdir")
	as("204", "-X", "POST", url+"/own/f?rename=/tmp/mine")
	as("204", "-X", "DELETE", url+"/own/d")
	got := m.Sh(time.Minute, "stat -c '%U %a' tmp/mine; cat tmp/mine; ls own; cat secret/f tmp/f")
	if want := "nobody 644\nminehush\nroots\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	as("401", "-H", "Authorization: Bearer 0123456789abcdef", url+"/own/f")

	// Root can still do everything, with curl and with dfs.
	if got := rig.HTTPStatus(t, url+"/secret/f"); got != "200" {
		t.Errorf("root reads: %s", got)
	}
	at := strings.TrimSuffix(strings.TrimPrefix(url, "http://"), "/v1/fs")
	if got := harness.Run(t, harness.Program(t, "dfs"), "cat", "--http", at, "/secret/f"); got != "hush\n" {
		t.Errorf("root: dfs cat: %q", got)
	}
}

// A client of the RPC port without TLS acts as root: it can mount, remove nodes and set quotas. So
// other local users must be refused.
func TestRPCPortOnLoopback_ServesRootAndItsOwnUserOnly(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := harness.StartCluster(t, 1)
	// The programs are in a directory that only root can access.
	dfs := func(addr string, args ...string) harness.Result {
		script := `exec 3<"$0"; exec setpriv --reuid=65534 --regid=65534 --clear-groups /proc/self/fd/3 "$@"`
		argv := append([]string{"sh", "-c", script, harness.Program(t, "dfs"), "--addr", addr}, args...)
		return harness.Command{Argv: argv, Timeout: 30 * time.Second}.Exec()
	}
	for _, args := range [][]string{{"status"}, {"quota", "set", "/", "--inodes", "1"}, {"node", "remove", "n1"}, {"tx", "ls"}} {
		r := dfs(c.Addrs(), args...)
		if r.Code == 0 || r.Hung || !strings.Contains(r.Err, "serves only root and the user who runs it") {
			t.Errorf("dfs %s as nobody: exit code %d, hung: %v: %s%s", strings.Join(args, " "), r.Code, r.Hung, r.Out, r.Err)
		}
	}
	if err := c.Dfs(c.Addrs(), "status").Failure(); err != nil {
		t.Error(err)
	}

	open := harness.StartCluster(t, 1, "--insecure")
	if err := dfs(open.Addrs(), "status").Failure(); err != nil {
		t.Errorf("dfs as nobody, with a node that serves everybody: %v", err)
	}
}
