package s3server

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/access"
	"dfs/test/must"
)

// send opens a connection, and sends the beginning of a request.
func send(t *testing.T, addr, text string) net.Conn {
	c := must.Get(net.Dial("tcp", addr))
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(idleMax / 2)) // only detects a hang
	_, _ = io.WriteString(c, text)                 // the server may have closed the connection
	return c
}

// serveAnother runs a second server until the test ends, and returns its address.
func serveAnother(t *testing.T, idle time.Duration, secure *tls.Config) string {
	app := must.Get(newApp(t.Context(), &Config{FS: world.mount, Accounts: world.known, Logger: slog.New(slog.DiscardHandler)}))
	port, ended := must.Get(net.Listen("tcp", "127.0.0.1:0")), make(chan error)
	go func() { ended <- serve(t.Context(), app, idleListener{port, idle, secure}) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return port.Addr().String()
}

func TestSilentClient_IsDisconnected(t *testing.T) {
	for _, secure := range []*tls.Config{nil, {}} {
		if _, err := io.ReadAll(send(t, serveAnother(t, time.Millisecond, secure), "")); err != nil {
			t.Error(err)
		}
	}
}

func TestObject_IsServedWithTLS(t *testing.T) {
	b, certified := newBucket(t), httptest.NewTLSServer(nil)
	defer certified.Close()
	b.put("f", "x")
	url := "https://" + serveAnother(t, idleMax, certified.TLS) + "/" + *b.name + "/f"
	reply := must.Get(certified.Client().Do(b.signedURL("GET", url, "")))
	defer reply.Body.Close()
	if text := string(must.Get(io.ReadAll(reply.Body))); text != "x" {
		t.Error(text)
	}
}

func TestConnection_LastsWhileTheClientMakesProgress(t *testing.T) {
	read := func(c net.Conn, p []byte) (int, error) { return io.ReadFull(c, p) }
	for _, side := range []struct {
		server, client func(net.Conn, []byte) (int, error)
	}{
		{read, net.Conn.Write}, {net.Conn.Write, read},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, client := net.Pipe()
			go func() {
				for range 4 {
					time.Sleep(idleMax / 2)
					must.Get(side.client(client, make([]byte, writeMax)))
				}
			}()
			began := time.Now()
			n, err := side.server(idleConn{server, idleMax}, make([]byte, 5*writeMax))
			if n != 4*writeMax || err == nil || time.Since(began) != 3*idleMax {
				t.Errorf("%d bytes in %v: %v", n, time.Since(began), err)
			}
		})
	}
}

func TestHugeBody_IsRefusedBeforeItsEnd(t *testing.T) {
	b := newBucket(t)
	const huge = "Content-Length: 9000000000\r\n"
	filler := strings.Repeat("x", chunkedXMLMax+1)
	for _, c := range []struct{ query, headers, body, code string }{
		{"?delete", huge, filler[:16<<10], "EntityTooLarge"},
		{"?delete", "Transfer-Encoding: chunked\r\n", "fffffff\r\n" + filler, "MissingContentLength"},
		{"", huge + "Content-Type: multipart/form-data; boundary=b\r\n", filler[:16<<10], "EntityTooLarge"},
	} {
		conn := send(t, world.addr, fmt.Sprintf("POST /%s%s HTTP/1.1\r\nHost: localhost\r\n%s\r\n%s", *b.name, c.query, c.headers, c.body))
		if strings.HasPrefix(c.headers, huge) {
			_ = conn.(*net.TCPConn).CloseWrite() // else the library waits a second for more
		}
		reply := must.Get(http.ReadResponse(bufio.NewReader(conn), nil))
		if text := string(must.Get(io.ReadAll(reply.Body))); !strings.Contains(text, c.code) {
			t.Errorf("%q: %s, want %s", c.headers, text, c.code)
		}
	}
}

func TestUploadWithTooManyFiles_IsNotReadIntoMemory(t *testing.T) {
	b := newBucket(t)
	b.put("d/1", "")
	b.put("d/2", "")
	u := &upload{tree: &tree{Tree: &access.Tree{FS: world.mount}, life: t.Context()}, dir: b.attr("d")}
	must.Get(u.entries(2))
	if all, err := u.entries(1); err == nil || len(all) > 1 {
		t.Errorf("%d entries, %v", len(all), err)
	}
}
