package rpc

import (
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/httpserver"
)

func TestPorts_LeaveTheLastDescriptorsToTheStores(t *testing.T) {
	h := newTestServer(t, nil)
	ln, err := httpserver.Listen(t.Context(), "127.0.0.1:0", false, nil, "--http", h.log.Logger())
	if err != nil {
		t.Fatal(err)
	}
	web := httpserver.New(http.NotFoundHandler(), nil)
	go func() { _ = web.Serve(ln) }()
	defer web.Close()
	t.Run("near the limit", func(t *testing.T) {
		useDescriptors(t, 960, 1024)
		for _, conn := range []net.Conn{clustertest.RawDial(t, h.tr.Addr()), clustertest.RawDial(t, ln.Addr().String())} {
			clustertest.AwaitClose(t, conn, time.Minute)
		}
		h.mustLog(t, `"connection refused"`, `"HTTP connection refused"`, "near its limit of 1024 open files")
	})
	h.mustServe(t)
}

// useDescriptors sets the limit of open files, and takes the first n, until the test ends.
func useDescriptors(t *testing.T, n uintptr, limit uint64) {
	t.Helper()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) })
	for last := uintptr(0); last < n; {
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		last = f.Fd()
	}
}
