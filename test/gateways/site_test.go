package gateways

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

const (
	// waitMax bounds every wait. Nothing takes nearly that long.
	waitMax = time.Minute

	// All clients work as this user, which every Debian system has.
	user, userID = "backup", "34"
	password     = "only-in-this-test"

	// share is the name of the share, of the export, and of the directory in the cluster.
	share = "shared"
)

// site is a cluster, two gateways, and a host with the clients and one more mount.
type site struct {
	t       *testing.T
	cluster *harness.Cluster
	net     *harness.Fabric
	mount   *harness.Mount // of the whole filesystem
	dir     string         // the share in mount
	a, b    *gateway
}

// gateway is a host with a mount. The tests start the daemons that they need.
type gateway struct {
	*site
	name, addr string
	own        *harness.Mount
	flags      []string // of own
	exported   string   // the directory that the daemons find at the page's mount point
	state      string   // has the gateway's own /etc/samba, /var/lib and so on
}

func newSite(t *testing.T, mountFlags ...string) *site {
	t.Helper()
	harness.NeedProgram(t, "smbd", "smbpasswd", "smbclient", "smbtorture", "ganesha.nfsd", "nfs-cp", "gcc", "unshare", "ss",
		"setfacl")
	s := &site{t: t}
	s.cluster, s.net = harness.StartNetnsCluster(t, 1)
	s.mount = s.cluster.Mount("-o", "allow_other")
	s.dir = s.mount.Path(share)
	s.mount.Sh(waitMax, fmt.Sprintf("install -d -o %s -g %[1]s %s && sync .", userID, share))
	s.a, s.b = s.newGateway("gateway-a", mountFlags), s.newGateway("gateway-b", mountFlags)
	return s
}

func (s *site) newGateway(name string, mountFlags []string) *gateway {
	s.t.Helper()
	_, options := mountOfPage(s.t)
	g := &gateway{site: s, name: name, addr: s.net.Address(name), flags: append([]string{"-o", options}, mountFlags...),
		state: filepath.Join(s.cluster.Dir, name)}
	g.own = s.cluster.MountAt(name, g.flags...)
	g.exported = g.own.Dir
	for path, text := range map[string]string{
		"/etc/samba/smb.conf":       fileOfPage(s.t, "/etc/samba/smb.conf"),
		"/etc/ganesha/ganesha.conf": fileOfPage(s.t, "/etc/ganesha/ganesha.conf"),
		"/etc/hosts":                fmt.Sprintf("127.0.0.1 localhost\n%s %s\n", g.addr, name),
	} {
		path = filepath.Join(g.state, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			s.t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			s.t.Fatal(err)
		}
	}
	return g
}

func (s *site) snapshot(name string) {
	s.t.Helper()
	if err := s.cluster.Dfs(s.cluster.Addrs(), "snapshot", "create", name).Failure(); err != nil {
		s.t.Fatal(err)
	}
}

// daemon is a server, with all its processes.
type daemon struct {
	t *testing.T
	*harness.Process
}

// start runs a script on the gateway, and waits until it listens on a port.
func (g *gateway) start(port int, script string) *daemon {
	g.t.Helper()
	point, _ := mountOfPage(g.t)
	p := g.net.StartShell(g.name, "unshare --mount --uts --ipc --pid --mount-proc --kill-child sh testdata/gateway.sh",
		"NAME="+g.name, "STATE="+g.state, "EXPORTED="+g.exported, "POINT="+point, "SCRIPT="+script)
	d := &daemon{g.t, p}
	g.t.Cleanup(d.kill)
	must.Eventually(g.t, waitMax, func() error {
		if !p.Alive() {
			g.t.Fatalf("%s has ended:\n%s", script, p.Tail(20))
		}
		return g.net.Shell(g.name, fmt.Sprintf("ss -Hltn sport = :%d | grep -q .", port)).Failure()
	})
	return d
}

func (g *gateway) startSamba(flags ...string) *daemon {
	g.t.Helper()
	return g.start(445, fmt.Sprintf(`printf '%%s\n' %s %[1]s | smbpasswd -s -a %s
		exec smbd --foreground --no-process-group --debug-stdout %s`, password, user, strings.Join(flags, " ")))
}

func (g *gateway) startGanesha() *daemon {
	g.t.Helper()
	d := g.start(2049, "exec ganesha.nfsd -F -L STDOUT")
	d.WaitPrinted(waitMax, "NFS SERVER INITIALIZED")
	if d.Logged(":CONFIG :CRIT") || d.Logged("config_errs_to_log") {
		g.t.Fatalf("Ganesha objects to the configuration:\n%s", d.Output())
	}
	return d
}

// first returns the id of the first process in the PID namespace.
func (d *daemon) first() int {
	d.t.Helper()
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", d.PID()))
	if err != nil {
		d.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(children)))
	if err != nil {
		d.t.Fatal(err)
	}
	return pid
}

// kill returns when all processes of the daemon have ended; unshare(1) waits for that.
func (d *daemon) kill() {
	d.t.Helper()
	if !d.Alive() {
		return
	}
	if err := syscall.Kill(d.first(), syscall.SIGKILL); err != nil {
		d.t.Fatal(err)
	}
	d.Wait(waitMax)
}

// onClientHost returns argv changed so that it runs on the host of the clients.
func (s *site) onClientHost(argv ...string) []string {
	return append([]string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", s.mount.PID()), "--"}, argv...)
}

// sambaTool returns the command line of one of Samba's clients for the gateway's share.
func (g *gateway) sambaTool(program string, args ...string) []string {
	argv := []string{program, "//" + g.addr + "/" + share, "--user", user + "%" + password, "--configfile", os.DevNull}
	for _, dir := range []string{"lock directory", "state directory", "cache directory", "private dir"} {
		argv = append(argv, "--option", dir+"="+g.cluster.Dir)
	}
	return g.onClientHost(append(argv, args...)...)
}

// smbclient runs commands of smbclient(1), and returns their output.
func (g *gateway) smbclient(commands string) string {
	g.t.Helper()
	return harness.Run(g.t, g.sambaTool("smbclient", "--command", commands)...)
}
