// Package clustertest has what the tests of several packages below cluster need.
package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/internal/endpoint"
)

// LogBuffer collects log lines for tests that look for one.
type LogBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *LogBuffer) Contains(s string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Contains(b.buf.String(), s)
}

func (b *LogBuffer) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(b, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// Log writes to the test's own log while the test runs.
func Log(t *testing.T) *slog.Logger {
	b := &LogBuffer{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(b.buf.String())
		}
	})
	return b.Logger()
}

func Context(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func RawDial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { endpoint.Drop(c) })
	return c
}

// AwaitClose reads until the other side closes; it fails the test if that takes longer than limit.
func AwaitClose(t *testing.T, c net.Conn, limit time.Duration) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, c); err != nil && !strings.Contains(err.Error(), "reset") {
		t.Fatalf("connection was not closed within %v: %v", limit, err)
	}
}

// Heap returns the size of the live heap in bytes.
func Heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// LocalAddress returns an address of this machine that is not on loopback.
func LocalAddress(t *testing.T) string {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.To4() != nil && !ip.IP.IsLoopback() {
			return ip.IP.String()
		}
	}
	t.Skipf("this machine has only loopback addresses (%v)", err)
	return ""
}

var freeHosts atomic.Uint32

// FreePort returns an address on loopback where nobody listens. Each call uses another host, and
// never 127.0.0.1, where the listeners and connections of other tests could take the port.
func FreePort(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", fmt.Sprintf("127.0.3.%d:0", freeHosts.Add(1)%250+1))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}
