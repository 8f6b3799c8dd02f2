package httpserver

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/test/tier"
)

func TestHTTP_LimitsConnectionsAndHeaders(t *testing.T) {
	tier.Slow.Test(t)
	log := &clustertest.LogBuffer{}
	ln, err := Listen(t.Context(), "127.0.0.1:0", false, nil, "--http", log.Logger())
	if err != nil {
		t.Fatal(err)
	}
	srv := New(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }), log.Logger())
	done := make(chan error, 1)
	go func() { done <- srv.Serve(ln) }()
	defer func() {
		_ = srv.Close() // the test has its result already
		<-done
	}()
	get := func(headerSize int) string {
		c := clustertest.RawDial(t, ln.Addr().String())
		_, _ = fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-Long: %s\r\n\r\n",
			strings.Repeat("x", headerSize))
		_ = c.SetReadDeadline(time.Now().Add(5 * time.Second))
		line := make([]byte, 15)
		_, _ = io.ReadFull(c, line) // the caller compares what has arrived
		return string(line)
	}
	if got := get(10); got != "HTTP/1.1 200 OK" {
		t.Errorf("an ordinary request: %q", got)
	}
	if got := get(httpHeadersMax + 8<<10); got != "HTTP/1.1 431 Re" {
		t.Errorf("long headers: %q", got)
	}
	slow := clustertest.RawDial(t, ln.Addr().String())
	_, _ = io.WriteString(slow, "GET / HTTP/1.1\r\nHost:")
	for range httpPeerMax - 1 {
		clustertest.RawDial(t, ln.Addr().String())
	}
	clustertest.AwaitClose(t, clustertest.RawDial(t, ln.Addr().String()), 2*time.Second)
	if !log.Contains("too many connections are open") {
		t.Error("the log does not say why the connection was closed")
	}
	clustertest.AwaitClose(t, slow, 2*httpHeaderTime)
}
