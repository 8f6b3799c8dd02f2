package nodes

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// serviceManager imitates systemd: it has a notify socket and reads the messages of the node.
type serviceManager struct {
	t    *testing.T
	conn *net.UnixConn
	path string
}

func newServiceManager(t *testing.T) *serviceManager {
	t.Helper()
	dir, err := os.MkdirTemp("", "dfs-notify-") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // it is in the system's temporary directory
	path := filepath.Join(dir, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // nothing is written to it
	return &serviceManager{t: t, conn: conn, path: path}
}

// node starts a node with a watchdog timeout of three seconds, and with env.
func (m *serviceManager) node(env ...string) *harness.Node {
	m.t.Helper()
	n := harness.StartCluster(m.t, 1).Nodes[0]
	n.Kill()
	n.Restart(append(env, "NOTIFY_SOCKET="+m.path, "WATCHDOG_USEC=3000000")...)
	return n
}

// next returns the lines of the next message, or nil if none arrives in time.
func (m *serviceManager) next(waitMax time.Duration) []string {
	m.t.Helper()
	if err := m.conn.SetReadDeadline(time.Now().Add(waitMax)); err != nil {
		m.t.Fatal(err)
	}
	buffer := make([]byte, 64<<10)
	n, err := m.conn.Read(buffer)
	if err != nil {
		return nil
	}
	return strings.Split(string(buffer[:n]), "\n")
}

// await waits for a line with a prefix, and returns how long that took.
func (m *serviceManager) await(prefix string, waitMax time.Duration) time.Duration {
	m.t.Helper()
	began := time.Now()
	for {
		left := waitMax - time.Since(began)
		lines := m.next(max(left, time.Millisecond))
		if slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, prefix) }) {
			return time.Since(began)
		}
		if lines == nil && left <= 0 {
			m.t.Fatalf("no line with the prefix %q within %s", prefix, waitMax)
		}
	}
}

// beats counts the watchdog messages that arrive within a time.
func (m *serviceManager) beats(during time.Duration) (count int) {
	m.t.Helper()
	for end := time.Now().Add(during); ; {
		lines := m.next(max(time.Until(end), time.Millisecond))
		if slices.Contains(lines, "WATCHDOG=1") {
			count++
		}
		if !time.Now().Before(end) {
			return count
		}
	}
}

func TestNodeUnderAServiceManager_IsReadyBeatsAndStops(t *testing.T) {
	harness.Parallel(t)
	m := newServiceManager(t)
	n := m.node()
	m.await("READY=1", 20*time.Second)
	m.await("STATUS=in cluster ", 20*time.Second) // it comes once, perhaps with the first beat
	m.await("WATCHDOG=1", 20*time.Second)
	// The node should send about one message per second. If the machine is busy, messages may be
	// late, but never early.
	if count := m.beats(6 * time.Second); count < 3 || count > 7 {
		t.Errorf("%d watchdog messages in 6 s, want about 6", count)
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		n.Stop(20 * time.Second)
	}()
	m.await("STOPPING=1", 20*time.Second)
	<-stopped
}

func TestNodeWhoseDiskHangs_BeatsNoMore(t *testing.T) {
	harness.Parallel(t)
	m := newServiceManager(t)
	// Each probe writes to three directories. The first two probes succeed, and the third one
	// hangs.
	m.node("DFS_FAILPOINTS=probe.write=sleep:10m@7")
	m.await("READY=1", 20*time.Second)
	m.await("WATCHDOG=1", 20*time.Second)
	m.await("WATCHDOG=1", 20*time.Second)
	m.await("STATUS=hangs", 20*time.Second)
	if n := m.beats(5 * time.Second); n != 0 {
		t.Errorf("%d watchdog messages while a write to the disk was hanging", n)
	}
}

func TestNodeWhoseDiskFails_EndsAndSaysWhich(t *testing.T) {
	harness.Parallel(t)
	m := newServiceManager(t)
	n := m.node("DFS_FAILPOINTS=probe.write=error@20")
	m.await("STOPPING=1", time.Minute) // the node would wait if nobody read its messages
	if code := n.Wait(time.Minute); code != 1 {
		t.Errorf("exit code %d", code)
	}
	if err := rig.Want(n.Tail(5), "probe of the disk", n.Data); err != nil {
		t.Error(err)
	}
}
