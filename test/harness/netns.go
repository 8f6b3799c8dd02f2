package harness

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// Fabric is a network of hosts. Each host is a network namespace: one per node, and one for all
// clients. A bridge in another namespace connects them.
type Fabric struct {
	t     testing.TB
	tag   string // prefix of the names of its namespaces
	hosts map[string]string
}

const (
	clientNamespace = "client"
	switchNamespace = "switch"
)

// fabricCount makes the names of the namespaces unique within this process.
var fabricCount atomic.Int32

// namespaceTag returns the prefix of the namespaces of this process.
func namespaceTag() string { return fmt.Sprintf("dfs%d-", os.Getpid()) }

// NewFabric creates a network without hosts. It skips the test if it is not run as root, or without
// the programs ip, nft and nsenter.
func NewFabric(t testing.TB) *Fabric {
	t.Helper()
	NeedProgram(t, "ip", "nft", "nsenter")
	if os.Geteuid() != 0 {
		t.Skip("needs root for network namespaces")
	}
	f := &Fabric{t: t, tag: fmt.Sprintf("%s%d-", namespaceTag(), fabricCount.Add(1)), hosts: map[string]string{}}
	f.makeSwitch()
	return f
}

// StartNetnsCluster starts n nodes, each in its own network namespace.
func StartNetnsCluster(t testing.TB, n int, flags ...string) (*Cluster, *Fabric) {
	t.Helper()
	return StartNetnsClusterOnDisks(t, n, 0, flags...)
}

// StartNetnsClusterOnDisks starts n nodes, each in its own network namespace and with its own Disk
// of diskBytes.
func StartNetnsClusterOnDisks(t testing.TB, n int, diskBytes int64, flags ...string) (*Cluster, *Fabric) {
	t.Helper()
	f := NewFabric(t)
	c := newCluster(t, flags)
	c.net, c.diskBytes = f, diskBytes
	f.attach(clientNamespace)
	c.form(n)
	return c, f
}

func (f *Fabric) makeSwitch() {
	f.t.Helper()
	ns := f.tag + switchNamespace
	if r := (Command{Argv: []string{"ip", "netns", "add", ns}}).Exec(); r.Code != 0 {
		f.t.Skipf("network namespaces are not available: %s", strings.TrimSpace(r.Err))
	}
	f.t.Cleanup(func() { f.remove(ns) })
	f.ip("-n", ns, "link", "add", "br0", "type", "bridge")
	f.ip("-n", ns, "link", "set", "br0", "up")
}

// attach creates the namespace of a host and connects it to the bridge.
func (f *Fabric) attach(name string) {
	f.t.Helper()
	ns, sw := f.tag+name, f.tag+switchNamespace
	f.hosts[name] = fmt.Sprintf("10.99.0.%d", len(f.hosts)+1)
	f.ip("netns", "add", ns)
	f.t.Cleanup(func() { f.remove(ns) })
	f.ip("-n", sw, "link", "add", "to-"+name, "type", "veth", "peer", "name", "eth0", "netns", ns)
	f.ip("-n", sw, "link", "set", "to-"+name, "master", "br0", "up")
	f.ip("-n", ns, "addr", "add", f.hosts[name]+"/24", "dev", "eth0")
	f.ip("-n", ns, "link", "set", "lo", "up")
	f.ip("-n", ns, "link", "set", "eth0", "up")
}

func (f *Fabric) ip(args ...string) {
	f.t.Helper()
	Run(f.t, append([]string{"ip"}, args...)...)
}

func (f *Fabric) remove(ns string) {
	f.t.Helper()
	if err := deleteNamespace(ns); err != nil {
		f.t.Error(err)
	}
}

// host returns the address of a host. It creates the host's namespace if necessary.
func (f *Fabric) host(name string) string {
	if f.hosts[name] == "" {
		f.attach(name)
	}
	return f.hosts[name]
}

// Within returns argv changed so that it runs in a host's network namespace. nsenter changes only
// the network. "ip netns exec" would also create a new mount namespace, and nobody else would see a
// mount made there.
func (f *Fabric) Within(name string, argv []string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + f.tag + name, "--"}, argv...)
}

// Cut disconnects a node. All packets are dropped without an error, as if its cable were pulled.
func (f *Fabric) Cut(n *Node) {
	f.t.Helper()
	f.CutHost(n.Name)
}

// Heal connects a node again.
func (f *Fabric) Heal(n *Node) {
	f.t.Helper()
	f.HealHost(n.Name)
}

// CutHost is Cut for any host.
func (f *Fabric) CutHost(host string) {
	f.t.Helper()
	f.nft(host, `table inet cut {
		chain in { type filter hook input priority 0; policy drop; iif lo accept; }
		chain out { type filter hook output priority 0; policy drop; oif lo accept; }
	}`)
}

// DeafenHost drops all packets that a host would receive. The others still receive its packets.
func (f *Fabric) DeafenHost(host string) {
	f.t.Helper()
	f.nft(host, "table inet cut { chain in { type filter hook input priority 0; policy drop; iif lo accept; }; }")
}

// DisturbHost drops 30 % of the packets that a host would receive.
func (f *Fabric) DisturbHost(host string) {
	f.t.Helper()
	f.nft(host, "table inet cut { chain in { type filter hook input priority 0; iif lo accept; numgen random mod 10 < 3 drop; }; }")
}

// HealHost ends what CutHost, DeafenHost or DisturbHost has begun.
func (f *Fabric) HealHost(host string) {
	f.t.Helper()
	f.nft(host, "delete table inet cut")
}

// Throttle limits the link of a host to a rate, such as "20mbit", in each direction. Packets that
// exceed the rate wait in a queue of at most 400 ms, as in an ordinary router, or are dropped.
// Throttle creates the host's namespace if necessary.
func (f *Fabric) Throttle(host, rate string) {
	f.t.Helper()
	NeedProgram(f.t, "tc")
	f.host(host)
	shape := []string{"root", "tbf", "rate", rate, "burst", "32k", "latency", "400ms"}
	Run(f.t, append([]string{"tc", "-n", f.tag + host, "qdisc", "replace", "dev", "eth0"}, shape...)...)
	Run(f.t, append([]string{"tc", "-n", f.tag + switchNamespace, "qdisc", "replace", "dev", "to-" + host}, shape...)...)
}

// Unthrottle ends what Throttle has begun.
func (f *Fabric) Unthrottle(host string) {
	f.t.Helper()
	Run(f.t, "tc", "-n", f.tag+host, "qdisc", "delete", "dev", "eth0", "root")
	Run(f.t, "tc", "-n", f.tag+switchNamespace, "qdisc", "delete", "dev", "to-"+host, "root")
}

// ListenUDP opens a socket on a host, for use by this process. It is closed at the end of the test.
func (f *Fabric) ListenUDP(host, addr string) net.PacketConn {
	f.t.Helper()
	return openOn(f, host, func() (net.PacketConn, error) { return net.ListenPacket("udp4", addr) })
}

// ListenTCP is like ListenUDP.
func (f *Fabric) ListenTCP(host, addr string) net.Listener {
	f.t.Helper()
	return openOn(f, host, func() (net.Listener, error) { return net.Listen("tcp4", addr) })
}

func openOn[Socket io.Closer](f *Fabric, host string, open func() (Socket, error)) (socket Socket) {
	f.t.Helper()
	f.host(host)
	namespace := must.Get(os.Open("/run/netns/" + f.tag + host))
	defer namespace.Close()
	opened := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			socket, err = open()
		}
		opened <- err
	}()
	must.Succeed(f.t, <-opened)
	f.t.Cleanup(func() { _ = socket.Close() }) // the test may have closed it
	return socket
}

func (f *Fabric) nft(host, rules string) {
	f.t.Helper()
	r := Command{Argv: f.Within(host, []string{"nft", "-f", "-"}), Stdin: rules, Timeout: 10 * time.Second}.Exec()
	if err := r.Failure(); err != nil {
		f.t.Fatalf("nft: %v", err)
	}
}

// Start starts one of our programs on a host. Its only configuration is env.
func (f *Fabric) Start(host, program string, env ...string) *Process {
	f.t.Helper()
	f.host(host)
	dir := LogDir(f.t)
	return start(f.t, program, filepath.Join(dir, program+".log"), env, f.Within(host, []string{Program(f.t, program)})...)
}

// Output runs one of our programs on a host and returns its standard output and standard error,
// even if it fails.
func (f *Fabric) Output(host, program string, args ...string) string {
	f.t.Helper()
	argv := f.Within(host, append([]string{Program(f.t, program)}, args...))
	r := Command{Argv: argv, Timeout: 30 * time.Second}.Exec()
	return r.Out + r.Err
}

// Traffic returns how many bytes a node has received and sent, with all headers.
func (f *Fabric) Traffic(n *Node) (bytes uint64) {
	f.t.Helper()
	out := Run(f.t, f.Within(n.Name, []string{"cat", "/proc/net/dev"})...)
	for line := range strings.Lines(out) {
		if name, counts, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && name == "eth0" {
			if fields := strings.Fields(counts); len(fields) > 8 {
				for _, field := range []string{fields[0], fields[8]} {
					n, err := strconv.ParseUint(field, 10, 64)
					if err != nil {
						f.t.Fatalf("/proc/net/dev: %v", err)
					}
					bytes += n
				}
			}
		}
	}
	return bytes
}

// Metric returns a metric without labels from a server on a host; 0 if the server lacks it.
func (f *Fabric) Metric(host, addr, name string) (value float64) {
	f.t.Helper()
	NeedProgram(f.t, "curl")
	for line := range strings.Lines(Run(f.t, f.Within(host, []string{"curl", "-fsS", "--noproxy", "*", addr + "/metrics"})...)) {
		if text, ok := strings.CutPrefix(line, name+" "); ok {
			if _, err := fmt.Sscan(text, &value); err != nil {
				f.t.Fatalf("%s: %v", line, err)
			}
		}
	}
	return value
}

// StatusFrom returns the output of "dfs status", run in the namespace of the node itself. So it
// also works for a disconnected node.
func (f *Fabric) StatusFrom(n *Node) string {
	f.t.Helper()
	return f.Output(n.Name, "dfs", "status", "--insecure", "--addr", n.RPC)
}

func ownNamespaces() []string {
	entries, err := os.ReadDir("/run/netns")
	if err != nil {
		return nil // no namespace was ever created
	}
	var own []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), namespaceTag()) {
			own = append(own, e.Name())
		}
	}
	return own
}

func deleteNamespace(ns string) error {
	return Command{Argv: []string{"ip", "netns", "del", ns}}.Exec().Failure()
}
