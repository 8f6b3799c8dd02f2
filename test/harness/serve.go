package harness

import (
	"fmt"
	"net"
	"testing"
	"time"

	"dfs/test/must"
)

// Serve starts "dfs serve PROTOCOL" on the loopback interface, and returns its address, host:port.
func (c *Cluster) Serve(t testing.TB, protocol string, flags ...string) string {
	t.Helper()
	addr := fmt.Sprintf("127.0.0.1:%d", freePorts(t, 1)[0])
	argv := []string{Program(t, "dfs"), "serve", protocol, "--addr", c.Addrs(), "--listen", addr}
	start(t, "dfs serve "+protocol, c.Dir+"/"+protocol+".log", nil, append(argv, flags...)...)
	must.Eventually(t, 60*time.Second, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return addr
}
