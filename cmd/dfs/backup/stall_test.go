package backup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

// The server sends a byte each minute, and hangs after five.
func TestStallGuard_EndsOnlyATransferThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer server.Close()
		go func() {
			_, _ = http.ReadRequest(bufio.NewReader(server)) // the client notices all errors
			_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n")
			for range 5 {
				time.Sleep(time.Minute)
				_, _ = io.WriteString(server, "x")
			}
		}()
		dial := func(context.Context, string, string) (net.Conn, error) { return client, nil }
		guard := stallGuard{&http.Client{Transport: &http.Transport{DialContext: dial}}}
		reply := must.Get(guard.Do(must.Get(http.NewRequest("GET", "http://localhost", nil))))
		defer reply.Body.Close()
		time.Sleep(time.Hour) // a slow reader is no fault of the server
		if got, err := io.ReadAll(reply.Body); len(got) != 5 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%q, %v", got, err)
		}
	})
}
